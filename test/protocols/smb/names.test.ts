import assert from "node:assert/strict";
import { decodeName, encodeName } from "../../../src/protocols/smb/names.js";
import { SMB2_READ } from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_BAD_NETWORK_NAME,
  STATUS_FILE_IS_A_DIRECTORY,
  STATUS_NOT_A_DIRECTORY,
  STATUS_OBJECT_NAME_COLLISION,
  STATUS_OBJECT_NAME_INVALID,
  STATUS_OBJECT_PATH_SYNTAX_BAD,
} from "../../../src/protocols/smb/wire/status.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { seedOr } from "../../soak.js";
import { quiet } from "../../filenode/world.js";
import { fixed, SmbClient } from "./client.js";
import {
  closeRequest,
  list,
  MAY_DELETE,
  must,
  namesIn,
  notifyRequest,
  OPEN_DIRECTORY,
  renameRequest,
  send,
} from "./requests.js";
import { client, SmbWorld } from "./world.js";

const ALPHABET = Array.from(
  'a. "*:<>?\\|\x01\r\x1f\x7f\u0085\uf000\uf001\uf00d\uf020\uf022\uf026\uf028\uf029\uf02a😀',
);
// oxlint-disable-next-line no-control-regex
const NOT_IN_SMB = /[\0-\x1f"*/:<>?\\|]|[ .]$/;
const OPEN = { disposition: 1, access: MAY_DELETE };

/** Different names that POSIX storage may have. */
function oddNames(count: number, lengthMax: number): string[] {
  const random = new Prng([seedOr(count), 2, 3, 4]);
  const names = new Set<string>();
  while (names.size < count) {
    const name = Array.from(
      { length: 1 + random.below(lengthMax) },
      () => ALPHABET[random.below(ALPHABET.length)],
    ).join("");
    if (name !== "." && name !== "..") names.add(name);
  }
  return [...names];
}

/** A share in which a local program has made these files, each with its own path as content. */
async function shareWith(paths: readonly string[]) {
  const world = new SmbWorld();
  const server = await world.server();
  const { vfs } = world.nodes.get("n1") ?? assert.fail();
  for (const path of paths) {
    if (path.endsWith("/")) await vfs.makeDirectory(path.slice(0, -1));
    else {
      const file = await vfs.create(path);
      await file.write(0, Buffer.from(path));
      await file.close();
    }
  }
  const stored = async (directory = "") =>
    (await vfs.list(directory, "", 1_000)).names.filter((name) => !name.startsWith(".holdfast"));
  return { server, anna: await client(server), stored };
}

async function contentOf(anna: SmbClient, name: string): Promise<string> {
  const { file, status } = await anna.create(name, OPEN);
  assert.equal(status, 0, JSON.stringify(name));
  const { body } = await anna.must(SMB2_READ, fixed(49, { u32_4: 1_000, b_16: file }));
  await must(anna, closeRequest(file));
  return body.toString("utf8", 16);
}

describe("SMB: names", () => {
  it("every name has a legal wire form that decodes to it", () => {
    for (const name of oddNames(20_000, 6)) {
      assert.doesNotMatch(encodeName(name), NOT_IN_SMB);
      assert.equal(decodeName(encodeName(name)), name);
    }
  });

  it("the substitutes are those of macOS and Linux", () => {
    assert.equal(
      encodeName('\r"*:<>?\\|. .'),
      "\uf00d\uf020\uf021\uf022\uf023\uf024\uf025\uf026\uf027. \uf029",
    );
    assert.equal(encodeName("a "), "a\uf028");
    for (const dots of ["\uf029", ".\uf029"]) assert.equal(decodeName(dots), dots, "never . or ..");
  });

  it("every name on the storage is listed, found, opened, renamed and deleted by its listed name", async () => {
    const names = [
      ...new Set([...oddNames(60, 2), "a:b", "a\uf022b", "a\uf000\uf022b", "end.", "end\uf029"]),
    ];
    const { anna, stored } = await shareWith(names);
    const listed = await list(anna, "");
    const reached: string[] = [];
    for (const name of listed) {
      assert.doesNotMatch(name, NOT_IN_SMB);
      assert.deepEqual(await list(anna, "", name), [name]);
      reached.push(await contentOf(anna, name));
    }
    assert.deepEqual(reached.sort(), names.sort());
    for (const name of listed) {
      const { file } = await anna.create(name, { ...OPEN, options: 0x1000 });
      await must(anna, renameRequest(file, `x${name}`));
      await must(anna, closeRequest(file));
    }
    assert.deepEqual(await stored(), []);
  });

  it("a name that has the private-use characters itself keeps them, in a directory too", async () => {
    const { anna, stored } = await shareWith(["10\uf02230/", "10\uf02230/why\uf025", "Inc./", "Inc./a\\b"]);
    assert.deepEqual(await list(anna, ""), ["10\uf02230", "Inc\uf029"]);
    assert.equal(await contentOf(anna, "10\uf02230\\WHY\uf025"), "10\uf02230/why\uf025");
    for (const directory of ["Inc\uf029", "Inc."])
      assert.equal(await contentOf(anna, `${directory}\\a\uf026b`), "Inc./a\\b");
    assert.equal(
      (await anna.create("10\uf02230\\why\uf025", { disposition: 2 })).status,
      STATUS_OBJECT_NAME_COLLISION,
    );
    assert.equal((await anna.create("10\uf02230\\new\uf025")).status, 0);
    assert.deepEqual(await stored("10\uf02230"), ["new?", "why\uf025"]);
  });

  it("changes are notified under the listed name, and patterns match it", async () => {
    const { anna } = await shareWith(["a:b/"]);
    const { file: root } = await anna.create("", OPEN_DIRECTORY);
    const watching = send(anna, notifyRequest(root));
    await quiet();
    await anna.create("a\uf022b\\c\uf026d\uf028");
    assert.deepEqual(namesIn((await watching).body), ["a\uf022b\\c\uf026d\uf028"]);
    assert.deepEqual(await list(anna, "", "A\uf022*"), ["a\uf022b"]);
  });

  it("doubled separators, slashes and .. are taken, also in the target of a rename; nothing leads out of the share", async () => {
    const { anna, stored } = await shareWith(["a/", "a/b"]);
    for (const name of [
      "a\\\\b",
      "a/b",
      "a\\.\\b",
      ".\\a\\b",
      "a::$INDEX_ALLOCATION\\b",
      "a\\..\\a\\b",
      "a\\b::$DATA",
    ])
      assert.equal(await contentOf(anna, name), "a/b");
    const { file } = await anna.create("a\\b", OPEN);
    await must(anna, renameRequest(file, "a/c"));
    assert.deepEqual(await stored("a"), ["c"]);
    for (const name of ["..", "a\\..\\..\\x", "a/../../x"])
      assert.equal((await anna.create(name)).status, STATUS_OBJECT_PATH_SYNTAX_BAD);
    for (const name of ["x:Zone.Identifier", "why?", "a\0"])
      assert.equal((await anna.create(name)).status, STATUS_OBJECT_NAME_INVALID);
  });

  it("a backslash at the end, and the index stream, name a directory alone", async () => {
    const { anna, stored } = await shareWith(["a/", "a/b"]);
    const [DIRECTORY, NON_DIRECTORY] = [1, 0x40];
    for (const [name, options, expected] of [
      ["a\\", 0, 0],
      ["a\\", NON_DIRECTORY, STATUS_OBJECT_NAME_INVALID],
      ["a\\b\\", 0, STATUS_OBJECT_NAME_INVALID],
      ["a\\new\\", 0, STATUS_OBJECT_NAME_INVALID],
      ["a\\new\\", NON_DIRECTORY, STATUS_OBJECT_NAME_INVALID],
      ["a::$INDEX_ALLOCATION", 0, 0],
      ["a:$i30:$index_allocation", DIRECTORY, 0],
      ["a::$INDEX_ALLOCATION", NON_DIRECTORY, STATUS_FILE_IS_A_DIRECTORY],
      ["a:other:$INDEX_ALLOCATION", 0, STATUS_OBJECT_NAME_INVALID],
      ["a\\b::$INDEX_ALLOCATION", 0, STATUS_NOT_A_DIRECTORY],
      ["a\\made::$INDEX_ALLOCATION", 0, 0],
    ] as const)
      assert.equal((await anna.create(name, { options })).status, expected, `${name} ${options}`);
    assert.deepEqual(await stored("a"), ["b", "made"]);
    assert.deepEqual(await list(anna, "a\\made"), []);
  });

  it("shares are found in any case and Unicode form", async () => {
    const { server } = await shareWith([]);
    const names = ["Team Drive", "backup$", "B\u00fcro", "Stra\u00dfe"];
    const anna = new SmbClient({ ...server, shares: () => names.map((name) => ({ name })) });
    await anna.negotiate();
    await anna.logon();
    for (const name of ["team drive", "BACKUP$", "BU\u0308RO", "b\u00fcro", "STRA\u00dfE", "ipc$"])
      assert.equal((await anna.connectTree(name)).status, 0, name);
    assert.equal((await anna.connectTree("Buro")).status, STATUS_BAD_NETWORK_NAME);
  });
});
