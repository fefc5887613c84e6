/** A random tree with all that users can own, and what each user may do in it. */
import { Control, type Descriptor } from "../../src/acl/descriptor.js";
import { inherit, INHERITABLE, reinherit } from "../../src/acl/inheritance.js";
import { decodeNtacl, encodeNtacl } from "../../src/acl/ntacl.js";
import { localIdentity, localSid } from "../../src/auth/identity.js";
import type { Credentials } from "../../src/modes/rules.js";
import { closing } from "../../src/runtime/closing.js";
import { realRandom } from "../../src/runtime/index.js";
import type { Prng } from "../../src/testing/sim/prng.js";
import type { Vfs } from "../../src/vfs/api.js";
import { makeSymlink, mknod, readDescriptor } from "../../src/vfs/directory.js";
import { openShare } from "../../src/vfs/open-share.js";
import { withOwnerRecordAt } from "../../src/vfs/owner-records.js";
import type { Protection } from "../../src/vfs/shares/protection.js";
import { isSpecial } from "../../src/vfs/special-files.js";
import { access } from "../../src/wire/access.js";
import { v1 } from "../../src/wire/index.js";
import { parentOf, streamsDirectory } from "../../src/wire/paths.js";
import { TestClient, World } from "../filenode/world.js";

const USERS: Record<string, Credentials> = {
  anna: { uid: 2001, gid: 100, gids: [3000] },
  ben: { uid: 2002, gid: 100, gids: [] },
  carl: { uid: 2003, gid: 3000, gids: [] },
};
const TYPES = ["directory", "file", "symlink", "fifo", "socket"] as const;
const RIGHTS = [access.readData, access.writeData, access.delete];
const features = { streams: true };

/** The tree has the file `anna/notes`, and `anna/thesis` with an entry of each type. A random name ends in its type. */
export async function makeTree(
  root: string,
  protection: Protection,
  random: Prng,
  entries: number,
): Promise<void> {
  await closing(await openShare({ path: root, ...features }, realRandom), async (vfs) => {
    const write = async (path: string) =>
      closing(await vfs.create(path), (file) => file.write(0, random.bytes(8)));
    const directories: string[] = [];
    const make = async (path: string, type: (typeof TYPES)[number], isFixed = false) => {
      if (type === "file") await write(path);
      else if (type === "symlink") await makeSymlink(vfs, path, random.pick(["..", "missing", "../notes"]));
      else if (type !== "directory") await mknod(vfs, path, type);
      else if (directories.push(path) > 1) await vfs.makeDirectory(path);
      const { uid, gid } = random.pick(Object.values(USERS));
      const mode = random.below(type === "directory" ? 0o4000 : 0o1000) | (isFixed ? 0o511 : 0);
      await vfs.setAttributes(path, { labels: { uid, gid, mode } });
      if (type !== "directory" && !isFixed && random.chance(0.3)) {
        const second = path.replace(/\.\w+$/, "-linked$&");
        await withOwnerRecordAt(vfs, path, second, () => vfs.link(path, second));
      }
      if (type !== "directory" && type !== "file") return;
      if (path !== "" && (isFixed || random.chance(0.5))) await write(`${streamsDirectory(path)}/tags`);
      if (protection !== "acls") return;
      const own = randomAcl(random);
      const inherits = path !== "" && random.chance(0.7);
      const descriptor = encodeNtacl(
        inherits ? inherit(await aclOf(vfs, parentOf(path)), own, type === "directory") : own,
      );
      await vfs.setAttributes(path, { descriptor, marks: random.pick([0, 2, 4]) });
    };
    for (const path of ["", "anna", "anna/thesis"]) await make(path, "directory", true);
    await make("anna/notes", "file", true);
    for (const type of TYPES) await make(`anna/thesis/a.${type}`, type);
    for (let i = 0; i < entries; i++) {
      const type = random.pick(TYPES);
      await make(`${random.pick(directories)}/${i} ä*.${type}`.replace(/^\//, ""), type);
    }
  });
}

function randomAcl(random: Prng): Descriptor {
  const sids = Object.keys(USERS).map((name) => localSid("", name));
  const dacl = sids.map((sid) => ({
    sid,
    flags: INHERITABLE,
    allow: random.chance(0.8),
    mask: random.pick([...RIGHTS, access.all]),
  }));
  return { control: Control.AUTO_INHERITED | Control.PROTECTED, owner: random.pick(sids), group: null, dacl };
}

async function aclOf(vfs: Vfs, path: string): Promise<Descriptor> {
  return decodeNtacl((await readDescriptor(vfs, path)) ?? new Uint8Array(0));
}

/**
 * Gives random entries other permissions, as their users and operators would: a new ACL is passed on to all that inherits it. The
 * `spared` entries and their content only inherit, as do files with several names: no restore can know what a deleted name last had.
 */
export async function changeAtRandom(
  root: string,
  protection: Protection,
  random: Prng,
  spared: readonly string[],
): Promise<void> {
  await closing(await openShare({ path: root, ...features }, realRandom), async (vfs) => {
    const visit = async (path: string, mayChange: boolean): Promise<void> => {
      const stat = await vfs.stat(path, { posix: true });
      if (!stat?.posix || isSpecial(stat)) return;
      const changes = mayChange && (stat.directory || stat.linkCount === 1) && random.chance(0.5);
      if (protection === "acls") {
        const old = await aclOf(vfs, path);
        const kept = path === "" ? old : reinherit(await aclOf(vfs, parentOf(path)), old, stat.directory);
        await vfs.setAttributes(path, { descriptor: encodeNtacl(changes ? randomAcl(random) : kept) });
      } else if (changes) {
        const { uid, gid } = random.chance(0.2) ? random.pick(Object.values(USERS)) : stat.posix;
        // Most directories that let more users in are not filled at all.
        const mode = random.below(0o1000) | (stat.directory ? stat.posix.mode & 0o111 : 0);
        await vfs.setAttributes(path, { labels: { uid, gid, mode } });
      }
      if (!stat.directory) return;
      for (const name of (await vfs.list(path, "", 10_000, { posix: true })).names) {
        const inside = `${path}/${name}`.replace(/^\//, "");
        await visit(inside, mayChange && !spared.includes(inside));
      }
    };
    await visit("", true);
  });
}

/** Of a line of `survey`: who may do what, as `anna read`. */
export function grantsIn(line = ""): string[] {
  const responses = line.split(" ").slice(4);
  return Object.keys(USERS)
    .flatMap((user) => ["read", "write", "delete"].map((right) => `${user} ${right}`))
    .filter((_, i) => responses[i] === "granted");
}

/**
 * By path, streams included: permissions, content, and a file node's response to each user who opens it to read, write or delete.
 * A special file is opened by the client's kernel, which goes by the owner and mode.
 */
export async function survey(root: string, protection: Protection): Promise<Record<string, string>> {
  return closing(await openShare({ path: root, ...features }, realRandom), async (vfs) => {
    const world = new World();
    world.init();
    const node = await world.start("n1", { vfs, features });
    Object.assign(node.node.core.options, {
      aclMode: () => (protection === "acls" ? "on" : "modes"),
      identify: (name: string) => ({ ...localIdentity("", name), posix: USERS[name] }),
    });
    const clients = await Promise.all(
      Object.keys(USERS).map((name, i) => TestClient.make(i + 1, name).open(node)),
    );
    const found: Record<string, string> = {};
    const visit = async (path: string, isStream = false): Promise<void> => {
      const stat = await vfs.stat(path, { posix: true });
      const facts: unknown[] = [
        stat?.posix?.uid,
        stat?.posix?.gid,
        stat?.posix?.mode.toString(8),
        stat?.marks,
      ];
      const below = async (directory: string, areStreams: boolean) => {
        for (const name of (await vfs.list(directory, "", 10_000, { posix: true })).names)
          await visit(`${directory}/${name}`.replace(/^\//, ""), areStreams);
      };
      if (!isSpecial(stat)) {
        for (const client of clients)
          for (const right of RIGHTS) facts.push(await tryOpen(client, path, right));
        facts.push(hex(await vfs.descriptor?.(path)));
        if (stat?.directory) await below(path, false);
        else
          facts.push(hex(await closing(await vfs.open(path, { write: false }), (file) => file.read(0, 99))));
        if (path !== "" && !isStream) await below(streamsDirectory(path), true);
      }
      found[path] = facts.join(" ");
    };
    await visit("");
    world.kill(node);
    return found;
  });
}

const hex = (bytes?: Uint8Array | null) => Buffer.from(bytes ?? []).toString("hex");

async function tryOpen(client: TestClient, path: string, desiredAccess: number): Promise<string> {
  const shareMode = { read: true, write: true, delete: true };
  const { open, error } = await client.ask({
    open: { share: "demo", path, desiredAccess, disposition: v1.Disposition.OPEN, shareMode },
  });
  if (error) return v1.ErrorCode[error.code ?? 0] ?? "";
  await client.must({ close: { handle: open?.handle ?? null } });
  return "granted";
}
