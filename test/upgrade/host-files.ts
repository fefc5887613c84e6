/** What a release leaves on a host or an operator's machine, beside its store and its shares. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { EXIT } from "../../src/cli/exit-codes.js";
import { SERVICE_ID } from "../service-user.js";
import type { Command } from "./office.js";

/** The cluster version of the first release that has written all of them. */
export const HOST_FILES = 12;

/** The text of each file. `root` is the tree whose import has written `undo`. */
export interface HostFiles {
  readonly root: string;
  readonly files: Readonly<Record<string, string>>;
}

/** Each has its own file of storage clients. The first release with such a file knew only one. */
export const mountPointsOf = (version: number) => [
  "/srv/holdfast",
  ...(version > HOST_FILES ? ["/srv/archive"] : []),
];
export const STORAGE_CLIENTS = [
  { identity: "4305 192.0.2.1:0/1717", mountId: "" },
  { identity: "4411 192.0.2.1:0/2929", mountId: "boot 0:52" },
];
export const CLIENT_ADDRESSES = { n1: "198.51.100.1", n2: "198.51.100.2", n3: "198.51.100.3" };

/** Of anna, whose uid is 2001. The POSIX ACLs fill the undo file, and the link gets an inode record. */
const TREE = `
  mkdir team; echo text >'team/plän 1'; ln -s 'team/plän 1' link
  chown -hR 2001:100 .; chmod 755 .; chmod 2750 team; chmod 640 'team/plän 1'
  setfacl -m u:2002:r 'team/plän 1'; setfacl -m d:g:3000:rx team`;

/** Makes a tree as an NFS server would leave it, and has a release import it. It needs root. */
export function importTree(command: Command, root: string, undo: string): void {
  mkdirSync(root);
  execFileSync("sh", ["-ec", TREE], { cwd: root });
  const user = `${SERVICE_ID}:${SERVICE_ID}`;
  const args = ["import", "files", "--modes", root, "--node-user", user, "--undo", undo, "--apply"];
  // By this exit code the import says that it has dropped POSIX ACLs.
  assert.throws(() => command(args), { status: EXIT.degraded });
}
