import assert from "node:assert/strict";
import { persistentOf, type SmbServer } from "../../../src/protocols/smb/model.js";
import {
  STATUS_DELETE_PENDING,
  STATUS_INVALID_PARAMETER,
  STATUS_LOCK_NOT_GRANTED,
  STATUS_OBJECT_NAME_COLLISION,
  STATUS_OBJECT_NAME_NOT_FOUND,
} from "../../../src/protocols/smb/wire/status.js";
import { limits } from "../../../src/wire/limits.js";
import { quiet } from "../../filenode/world.js";
import type { Asked } from "./client.js";
import { Disposition, type File, LinuxClient, replayed, requests } from "./linux-client.js";
import { SmbWorld } from "./world.js";

const OK = "0";
const NOT_FOUND = STATUS_OBJECT_NAME_NOT_FOUND.toString(16);
const DELETE_PENDING = STATUS_DELETE_PENDING.toString(16);
const COLLISION = STATUS_OBJECT_NAME_COLLISION.toString(16);

let world: SmbWorld;
let n1: SmbServer;
let n2: SmbServer;
let linux: LinuxClient;

async function begin(): Promise<void> {
  world = new SmbWorld();
  [n1, n2] = [await world.server("n1"), await world.server("n2")];
  linux = await new LinuxClient(world, 1).connect(n1);
}

async function make(name: string): Promise<void> {
  assert.equal(await linux.send(requests.close((await linux.open(name)).id)), OK);
}

const names = () => [...(world.share.root.names?.keys() ?? [])].filter((name) => name[0] !== ".").sort();
const openHandles = () => world.coordinator.state.counts().handles;

for (const lost of ["request", "response"] as const)
  for (const cause of ["its node dies", "its connection breaks"] as const)
    describe(`SMB: Linux loses a ${lost} as ${cause}, and reconnects at another node`, () => {
      beforeEach(begin);

      async function lose(...asked: Asked[]): Promise<void> {
        if (lost === "response") assert.equal(await linux.send(...asked), OK);
        if (cause === "its node dies") world.lose("n1");
        else linux.smb.connection.end();
        await quiet();
        await linux.connect(n2);
      }

      const compounds: Record<string, [asked: Asked[], left: string[]]> = {
        mkdir: [requests.mkdir("new"), ["Dir", "File", "new"]],
        rmdir: [requests.rmdir("DIR"), ["File"]],
        unlink: [requests.unlink("file"), ["Dir"]],
        rename: [requests.rename("FILE", "moved"), ["Dir", "moved"]],
        "rename of a directory": [requests.rename("Dir", "moved"), ["File", "moved"]],
        link: [requests.link("File", "second"), ["Dir", "File", "second"]],
      };
      for (const [call, [asked, left]] of Object.entries(compounds))
        it(`${call}: the replay succeeds, and it is done once`, async () => {
          await make("File");
          assert.equal(await linux.send(...requests.mkdir("Dir")), OK);
          await lose(...asked);
          assert.equal(await linux.send(...replayed(asked)), OK);
          assert.deepEqual(names(), left);
          assert.equal(openHandles(), 0);
          assert.notEqual(await linux.send(...asked), OK, "without the flag it is a new request");
        });

      const onHandles: Record<string, (file: File) => Asked> = {
        write: ({ id }) => requests.write(id, "text"),
        read: ({ id }) => requests.read(id),
        truncate: ({ id }) => requests.truncate(id, 2),
        "rename through a handle": ({ id }) => requests.renameOpen(id, "moved"),
      };
      for (const [call, request] of Object.entries(onHandles))
        it(`${call}: the handle comes back by the name that it knows, and the replay succeeds`, async () => {
          const file = await linux.open("f");
          await linux.send(requests.write(file.id, "old"));
          await lose(request(file));
          assert.equal(await linux.reclaim(file), OK);
          assert.equal(await linux.send(...replayed([request(file)])), OK);
          assert.deepEqual(names(), [call.startsWith("rename") ? "moved" : "f"]);
        });

      it("exclusive create: the replay gets the handle", async () => {
        const create = linux.create(linux.file("f"), Disposition.CREATE);
        await lose(create);
        assert.equal(await linux.send(...replayed([create])), OK);
        assert.equal(openHandles(), 1);
      });

      it("create: given up, it keeps no later open or unlink out", async () => {
        await lose(linux.create(linux.file("f")));
        await make("f");
        assert.equal(await linux.send(...requests.unlink("f")), OK);
        assert.deepEqual([names(), openHandles()], [[], 0]);
      });

      it("close: given up, it keeps no rename over the file or of its directory out", async () => {
        await linux.send(...requests.mkdir("d"));
        await make("new");
        const [target, below] = [await linux.open("f"), await linux.open("d\\f")];
        await lose(requests.close(target.id), requests.close(below.id));
        assert.equal(await linux.send(...requests.rename("new", "f")), OK);
        assert.equal(await linux.send(...requests.rename("d", "e")), OK);
        assert.deepEqual([names(), openHandles()], [["e", "f"], 0]);
      });

      it("lock: given up with its file, it keeps no later open and lock out", async () => {
        const file = await linux.open("f");
        await lose(requests.lock(file.id));
        assert.equal(await linux.send(requests.lock((await linux.open("f", file.key)).id)), OK);
      });

      it("unlock: given up with its file, it keeps no lock of another handle out", async () => {
        const file = await linux.open("f");
        const other = await linux.open("f", file.key);
        await linux.send(requests.lock(file.id));
        await lose(requests.unlock(file.id));
        assert.equal(await linux.reclaim(other), OK);
        assert.equal(await linux.send(requests.lock(other.id)), OK);
      });
    });

describe("SMB: what a client that is back must not lose or get", () => {
  beforeEach(begin);

  async function failOver(): Promise<void> {
    world.lose("n1");
    await linux.connect(n2);
  }

  const pass = (ms: number) => {
    world.time.advance(ms);
    world.coordinator.advance(ms);
  };

  it("keeps a handle that it reclaims long after a new open, while it reclaims others", async () => {
    const files = [
      await linux.open("a"),
      await linux.open("b"),
      await linux.open("c"),
      await linux.open("f"),
    ];
    const last = files.at(-1) as File;
    await linux.send(requests.lock(last.id));
    await failOver();
    const opening = linux.smb.ask(linux.create(linux.file("f", last.key)));
    for (const file of files) {
      await quiet();
      pass(limits.reclaimPauseMsMax - 1);
      await quiet();
      assert.equal(await linux.reclaim(file), OK, file.name);
    }
    const [opened] = (await linux.timed(opening)).value;
    const second = Buffer.from(opened?.body.subarray(64, 80) ?? []);
    assert.equal(await linux.send(requests.lock(second)), STATUS_LOCK_NOT_GRANTED.toString(16));
  });

  it("keeps a handle that is in nobody's way but another client's, or another user's", async () => {
    const file = await linux.open("f");
    await failOver();
    await make("other");
    for (const stranger of [new LinuxClient(world, 2), new LinuxClient(world, 1, "ben")]) {
      await (await stranger.connect(n2)).connect(n2);
      await assert.rejects(stranger.open("f", Buffer.alloc(16, 0xee)), /no answer/);
    }
    assert.equal(await linux.reclaim(file), OK);
  });

  it("a replay fails as it should where another client, or another request, made the change", async () => {
    const other = await new LinuxClient(world, 2).connect(n2);
    for (const name of ["gone", "renamed"]) await make(name);
    await other.send(...requests.mkdir("theirs"));
    await other.send(...requests.unlink("gone"));
    await linux.send(...requests.rename("renamed", "kept"));
    await linux.send(...requests.mkdir("again"));
    await other.send(...requests.rmdir("again"));
    await other.send(...requests.mkdir("again"));
    await failOver();
    const replay = (asked: Asked[]) => linux.send(...replayed(asked));
    assert.equal(await replay(requests.mkdir("theirs")), COLLISION);
    assert.equal(await replay(requests.mkdir("again")), COLLISION);
    assert.equal(await replay(requests.unlink("gone")), NOT_FOUND);
    assert.equal(await replay(requests.unlink("renamed")), NOT_FOUND);
    assert.equal(await replay(requests.rmdir("renamed")), NOT_FOUND);
    assert.equal(await replay(requests.rename("renamed", "elsewhere")), NOT_FOUND);
    assert.equal(await replay(requests.rename("renamed", "kept")), OK);
    pass(limits.handleTimeoutMsMax + 1);
    await make("later");
    assert.equal(await replay(requests.rename("renamed", "kept")), NOT_FOUND);
    assert.deepEqual(names(), ["again", "kept", "later", "theirs"]);
  });

  for (const [call, remove] of Object.entries({ unlink: requests.unlink, rmdir: requests.rmdir }))
    it(`a replayed ${call} of what a third client has open succeeds only for the client that has deleted it`, async () => {
      const [rival, holder] = [new LinuxClient(world, 2), new LinuxClient(world, 3)];
      for (const client of [rival, holder]) await client.connect(n2);
      await (call === "rmdir" ? linux.send(...requests.mkdir("Job")) : make("Job"));
      const options = call === "rmdir" ? 1 : 0;
      const { file } = await holder.smb.create("Job", {
        access: 0x81,
        disposition: Disposition.OPEN,
        options,
      });
      assert.equal(await linux.send(...remove("job")), OK);
      await failOver();
      const replays = async () => {
        const outcomes: string[] = [];
        for (const client of [linux, rival, holder])
          outcomes.push(await client.send(...replayed(remove("job"))));
        return outcomes;
      };
      assert.deepEqual(await replays(), [OK, DELETE_PENDING, DELETE_PENDING]);
      assert.equal(await holder.send(requests.close(file)), OK);
      assert.deepEqual([await replays(), names()], [[OK, NOT_FOUND, NOT_FOUND], []]);
    });

  it("keeps its lock while it needs two echo intervals to notice a silent host", async () => {
    const file = await linux.open("f");
    await linux.send(requests.lock(file.id));
    world.lose("n1");
    pass(2 * 60_000 + 10_000);
    await linux.connect(n2);
    assert.equal(await linux.reclaim(file), OK);
    assert.equal(await linux.send(requests.unlock(file.id)), OK);
  });

  for (const kind of ["persistent", "durable"])
    it(`gets a ${kind} handle back in any case and Unicode form, also after a rename that it has not heard of`, async () => {
      linux.persistent = kind === "persistent";
      await linux.send(...requests.mkdir("Sales"));
      await make("Sales\\Caf\u00e9.xlsx");
      const file = await linux.open("sales\\CAFE\u0301.XLSX");
      const comeBack = async () => {
        linux.smb.connection.end();
        await linux.connect(n1);
      };
      await comeBack();
      assert.equal(await linux.reclaim(file), OK);
      assert.equal(await linux.send(requests.renameOpen(file.id, "sales\\saved.tmp")), OK);
      await comeBack();
      if (kind === "durable")
        assert.equal(await linux.reclaim(file, "Sales\\other"), STATUS_INVALID_PARAMETER.toString(16));
      assert.equal(await linux.reclaim(file), OK);
    });

  for (const state of ["cordoned", "draining"])
    it(`is served by a ${state} node, where its one address still is`, async () => {
      const file = await linux.open("f");
      const scheduleNode = { node: "n2", cordoned: true, draining: state === "draining" };
      assert.equal(world.coordinator.apply({ scheduleNode }).error ?? null, null);
      await failOver();
      assert.equal(await linux.reclaim(file), OK);
    });

  for (const what of ["session", "handle"])
    it(`reclaims its handle at its one address after an operator has moved the ${what}`, async () => {
      const [file, other] = [await linux.open("f"), await linux.open("g")];
      await linux.send(requests.lock(file.id));
      const sessionId = Number(linux.smb.sessionId);
      const handleId = what === "handle" ? persistentOf(file.id) : null;
      const fence = { sessionId, epoch: 1, node: "n1", nodeIncarnation: 1 };
      const items = [{ sessionId, handleId, from: "n1", to: "n2" }];
      for (const command of [
        { beginOperation: { operation: { id: "op", kind: "transfer", items } } },
        { freezeSession: { fence, operationId: "op" } },
      ])
        assert.equal(world.coordinator.apply(command).error ?? null, null);
      await quiet();
      pass(1_000);
      await quiet();
      assert.ok(linux.smb.closed);
      await linux.connect(n1);
      assert.deepEqual([await linux.reclaim(file), await linux.reclaim(other)], [OK, OK]);
      assert.equal(await linux.send(requests.unlock(file.id)), OK);
    });

  it("can make a name again that it has deleted while another client cached a handle", async () => {
    const other = await new LinuxClient(world, 2).connect(n2);
    const cached = await other.open("f");
    other.acknowledges();
    await make("f");
    other.smb.onNotice = () => void other.smb.ask(requests.close(cached.id));
    assert.equal(await linux.send(...requests.unlink("f")), OK);
    assert.deepEqual(names(), []);
  });
});
