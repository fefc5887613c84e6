import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { Prng } from "../../src/testing/sim/prng.js";
import { extendedAttributes } from "../../src/vfs/extended-attributes.js";
import { decodeSambaDosInfo } from "../../src/vfs/metadata.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { until } from "../until.js";
import { seedOr } from "../soak.js";
import { useDiskShare } from "./disk-share.js";
import type { TestClient } from "./world.js";

const stream = (file: string, name: string) => `${file}/.holdfast-streams/${name}`;
const plain = { createGuid: null, kind: v1.HandleKind.PLAIN };
const existing = { ...plain, disposition: v1.Disposition.OPEN };
const close = (client: TestClient, { handle }: v1.IOpenReply) =>
  client.must({ close: { handle: handle ?? null } });
const remove = (path: string) => ({ remove: { share: "demo", path } });

async function put(client: TestClient, path: string, text: string): Promise<void> {
  const open = await client.openFile(path, plain);
  await client.write(open, 0, text);
  await close(client, open);
}

async function get(client: TestClient, path: string): Promise<string> {
  const open = await client.openFile(path, { ...existing, desiredAccess: access.readData });
  const text = await client.read(open);
  await close(client, open);
  return text;
}

async function streamsOf(client: TestClient, path: string): Promise<string[]> {
  const open = await client.openFile(path, { ...existing, desiredAccess: access.readAttributes });
  const { list } = await client.must({ list: { handle: open.handle ?? null, streams: true } });
  await close(client, open);
  return (list?.entries ?? []).map(({ name, size }) => `${name} ${size}`);
}

describe("named streams", () => {
  const share = useDiskShare({ streams: true });
  const stored = () =>
    readdirSync(share.at(".holdfast-streams"), { recursive: true, encoding: "utf8" }).filter(
      (path) => path.split("/").length > 1,
    );

  it("create their file, are found in any case at any node, and follow a rename", async () => {
    const { alice, bob } = await share.start();
    await put(alice, stream("a", "Zone.Identifier"), "ZoneId=3");
    assert.equal(readFileSync(share.at("a"), "utf8"), "");
    await bob.must({ rename: { share: "demo", path: "a", targetPath: "b" } });
    assert.equal(await get(bob, stream("b", "ZONE.identifier")), "ZoneId=3");
    assert.deepEqual(await streamsOf(alice, "b"), ["Zone.Identifier 8"]);
    const { list } = await bob.must({ list: { share: "demo", path: "" } });
    assert.deepEqual(
      list?.entries?.map(({ name }) => name),
      ["b"],
    );
  });

  it("set the write time of their file", async () => {
    const { alice } = await share.start();
    const { handle } = await alice.openFile(stream("a", "s"), { ...plain, unrecorded: true });
    await alice.must({ setInfo: { handle: handle ?? null, modifiedMs: 1_000 } });
    assert.equal(statSync(share.at("a")).mtimeMs, 1_000);
  });

  it("keep their handle, lock and data over a failover, whatever their size", async () => {
    const { world, n1, n2, alice, bob } = await share.start();
    const path = stream("a", "AFP_Resource");
    const open = await alice.openFile(path);
    await alice.write(open, 5_000_000, "fork");
    const elements = [{ offset: 0, length: 9, exclusive: true }];
    await alice.must({ lock: { handle: open.handle ?? null, elements } }, { request: alice.requestId() });
    world.kill(n1);
    assert.equal((await alice.resume(n2)).error ?? null, null);
    const again = await alice.reconnect(open, path);
    assert.equal(await alice.read(again, 5_000_000), "fork");
    const rival = await bob.openFile(path, existing);
    await bob.refused(ErrorCode.FILE_LOCK_CONFLICT, {
      read: { handle: rival.handle ?? null, offset: 0, length: 1 },
    });
    // The lock is the stream's alone.
    await put(bob, "a", "data");
  });

  it("keep a deleted file until the last of them is closed, and go with it", async () => {
    const { alice, bob } = await share.start();
    const [one, two] = [await alice.openFile(stream("a", "1")), await bob.openFile(stream("a", "2"))];
    await bob.must(remove("a"));
    await bob.refused(ErrorCode.DELETE_PENDING, bob.openRequest("a", existing));
    await bob.refused(ErrorCode.DELETE_PENDING, bob.openRequest(stream("a", "1"), existing));
    await close(alice, one);
    assert.ok(existsSync(share.at("a")));
    await close(bob, two);
    assert.ok(!existsSync(share.at("a")));
    assert.deepEqual(stored(), []);
  });

  it("exclude deleting, overwriting and renaming their file while they are open", async () => {
    const { alice, bob } = await share.start();
    await put(bob, "b", "other");
    await alice.openFile(stream("a", "s"), { shareMode: { read: true, write: true } });
    await bob.refused(ErrorCode.SHARING_VIOLATION, remove("a"));
    const overwrite = { ...plain, desiredAccess: access.writeData, disposition: v1.Disposition.OVERWRITE };
    await bob.refused(ErrorCode.SHARING_VIOLATION, bob.openRequest("a", overwrite));
    await bob.refused(ErrorCode.ACCESS_DENIED, {
      rename: { share: "demo", path: "b", targetPath: "a", replace: true },
    });
    assert.equal(await get(bob, "a"), "");
  });

  it("outlive a put and one of two hard links; an overwrite, a replacing rename and the removal of a tree end them", async () => {
    const { alice } = await share.start();
    await put(alice, stream("a", "s"), "kept");
    await alice.must(
      { put: { share: "demo", path: "a", content: Buffer.from("new"), size: 3 } },
      { request: alice.requestId() },
    );
    assert.equal(await get(alice, "a"), "new");
    linkSync(share.at("a"), share.at("b"));
    await alice.must(remove("a"));
    assert.equal(await get(alice, stream("b", "s")), "kept");
    await close(alice, await alice.openFile("b", { ...plain, disposition: v1.Disposition.OVERWRITE }));
    assert.deepEqual(await streamsOf(alice, "b"), []);

    await put(alice, stream("b", "s"), "replaced");
    await put(alice, "c", "");
    await alice.must({ rename: { share: "demo", path: "c", targetPath: "b", replace: true } });
    assert.deepEqual(stored(), []);

    mkdirSync(share.at("d"));
    await put(alice, stream("d", "of the directory"), "1");
    await put(alice, stream("d/f", "s"), "2");
    await alice.must({ remove: { share: "demo", path: "d", directory: true, tree: true } });
    await until("the streams are removed", 30_000, () => stored().length === 0);
  });

  it("stay with a copy on the storage that has used them, when the original is deleted", async () => {
    const { alice, bob } = await share.start();
    await put(alice, stream("a", "s"), "kept");
    execFileSync("cp", ["-a", share.at("a"), share.at("copy")]);
    assert.deepEqual(await streamsOf(bob, "copy"), ["s 4"]);
    await alice.must(remove("a"));
    assert.equal(await get(bob, stream("copy", "s")), "kept");
  });

  it("stay when the create that overwrote their file is replayed", async () => {
    const { alice, bob } = await share.start();
    await put(bob, "a", "old");
    const overwrite = alice.openRequest("a", { disposition: v1.Disposition.OVERWRITE });
    await alice.must(overwrite);
    await put(bob, stream("a", "s"), "since");
    assert.equal((await alice.must(overwrite, { replay: true })).open?.replayed, true);
    assert.equal(await get(bob, stream("a", "s")), "since");
  });

  it("are not reached through a link to the root, below which they are stored", async () => {
    const { alice } = await share.start({ streams: true, followSymlinks: true });
    await put(alice, stream("a", "s"), "kept");
    symlinkSync(".", share.at("root"));
    const path = stream("root", stored()[0]?.slice(0, 2) ?? "");
    await alice.refused(ErrorCode.OBJECT_NAME_INVALID, {
      remove: { share: "demo", path, directory: true, tree: true },
    });
  });

  it("read what Samba left", async () => {
    const { alice } = await share.start();
    const system = (await extendedAttributes()) ?? assert.fail("no koffi");
    writeFileSync(share.at("a"), "");
    await system.set(share.at("a"), "user.DosStream.Zone.Identifier:$DATA", Buffer.from("ZoneId=3\0"));
    await system.set(share.at("a"), "user.DOSATTRIB", Buffer.from(DOSATTRIB[2] ?? "", "hex"));
    assert.deepEqual(await streamsOf(alice, "a"), ["Zone.Identifier 8"]);
    assert.equal(await get(alice, stream("a", "Zone.Identifier")), "ZoneId=3");
    const { info } = (await alice.must({ stat: { share: "demo", path: "a" } })).stat ?? {};
    assert.deepEqual([(info?.attributes ?? 0) & 7, info?.createdMs], [3, 1_355_526_400_000]);
  });

  it("are limited in number, and reach neither the store nor another file", async () => {
    const { alice } = await share.start();
    await put(alice, stream("a", "0"), "");
    const directory = share.at(".holdfast-streams", stored()[0] ?? "");
    for (let i = 1; i < limits.streamsPerFileMax - 1; i++) writeFileSync(`${directory}/${i}`, "");
    await put(alice, stream("a", "last"), "");
    await alice.refused(ErrorCode.LIMIT_EXCEEDED, alice.openRequest(stream("a", "more")));
    for (const path of [
      ".holdfast-streams/x",
      "a/.holdfast-streams",
      stream("new", ".."),
      stream(stream("a", "0"), "x"),
    ])
      await alice.refused(ErrorCode.OBJECT_NAME_INVALID, alice.openRequest(path));
    assert.ok(!existsSync(share.at("new")));
    await alice.refused(ErrorCode.INVALID_PARAMETER, {
      rename: { share: "demo", path: stream("a", "0"), targetPath: "b" },
    });
  });

  it("do not exist on a share without the setting", async () => {
    const { alice } = await share.start({});
    await alice.refused(ErrorCode.OBJECT_NAME_INVALID, alice.openRequest(stream("a", "s")));
  });
});

/** Versions 3, 4 and 5 as Samba 4.17 encodes them: hidden, read-only and archive, with a time of creation. */
const DOSATTRIB = [
  "307832330000030003000000110000002300000000000000000000000000000000000000000000000000cdac4fdacd010000000000000000",
  "0000040004000000110000002300000000000000000000000000cdac4fdacd01",
  "000005000500000011000000230000000000cdac4fdacd01",
];

describe("Samba's DOS attributes", () => {
  it("are read in each version, and as text", () => {
    for (const hex of DOSATTRIB)
      assert.deepEqual(decodeSambaDosInfo(Buffer.from(hex, "hex")), {
        marks: 3,
        created: 13_555_264_000_000_000n,
        archived: null,
      });
    assert.equal(decodeSambaDosInfo(Buffer.from("0x22")).marks, 2);
  });

  it("give only attributes that are kept, whatever the bytes are", () => {
    const random = new Prng([seedOr(7), 1, 2, 3]);
    for (let run = 0; run < 5_000; run++) {
      const [at = 0, byte = 0, length = 0] = random.bytes(3);
      const value = Buffer.from(DOSATTRIB[run % 3] ?? "", "hex");
      value[at % value.length] = byte;
      assert.ok(decodeSambaDosInfo(value.subarray(0, length % 64)).marks <= 7);
    }
  });
});
