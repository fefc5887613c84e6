import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { connect, ErrorCode, type Handle, type OpenOptions, type Session } from "../../src/client/index.js";

const ROUNDS = 10;
const DEADLINE_MS = 120_000;

const text = (bytes: Uint8Array) => Buffer.from(bytes).toString();

/** The whole content of a file. */
export async function contentOf(session: Session, file: string): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const part of session.readFile(file)) parts.push(part);
  return Buffer.concat(parts);
}

/** Declares the tests of what one node has acknowledged, seen at another at once. `nodes`: gRPC addresses, share `demo`. */
export function coherenceCases(nodes: () => readonly string[]): void {
  describe("what one node has acknowledged holds at another at once", () => {
    let a: Session;
    let b: Session;
    const top = `demo:/coherence-${randomBytes(4).toString("hex")}`;
    const absent = { code: ErrorCode.OBJECT_NAME_NOT_FOUND };
    const read = async (session: Session, name: string) => text(await contentOf(session, `${top}/${name}`));
    const open = (session: Session, name: string, more: OpenOptions = {}) =>
      session.open(`${top}/${name}`, { disposition: "open-if", access: "all", ...more });
    const both = async (name: string, more: OpenOptions = {}): Promise<[Handle, Handle]> => [
      await open(a, name, more),
      await open(b, name, more),
    ];
    const inTurns = async (
      handles: readonly [Handle, Handle],
      turn: (handle: Handle, n: number) => Promise<unknown>,
    ) => {
      for (let n = 0; n < 2 * ROUNDS; n++) await turn(handles[n % 2] as Handle, n);
      for (const handle of handles) await handle.close();
    };

    before(async () => {
      a = await connect({ nodes: nodes().slice(0, 1), deadlineMs: DEADLINE_MS });
      b = await connect({ nodes: nodes().slice(1, 2), deadlineMs: DEADLINE_MS });
      assert.notEqual(a.owner, b.owner);
      await a.mkdir(top);
    });

    after(() => Promise.all([a.close(), b.close()]));

    for (const kind of ["persistent", "plain"] as const)
      it(`a counter under a lock, through ${kind} handles`, async () => {
        const range = { offset: 0, length: 8 };
        await inTurns(await both(kind, { kind }), async (handle) => {
          await handle.lock(range);
          const count = Number(text(await handle.read(0, 8)));
          await handle.write(0, Buffer.from(`${count + 1}`.padStart(8)));
          await handle.unlock(range);
        });
        assert.equal(Number(await read(a, kind)), 2 * ROUNDS);
      });

    it("a file that grows while it is read across its end", async () => {
      const record = (n: number) => `${n}\n`.padStart(8);
      const writer = await open(a, "growing");
      let [sent, acknowledged] = ["", 0];
      const write = async () => {
        for (let n = 0; n < 10 * ROUNDS; n++) {
          sent += record(n);
          await writer.write(acknowledged, Buffer.from(record(n)));
          acknowledged = sent.length;
        }
      };
      const follow = async (session: Session) => {
        while (acknowledged < 10 * ROUNDS * record(0).length) {
          const reader = await open(session, "growing", { access: "read" });
          // The first read of a handle never uses the page cache.
          for (let n = 0; n < 3; n++) {
            const length = acknowledged;
            assert.equal(text(await reader.read(0, 4096)).slice(0, length), sent.slice(0, length));
          }
          await reader.close();
        }
      };
      await Promise.all([write(), follow(a), follow(b)]);
      await writer.close();
    });

    it("bytes overwritten in a file that the reader's host has cached", async () => {
      const reader = await open(b, "cached");
      await reader.write(0, Buffer.from("old 0"));
      for (let n = 0; n < 3; n++) assert.equal(text(await reader.read(0, 5)), "old 0");
      for (let n = 0; n < ROUNDS; n++) {
        const writer = await open(a, "cached");
        await writer.write(0, Buffer.from(`new ${n}`));
        if (n % 2 === 0) await writer.close();
        assert.equal(text(await reader.read(0, 5)), `new ${n}`);
        if (n % 2 === 1) await writer.close();
      }
      await reader.close();
    });

    it("bytes that two nodes write to one page", async () => {
      const wanted = randomBytes(ROUNDS).toString("hex");
      await a.writeFile(`${top}/page`, ".".repeat(wanted.length));
      await inTurns(await both("page"), async (handle, n) => {
        await handle.read(0, wanted.length);
        await handle.write(n, Buffer.from(wanted.charAt(n)));
      });
      assert.equal(await read(b, "page"), wanted);
    });

    it("the size of a file that grows", async () => {
      await inTurns(await both("size"), async (handle, n) => {
        assert.equal((await handle.stat()).size ?? 0, n);
        assert.equal((await handle.read(0, 100)).length, n);
        await handle.write(n, Buffer.from("x"));
      });
    });

    it("appends, in turns and at the same time", async () => {
      const lines = Array.from({ length: 2 * ROUNDS }, (_, n) => `line ${n}\n`);
      await inTurns(await both("turns"), (handle, n) => handle.append(Buffer.from(lines[n] as string)));
      assert.equal(await read(a, "turns"), lines.join(""));
      const handles = await both("together");
      await Promise.all(lines.map((line, n) => (handles[n % 2] as Handle).append(Buffer.from(line))));
      for (const handle of handles) await handle.close();
      assert.deepEqual((await read(b, "together")).split(/(?<=\n)/).sort(), lines.toSorted());
    });

    it("a file that is made, replaced, renamed over and deleted", async () => {
      for (let n = 0; n < ROUNDS; n++) {
        await assert.rejects(b.stat(`${top}/saved`), absent);
        await a.writeFile(`${top}/saved`, `first ${n}`);
        assert.equal(await read(b, "saved"), `first ${n}`);
        await a.writeFile(`${top}/saved`, `other ${n}`);
        assert.equal(await read(b, "saved"), `other ${n}`);
        await a.writeFile(`${top}/saved.tmp`, `third ${n}`);
        await a.rename(`${top}/saved.tmp`, `${top}/saved`, { replace: true });
        assert.equal(await read(b, "saved"), `third ${n}`);
        await assert.rejects(b.stat(`${top}/saved.tmp`), absent);
        await a.remove(`${top}/saved`);
      }
    });

    it("a file that is renamed and deleted while it is open at the other node", async () => {
      await a.mkdir(`${top}/open`);
      const [here, there] = await both("open/old");
      await there.write(0, Buffer.from("one"));
      await here.rename(`${top}/open/new`);
      await there.append(Buffer.from("two"));
      await assert.rejects(b.stat(`${top}/open/old`), absent);
      await here.setDeleteOnClose(true);
      await here.close();
      assert.equal(text(await there.read(0, 100)), "onetwo");
      await there.close();
      await a.remove(`${top}/open`, { directory: true });
    });

    it("a directory that is renamed and made again", async () => {
      await a.mkdir(`${top}/directory`);
      await b.writeFile(`${top}/directory/old`, "x");
      await a.rename(`${top}/directory`, `${top}/moved`);
      await a.mkdir(`${top}/directory`);
      await b.writeFile(`${top}/directory/new`, "y");
      assert.equal(await read(a, "directory/new"), "y");
      await assert.rejects(a.stat(`${top}/moved/new`), absent);
    });

    it("two files have two ids, the same at both nodes", async () => {
      const ids: string[] = [];
      for (const name of ["one", "two"]) {
        const handle = await open(a, name, { shareMode: {} });
        const { fileId } = await handle.stat();
        assert.match(fileId ?? "", /^[0-9a-z]+-[0-9a-z]+$/);
        assert.equal((await b.stat(`${top}/${name}`)).fileId, fileId);
        ids.push(fileId?.split("-")[0] ?? "");
      }
      assert.notEqual(ids[0], ids[1]);
    });
  });
}
