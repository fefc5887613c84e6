import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:http2";
import { Server, ServerCredentials, type ServerUnaryCall, type sendUnaryData } from "@grpc/grpc-js";
import { pathProblem } from "../../src/state/validate.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { ERROR_DETAIL_TRAILER, toServiceError } from "../../src/wire/grpc-errors.js";
import { v1 } from "../../src/wire/index.js";
import { services } from "../../src/wire/services.js";

/** What clients that stand on gRPC's C core take of trailers; each costs 32 bytes beside its name and value. */
const TRAILERS_BYTES_MAX = 8 * 1024;

describe("an error as a unary call's client reads it", () => {
  it("has advice with a quoted name whole or not at all", () => {
    const nextOf = (name: string) => {
      const next = `holdfast files rm '${name}'`;
      return toServiceError(new HoldfastError(ErrorCode.CANNOT_DELETE, "read-only", { next })).details;
    };
    assert.equal(nextOf("a b"), "CANNOT_DELETE: read-only. Next: holdfast files rm 'a b'");
    assert.equal(nextOf("a b".repeat(200)), "CANNOT_DELETE: read-only");
  });

  it("is its code, a sentence, and the next step as a sentence of its own", () => {
    const next = "use one of: demo";
    const error = new HoldfastError(ErrorCode.UNKNOWN_SHARE, 'no share "nope" on n2', { next });
    assert.equal(
      toServiceError(error).details,
      'UNKNOWN_SHARE: no share "nope" on n2. Next: use one of: demo',
    );
    assert.equal(
      toServiceError(new HoldfastError(ErrorCode.CANCELLED, "as asked")).details,
      "CANCELLED: as asked",
    );
  });

  describe("over a connection", () => {
    let server: Server;
    let port: number;
    let thrown: unknown;

    before(async () => {
      server = new Server();
      const respond = (_: ServerUnaryCall<unknown, unknown>, callback: sendUnaryData<unknown>) =>
        callback(toServiceError(thrown));
      server.addService(services.FileService, { stat: respond });
      port = await new Promise<number>((resolve, reject) =>
        server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, bound) =>
          error === null ? resolve(bound) : reject(error),
        ),
      );
    });
    after(() => server.forceShutdown());

    /** The trailers as they are on the wire, with their size as HTTP/2 counts it. */
    async function ended(error: unknown) {
      thrown = error;
      const session = connect(`http://127.0.0.1:${port}`);
      const stream = session.request({
        ":method": "POST",
        ":path": "/holdfast.v1.FileService/Stat",
        "content-type": "application/grpc",
        te: "trailers",
      });
      stream.end(Buffer.alloc(5));
      const [headers] = await once(stream, "response");
      session.destroy();
      const pairs = Object.entries(headers as Record<string, string>);
      const bytes = pairs.reduce((sum, [name, value]) => sum + name.length + String(value).length + 32, 0);
      const detail = v1.ErrorDetail.decode(Buffer.from(headers[ERROR_DETAIL_TRAILER], "base64"));
      return { bytes, detail, message: decodeURI(headers["grpc-message"]) };
    }

    const paths = {
      Chinese: "漢".repeat(1_365),
      emoji: "\u{1F600}".repeat(1_024),
      Russian: "ж".repeat(2_048),
      ASCII: "a".repeat(4_096),
      "percent signs": "%".repeat(4_096),
    };
    for (const [name, path] of Object.entries(paths))
      it(`fits in what clients in other languages take, with a path of ${name} as long as it may be`, async () => {
        const next = `look at ${path}`;
        const { bytes, detail, message } = await ended(
          new HoldfastError(ErrorCode.OBJECT_NAME_NOT_FOUND, `${path}: nothing stands there`, { next }),
        );
        assert.ok(bytes < TRAILERS_BYTES_MAX, `${bytes} bytes`);
        assert.equal(detail.code, ErrorCode.OBJECT_NAME_NOT_FOUND);
        for (const text of [detail.message, message]) {
          assert.ok(text.includes(path.slice(0, 20)));
          assert.match(text, /: nothing stands there/);
          assert.ok(!text.includes("\uFFFD"));
        }
      });

    it("is sent though it holds half a character", async () => {
      const { detail, message } = await ended(new HoldfastError(ErrorCode.INTERNAL, "half \uD83D of it"));
      assert.equal(detail.message, "half \uFFFD of it");
      assert.equal(message, "INTERNAL: half \uFFFD of it");
    });
  });

  it("says the same as its stored form where the state cuts a text through a character", () => {
    const path = `a//${"b".repeat(73)}\u{1F600}ccccccccc`;
    const rejection = pathProblem("path", path);
    assert.ok(rejection);
    const stored = v1.CommandResult.decode(v1.CommandResult.encode(rejection).finish());
    assert.match(rejection.error?.message ?? "", /bbb\uFFFD\.\.\." has an empty/);
    assert.equal(rejection.error?.message, stored.error?.message);
  });
});
