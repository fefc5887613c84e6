import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { SMB2_ECHO, SMB2_READ } from "../../../src/protocols/smb/wire/header.js";
import { SHARED_LOCKS_MAX } from "../../../src/protocols/webdav/locks.js";
import { v1 } from "../../../src/wire/index.js";
import { limits } from "../../../src/wire/limits.js";
import { type Asked, fixed } from "../../protocols/smb/client.js";
import { list } from "../../protocols/smb/requests.js";
import { RawSession } from "./grpc.js";
import { Rig } from "./rig.js";

const NODE = "n1";
const FILES = 500;
const ECHO: Asked = { command: SMB2_ECHO, body: fixed(4), credits: 8_192 };
const EVERYBODY = { read: true, write: true, delete: true };

const times = <T>(count: number, make: (i: number) => T) => Array.from({ length: count }, (_, i) => make(i));
const xml = (root: string, inner: string, space = "x") =>
  `<D:${root} xmlns:D="DAV:" xmlns="${space}">${inner}</D:${root}>`;
const properties = (count: number) => `<D:prop>${times(count, (i) => `<p${i}/>`).join("")}</D:prop>`;
const lockBody = (owner: string, space?: string) =>
  xml(
    "lockinfo",
    `<D:lockscope><D:shared/></D:lockscope><D:locktype><D:write/></D:locktype><D:owner>${owner}</D:owner>`,
    space,
  );

/** Costly input of each kind: within the limits, and far beyond them. */
describe("large requests hold no event loop", function () {
  this.timeout(300_000);
  let rig: Rig;
  let made = 0;

  before(async () => {
    rig = await Rig.create();
    mkdirSync(join(rig.cluster.share, "many"));
    for (let i = 0; i < FILES; i++)
      writeFileSync(join(rig.cluster.share, "many", `${"n".repeat(240)}${i}`), "");
    writeFileSync(join(rig.cluster.share, "large"), Buffer.alloc(limits.pieceBytesMax));
    mkdirSync(join(rig.cluster.share, ...times(limits.pathDepthMax - 1, () => "d")), { recursive: true });
    await rig.start("n1", "n2", "n3");
  });
  after(() => rig?.destroy());

  const harmless = (what: string, run: () => Promise<unknown>) =>
    it(what, async () => console.log(`      ${await rig.unharmedBy(run)} ms`));
  const dav = (method: string, path: string, body = "", headers: Record<string, string> = {}) =>
    rig.dav(NODE, method, `/demo/${path}`, { body, headers }).then(
      ({ status }) => status,
      () => 0,
    );

  /** Writes all of it at once, and waits until the node has hung up. */
  async function flood(port: number, bytes: string | Buffer): Promise<void> {
    const socket = await rig.socket(port);
    await new Promise((resolve) => socket.resume().once("close", resolve).end(bytes));
  }

  describe("SMB", () => {
    const REJECTED = { ...ECHO, command: SMB2_READ };

    harmless("a compound of 8,000 requests, without a login", async () => {
      const talker = await rig.negotiated(NODE);
      await talker.ask(ECHO);
      await talker.ask(...times(8_000, () => REJECTED));
    });

    harmless("8,000 requests in one write, without a login", async () => {
      const talker = await rig.negotiated(NODE);
      await talker.ask(ECHO);
      await Promise.all(times(8_000, () => talker.ask(REJECTED)));
      assert.equal(talker.closed, false);
    });

    harmless("a compound of reads of 1 MiB each", async () => {
      const talker = await rig.smb(NODE);
      const { file } = await talker.create("large");
      await talker.ask(ECHO);
      const read = {
        command: SMB2_READ,
        body: fixed(49, { u32_4: limits.pieceBytesMax, b_16: file }),
        charge: 16,
      };
      const responses = await talker.ask(...times(20, () => read));
      assert.deepEqual(new Set(responses.map(({ status }) => status)), new Set([0]));
    });

    harmless("the costliest pattern in a directory of long names", async () =>
      list(await rig.smb(NODE), "many", "<?".repeat(127)),
    );

    harmless("the deepest path in other letters, and a much deeper one", async () => {
      const talker = await rig.smb(NODE);
      assert.equal((await talker.create(times(limits.pathDepthMax, () => "D").join("\\"))).status, 0);
      for (const name of ["D", "\uf022"]) await talker.create(times(2_000, () => name).join("\\"));
    });
  });

  describe("WebDAV", () => {
    harmless("20,000 requests in one write", () =>
      flood(rig.port(NODE, "dav"), "OPTIONS / HTTP/1.1\r\nHost: h\r\n\r\n".repeat(20_000)),
    );

    harmless("the same at the health port", () =>
      flood(
        Number(rig.cluster.node(NODE).http.split(":")[1]),
        "GET /metrics HTTP/1.1\r\nHost: h\r\n\r\n".repeat(5_000),
      ),
    );

    for (const [count, length] of [
      [9_000, 1],
      [250, 200],
      [250, 100_000],
    ] as const) {
      const space = "s".repeat(length);
      harmless(`${count} properties in a namespace of ${length} characters`, async () => {
        await dav("PROPPATCH", "large", xml("propertyupdate", `<D:set>${properties(count)}</D:set>`, space));
        await dav("PROPFIND", "many", xml("propfind", properties(count), space), { depth: "1" });
      });
    }

    harmless("a long namespace that has to be written out 9,000 times", () =>
      dav("LOCK", "large", lockBody("<a/>".repeat(9_000), "&amp;".repeat(20_000))),
    );

    harmless("25,000 attributes", () =>
      dav("LOCK", "large", lockBody(`<a ${times(25_000, (i) => `a${i.toString(36)}=""`).join(" ")}/>`)),
    );

    harmless("a listing below many shared locks with large owners", async () => {
      const directory = `locked-${made++}`;
      assert.equal(await dav("MKCOL", directory), 201);
      for (let i = 0; i < 30; i++) writeFileSync(join(rig.cluster.share, directory, `${i}`), "");
      await dav("LOCK", directory, lockBody("<D:a/>".repeat(1_900)));
      for (let i = 0; i < SHARED_LOCKS_MAX; i++)
        assert.equal(await dav("LOCK", directory, lockBody("&amp;".repeat(1_600))), 200);
      assert.equal(await dav("PROPFIND", directory, "", { depth: "1" }), 207);
    });

    harmless("headers of 15 KB", async () => {
      await dav("GET", "large", "", { range: `bytes=${" ".repeat(15_000)}x` });
      await dav("GET", "%e9/".repeat(3_800));
      await dav("GET", "large", "", { if: `</demo/${"\u00e9/".repeat(7_000)}> (<a>)` });
      await dav("GET", "large", "", { if: "</demo/> (<a>)".repeat(1_000) });
    });
  });

  describe("gRPC", () => {
    async function inSession(run: (raw: RawSession) => Promise<unknown>, node = NODE): Promise<void> {
      const [raw] = await RawSession.attach(rig.cluster.node(node).grpc);
      await run(raw);
      await raw.call({ closeSession: {} });
      raw.close();
    }
    const open = async (raw: RawSession, path: string) => {
      const request = { share: "demo", path, desiredAccess: 3, shareMode: EVERYBODY };
      return (
        (await raw.call({ open: { ...request, disposition: v1.Disposition.OPEN_IF } })).open?.handle ?? null
      );
    };

    harmless("a message of a million empty parts", () =>
      inSession((raw) => raw.call({ lock: { elements: Array(1_000_000).fill({}) } })),
    );

    harmless("5,000 refused calls in one go", () =>
      inSession((raw) => Promise.all(times(5_000, () => raw.call({ stat: { share: "demo", path: "/" } })))),
    );

    harmless("a fetch of 1,000 deep paths", () =>
      inSession((raw) =>
        raw.call({ fetch: { share: "demo", names: times(1_000, () => "x/".repeat(1_000)) } }),
      ),
    );

    harmless("thousands of locks of a file that is open at another node too", () =>
      inSession(async (raw) => {
        const path = `locks-${made++}`;
        const handle = await open(raw, path);
        const lock = async (first: number, count: number) => {
          const elements = times(count, (i) => ({
            offset: 2 * (first + i),
            length: 1,
            failImmediately: true,
          }));
          return raw.call({ lock: { handle, elements } });
        };
        for (let i = 0; i < 40; i++) await lock(64 * i, 64);
        await inSession(async (other) => {
          await open(other, path);
          await Promise.all(times(16, (i) => lock(10_000 + i, 1)));
        }, "n2");
      }),
    );

    harmless("100 locks that wait for one range", () =>
      inSession(async (raw) => {
        const path = `queue-${made++}`;
        const [holder = null, ...handles] = await Promise.all(times(101, () => open(raw, path)));
        const range = { offset: 0, length: 1 };
        await raw.call({ lock: { handle: holder, elements: [{ ...range, exclusive: true }] } });
        const waiting = handles.map(async (handle) => {
          await raw.call({ lock: { handle, elements: [{ ...range, exclusive: true }] } });
          await raw.call({ close: { handle } });
        });
        await open(raw, path);
        await raw.call({ close: { handle: holder } });
        await Promise.all(waiting);
      }),
    );

    harmless("500 opens of one file, and the end of their session", () =>
      inSession(async (raw) => {
        const path = `opens-${made++}`;
        await Promise.all(times(500, () => open(raw, path)));
      }),
    );
  });
});
