import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Server, ServerCredentials, type ServerDuplexStream, type ServiceError } from "@grpc/grpc-js";
import fc from "fast-check";
import { clientSecurity } from "../../src/client/connection/grpc-network.js";
import { Certificates, dialSecurity } from "../../src/node/certificates.js";
import { checkConfig } from "../../src/node/config.js";
import { GrpcServer } from "../../src/rpc/server/server.js";
import { callNode } from "../../src/rpc/dial.js";
import { dialTcp, type TcpTarget, type TwoWayCall } from "../../src/rpc/tcp-dial.js";
import { PREFACE } from "../../src/rpc/tcp-stream.js";
import { memoryLog } from "../../src/testing/memory-runtime.js";
import { provenName } from "../../src/wire/caller.js";
import { noSecurity } from "../../src/wire/channels.js";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { fromServiceError, toServiceError } from "../../src/wire/grpc-errors.js";
import { limits } from "../../src/wire/limits.js";
import { type CertificateFiles, TestAuthority } from "../integration/certificates.js";
import { freePort, until } from "../transport/fixtures.js";
import { seedOr } from "../soak.js";

type Served = ServerDuplexStream<Buffer, Buffer>;

const same = (bytes: Buffer) => bytes;
const Talk = {
  path: "/test/Talk",
  requestStream: true,
  responseStream: true,
  requestSerialize: same,
  requestDeserialize: same,
  responseSerialize: same,
  responseDeserialize: same,
};
const echo = (call: Served) => void call.on("data", (bytes: Buffer) => call.write(bytes));
const endings: (() => unknown)[] = [];

async function node(
  handle = echo,
  tls?: CertificateFiles,
  connectionSilenceMsMax = 60_000,
  transport = "tcp",
) {
  const members = [{ name: "n1", raftId: 1, grpc: "127.0.0.1:0", http: "127.0.0.1:0" }];
  const options = { connectionSilenceMsMax };
  const config = checkConfig(
    { name: "n1", cluster: { id: "c", members }, data: "d", options, transport },
    "/",
  );
  const server = new GrpcServer(config, tls && new Certificates(tls, memoryLog()).server());
  server.add({ name: "Test", definition: { Talk }, handlers: { Talk: handle } });
  endings.push(() => server.close(0));
  return { server, port: await server.listen() };
}

/** The port of a server that does only this with each connection. */
async function stranger(serve: (socket: Socket) => void): Promise<number> {
  const server = createServer((socket) => serve(socket.on("error", () => undefined).resume()));
  endings.push(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

function at(port: number, more: Partial<TcpTarget> = {}): Required<TcpTarget> {
  const address = `127.0.0.1:${port}`;
  const { signal } = new AbortController();
  const silence = { keepaliveMs: 100, timeoutMs: 60_000 };
  return { address, dialled: address, security: noSecurity, connectMs: 15_000, signal, silence, ...more };
}

async function open(target: TcpTarget, method = Talk): Promise<TwoWayCall<Buffer>> {
  const call = (await dialTcp(target, method)) ?? assert.fail("no raw TCP stream");
  return call.on("error", () => undefined);
}

async function failure(call: TwoWayCall<Buffer>): Promise<HoldfastError> {
  return fromServiceError((await once(call, "error"))[0] as ServiceError);
}

async function responseTo(call: TwoWayCall<Buffer>, text: string): Promise<string> {
  call.write(Buffer.from(text));
  return String((await once(call, "data"))[0]);
}

function frame(kind: number, content: Uint8Array, length = content.length): Buffer {
  const head = Buffer.of(kind, 0, 0, 0, 0);
  head.writeUInt32BE(length, 1);
  return Buffer.concat([head, content]);
}
const OPENING = frame(0, Buffer.from(`${Talk.path} 100`));

async function greeted(port: number): Promise<Socket> {
  const socket = connect(port, "127.0.0.1").on("error", () => undefined);
  socket.write(PREFACE);
  await once(socket, "data");
  return socket;
}

const closed = (socket: Socket) => new Promise((resolve) => socket.on("close", resolve));

describe("the raw TCP transport", () => {
  afterEach(async () => {
    for (const end of endings.splice(0)) await end();
  });

  it("carries messages of all sizes in order, and refuses one byte more", async () => {
    const call = await open(at((await node()).port));
    const sizes = [0, 1, 16_384, 16_385, 65_531, limits.pieceBytesMax, 3, limits.messageBytesMax, 0];
    const sent = sizes.map((size) => Buffer.alloc(size, `of ${size}`));
    const came: Buffer[] = [];
    call.on("data", (bytes: Buffer) => came.push(bytes));
    for (const bytes of sent) call.write(bytes);
    await until("all are back", () => came.length === sent.length);
    assert.ok(came.every((bytes, i) => sent[i]?.equals(bytes)));
    call.write(Buffer.alloc(limits.messageBytesMax + 1));
    assert.equal((await failure(call)).code, ErrorCode.LIMIT_EXCEEDED);
  });

  it("ends with the error of its handler, of an unknown method, and of a node that stops", async () => {
    const rejection = toServiceError(new HoldfastError(ErrorCode.WRONG_CLUSTER, "not here", { next: "go" }));
    const { port, server } = await node((call) => void call.on("data", () => call.emit("error", rejection)));
    const rejected = await open(at(port));
    rejected.write(Buffer.of(1));
    const { code, message, extras } = await failure(rejected);
    assert.deepEqual([code, message, extras.next], [ErrorCode.WRONG_CLUSTER, "not here", "go"]);
    for (const path of ["/none", "/grpc.health.v1.Health/Check"])
      assert.equal((await failure(await open(at(port), { ...Talk, path }))).code, ErrorCode.NOT_SUPPORTED);
    const stopped = await open(at(port));
    server.dismissClients();
    assert.equal((await failure(stopped)).code, ErrorCode.STOPPING);
  });

  it("still brings what was written before its end", async () => {
    const came: string[] = [];
    const { port } = await node((call) => void call.on("data", (bytes) => came.push(String(bytes))));
    const call = await open(at(port));
    for (const word of ["last", "words"]) call.write(Buffer.from(word));
    call.end();
    await once(call, "end");
    assert.deepEqual(came, ["last", "words"]);
  });

  it("holds a caller back while its handler does not read, and loses nothing", async () => {
    const served: Served[] = [];
    const call = await open(at((await node((stream) => void served.push(stream))).port));
    for (let i = 0; i < 200; i++) call.write(Buffer.alloc(200_000, i));
    await until("the handler's stream is full", () => (served[0]?.readableLength ?? 0) >= 16);
    for (let turn = 0; turn < 200; turn++) await new Promise(setImmediate);
    assert.equal(served[0]?.readableLength, 16);
    const came: unknown[] = [];
    served[0].on("data", (bytes: Buffer) => came.push(bytes[0]));
    await until("all came", () => came.length === 200);
    assert.deepEqual(came, [...came.keys()]);
  });

  it("is given up by the node when its caller is silent, and kept while that is only idle", async () => {
    const { port } = await node(echo, undefined, 300);
    const idle = await open(at(port, { silence: { keepaliveMs: 100, timeoutMs: 300 } }));
    for (let round = 0; round < 2; round++) {
      const silent = await greeted(port);
      silent.write(OPENING);
      await closed(silent);
    }
    assert.equal(await responseTo(idle, "still here"), "still here");
  });

  it("is given up by the caller when its node is silent", async () => {
    const port = await stranger((socket) => socket.write(PREFACE));
    const call = await open(at(port, { silence: { keepaliveMs: 100, timeoutMs: 100 } }));
    assert.match((await failure(call)).message, /silent/);
  });

  it("tells a closed port from one that says nothing, and can be called off", async () => {
    await assert.rejects(open(at(await freePort())), { code: ErrorCode.NOT_READY });
    const mute = await stranger(() => undefined);
    await assert.rejects(open(at(mute, { connectMs: 50 })), { code: ErrorCode.DEADLINE_EXCEEDED });
    await assert.rejects(open(at(mute, { signal: AbortSignal.timeout(20) })), { code: ErrorCode.CANCELLED });
  });

  it("bears any frames, at the node and at the caller", async () => {
    const { port } = await node();
    let noise = Buffer.alloc(0);
    const noisy = await stranger((socket) => {
      socket.once("data", () => socket.once("data", () => socket.end(noise)).write(PREFACE));
    });
    const length = fc.option(fc.nat(2 ** 32 - 1), { nil: undefined, freq: 2 });
    const any = fc.tuple(fc.nat(4), fc.uint8Array(), length).map((parts) => frame(...parts));
    const property = fc.asyncProperty(fc.array(fc.oneof(any, fc.constant(OPENING))), async (frames) => {
      noise = Buffer.concat(frames);
      await closed((await greeted(port)).end(noise));
      const call = await open(at(noisy));
      await new Promise((resolve) => call.on("end", resolve).on("error", resolve));
    });
    await fc.assert(property, { seed: seedOr(7), numRuns: 200 });
    assert.equal(await responseTo(await open(at(port)), "well"), "well");
  });

  describe("with certificates, and beside servers of gRPC alone", () => {
    let directory: string;
    let own: CertificateFiles;
    let foreign: CertificateFiles;
    before(() => {
      directory = mkdtempSync(join(tmpdir(), "holdfast-direct-"));
      own = new TestAuthority(directory).issue("n1");
      foreign = new TestAuthority(mkdtempSync(join(directory, "other-"))).issue("n1");
    });
    after(() => rmSync(directory, { recursive: true }));

    const pem = ({ ca, cert, key }: CertificateFiles) => ({
      ca: readFileSync(ca),
      cert: readFileSync(cert),
      key: readFileSync(key),
    });

    it("knows its caller's name, and carries large messages", async () => {
      const names: unknown[] = [];
      const { port } = await node((call) => {
        names.push(provenName(call));
        echo(call);
      }, own);
      const text = "0123456789a".repeat(100_000);
      assert.ok(
        (await responseTo(await open(at(port, { security: clientSecurity(pem(own)) })), text)) === text,
      );
      assert.deepEqual(names, ["n1"]);
    });

    it("does not come about unless both sides show what the other wants", async () => {
      const { port } = await node(echo, own);
      for (const wrong of [
        { security: noSecurity },
        { security: clientSecurity({ ca: pem(own).ca }) },
        { security: clientSecurity(pem({ ...foreign, ca: own.ca })) },
        { security: clientSecurity(pem(own)), address: `other.invalid:${port}` },
      ])
        assert.equal(await dialTcp(at(port, wrong), Talk), null);
      const security = clientSecurity(pem({ ...own, ca: foreign.ca }));
      await assert.rejects(dialTcp(at(port, { security }), Talk), /certificate is from another CA/);
    });

    for (const secure of [false, true])
      it(`is off with transport: grpc, ${secure ? "with" : "without"} TLS`, async () => {
        const security = secure ? clientSecurity(pem(own)) : noSecurity;
        const off = at((await node(echo, secure ? own : undefined, 60_000, "grpc")).port, { security });
        assert.equal(await dialTcp(off, Talk), null);
        const call = (await callNode(off, Talk)).on("error", () => undefined);
        assert.equal(await responseTo(call, "by gRPC"), "by gRPC");

        const { port } = await node(echo, secure ? own : undefined);
        const certificates = secure ? new Certificates(own, memoryLog()) : undefined;
        const dialling = (transport: "tcp" | "grpc") =>
          at(port, { security: dialSecurity({ transport }, certificates) });
        assert.equal(await dialTcp(dialling("grpc"), Talk), null);
        assert.equal(await responseTo(await open(dialling("tcp")), "by TCP"), "by TCP");
      });

    for (const secure of [false, true])
      it(`gives way to gRPC, ${secure ? "with" : "without"} TLS`, async () => {
        const { ca, cert, key } = pem(own);
        const shown = secure
          ? ServerCredentials.createSsl(ca, [{ private_key: key, cert_chain: cert }], true)
          : ServerCredentials.createInsecure();
        const server = new Server();
        server.addService({ Talk }, { Talk: echo });
        endings.push(() => server.forceShutdown());
        const port = await new Promise<number>((resolve) =>
          server.bindAsync("127.0.0.1:0", shown, (_, bound) => resolve(bound)),
        );
        const call = await callNode(
          at(port, { security: clientSecurity(secure ? pem(own) : undefined) }),
          Talk,
        );
        assert.equal(await responseTo(call, "as ever"), "as ever");
        call.on("error", () => undefined).cancel();
      });
  });
});
