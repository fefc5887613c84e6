/** A random tree with all that users can own, and what each user may do in it. */
import { encodeNtacl } from "../../src/acl/ntacl.js";
import { localIdentity, localSid } from "../../src/auth/identity.js";
import type { Credentials } from "../../src/modes/rules.js";
import { closing } from "../../src/runtime/closing.js";
import { realRandom } from "../../src/runtime/index.js";
import type { Prng } from "../../src/testing/sim/prng.js";
import { makeSymlink, mknod } from "../../src/vfs/directory.js";
import { openShare } from "../../src/vfs/open-share.js";
import { withOwnerRecordAt } from "../../src/vfs/owner-records.js";
import type { Protection } from "../../src/vfs/shares/protection.js";
import { isSpecial } from "../../src/vfs/special-files.js";
import { access } from "../../src/wire/access.js";
import { v1 } from "../../src/wire/index.js";
import { streamsDirectory } from "../../src/wire/paths.js";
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
      const sids = Object.keys(USERS).map((name) => localSid("", name));
      const dacl = sids.map((sid) => ({
        sid,
        flags: 0,
        allow: random.chance(0.8),
        mask: random.pick([...RIGHTS, access.all]),
      }));
      const descriptor = encodeNtacl({ control: 0, owner: random.pick(sids), group: null, dacl });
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
