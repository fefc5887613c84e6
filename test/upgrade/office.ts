import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { parse, stringify } from "yaml";
import type { Session } from "../../src/client/index.js";
import { FileType } from "../../src/protocols/nfs/wire/opcodes.js";
import { freePorts, type TestCluster } from "../integration/cluster.js";
import { NfsTalker, overTcp } from "../protocols/nfs/client.js";
import * as ops from "../protocols/nfs/operations.js";
import { importTree } from "./host-files.js";
import { type Plain, plain } from "./recorded.js";
import type { ClientLibrary } from "./work.js";

const PASSWORD = "pass wörd";
/** The first cluster versions with users in the cluster, with ACLs, groups and streams, with NFS, with modes, and with marks. */
const CLUSTER_USERS = 4;
const ACLS = 5;
const NFS = 10;
const MODES = 11;
export const PORTABLE_TREES = 12;
/** The first one whose nodes note that they have checked the links of an import. */
export const CHECKED_LINKS = 13;
/** Leaves no room for the prefix of an owner record, which is then named by a hash. */
const LONG_NAME = "n".repeat(250);
const STREAM = "demo:/plan.txt/.holdfast-streams/Zone.Identifier";
const PROPERTY = '<z:colour xmlns:z="urn:example">grün</z:colour>';
/** On the share with modes. Anna's uid and the gid of sales are in the users file, and dora's uid is in the cluster. */
const HOME_FILES = {
  "anna.txt": { mode: 0o600, owner: "2001", group: "0" },
  "dora.txt": { mode: 0o600, owner: "2004", group: "0" },
  "sales.txt": { mode: 0o640, owner: "0", group: "3000" },
};

/** The directories of the shares, below the cluster's. */
export const shareDirectories = (version: number) => [
  "share",
  ...(version < MODES ? [] : ["home"]),
  ...(version < CHECKED_LINKS ? [] : ["imported"]),
];

/** Runs a command of some program with this input, and returns what it printed. */
export type Command = (args: readonly string[], input?: string) => string;

/**
 * Users, and files with all that a share keeps beside their content, as far as a release of cluster version `version` had
 * it. That release makes them, and `seen` has to be the same with every later program.
 */
export class Office {
  private constructor(
    private readonly cluster: TestCluster,
    private readonly version: number,
    private readonly smbPort: number,
    private readonly davPort: number,
    private readonly nfsPort: number,
  ) {}

  /** Configures the nodes, before they start. n1 serves SMB, WebDAV and NFS. */
  static async of(cluster: TestCluster, version: number): Promise<Office> {
    const [smbPort = 0, davPort = 0, nfsPort = 0] = await freePorts(3);
    for (const { name, config } of cluster.nodes) {
      const settings = parse(readFileSync(config, "utf8")) as { shares: object[] };
      const more = version < ACLS ? {} : { acls: true, streams: true };
      const exported = version < NFS ? {} : { nfs: [{ from: "127.0.0.1", as: "user:anna" }] };
      const shares: object[] = settings.shares.map((share) => ({ ...share, ...more, ...exported }));
      if (version >= MODES) {
        const path = join(cluster.folder, "home");
        mkdirSync(path, { recursive: true, mode: 0o700 });
        const nfs = [{ from: "127.0.0.1", squash: "none", secure: false }];
        shares.push({ name: "home", path, adopt: "always", modes: true, nfs });
      }
      if (version >= CHECKED_LINKS) {
        const path = join(cluster.folder, "imported");
        shares.push({ name: "imported", path, adopt: "always", modes: true, followSymlinks: true });
      }
      const listeners = {
        smb: { listen: `127.0.0.1:${smbPort}` },
        dav: { listen: `127.0.0.1:${davPort}` },
        ...(version < NFS ? {} : { nfs: { listen: `127.0.0.1:${nfsPort}` } }),
      };
      const users = join(cluster.folder, "users");
      writeFileSync(config, stringify({ ...settings, shares, users, ...(name === "n1" ? listeners : {}) }));
    }
    return new Office(cluster, version, smbPort, davPort, nfsPort);
  }

  /** Writes the users file. Returns anna's token. */
  makeUsers(command: Command): string {
    const users = (...args: string[]) =>
      command(["users", ...args, "--users", join(this.cluster.folder, "users")], `${PASSWORD}\n`);
    for (const name of ["anna", "ben", "carl"]) users("passwd", name);
    users("passwd", "carl", "--disable");
    if (this.version >= ACLS) {
      users("group", "anna", "sales");
      users("sid", "ben", "S-1-5-21-1-2-3-1104");
    }
    if (this.version >= MODES) {
      users("ids", "anna", "2001:100");
      users("gid", "sales", "3000");
    }
    return users("token", "anna", "phone").trim();
  }

  /** Before the nodes start. */
  importShare(command: Command): void {
    const { folder } = this.cluster;
    if (this.version >= CHECKED_LINKS) importTree(command, join(folder, "imported"), join(folder, "undo"));
  }

  async makeFiles(command: Command, library: ClientLibrary): Promise<void> {
    if (this.version >= CLUSTER_USERS) command(["users", "passwd", "dora"], `${PASSWORD}\n`);
    await this.withSession(library, async (session) => {
      await session.mkdir("demo:/sales");
      for (const name of ["plan.txt", "final.txt", "sales/pay.txt"])
        await session.writeFile(`demo:/${name}`, `this is ${name}`);
      await session.setAttributes("demo:/final.txt", { readOnly: true });
      if (this.version < ACLS) return;
      const stream = await session.open(STREAM, { disposition: "create" });
      await stream.write(0, Buffer.from("ZoneId=3"));
      await stream.close();
    });
    const times = "2001:02:03-04:05:06 -1 2002:03:04-05:06:07 -1";
    await this.smb("anna", `setmode plan.txt +hs; setmode sales +h; utimes plan.txt ${times}`);
    const update = `<propertyupdate xmlns="DAV:"><set><prop>${PROPERTY}</prop></set></propertyupdate>`;
    for (const path of ["plan.txt", "sales/"])
      assert.equal((await this.dav("anna", PASSWORD, "PROPPATCH", `demo/${path}`, update)).status, 207);
    if (this.version < ACLS) return;
    const allowed = ["group:sales=modify", "anonymous=full"].flatMap((entry) => ["--allow", entry]);
    command(["files", "acl", "demo:/sales", "--inherit", "off", ...allowed]);
    command(["files", "acl", "demo:/plan.txt", "--deny", "ben=read"]);
    if (this.version < NFS) return;
    await this.withMount("maker", "demo", async (mount) => {
      await mount.on(await mount.put("tool", "text"), ops.setattr({ mode: 0o4750, owner: "7", group: "8" }));
      await mount.on(await mount.mkdir("team"), ops.setattr({ mode: 0o2575, group: "9" }));
      await mount.on(mount.root, ops.symlink("link", "tool"));
    });
    if (this.version < MODES) return;
    command(["users", "ids", "dora", "2004:100"]);
    await this.withMount("home-maker", "home", async (mount) => {
      await mount.as(0).on(mount.root, ops.setattr({ mode: 0o1777, owner: "0", group: "0" }));
      for (const [name, labels] of Object.entries(HOME_FILES))
        await mount.on(await mount.put(name, "text"), ops.setattr(labels));
      await mount.as(2001, 100).on(mount.root, ops.symlink("link", "anna.txt"));
      await mount.on(mount.root, ops.mknod("fifo", FileType.NF4FIFO));
      await mount.on(mount.root, ops.mknod("socket", FileType.NF4SOCK));
      if (this.version >= PORTABLE_TREES) await mount.on(mount.root, ops.symlink(LONG_NAME, "anna.txt"));
    });
  }

  /** What clients of each protocol see. */
  async seen(library: ClientLibrary, token: string): Promise<Plain> {
    const seen: Record<string, unknown> = {};
    await this.withSession(library, async (session) => {
      for (const name of ["plan.txt", "final.txt", "sales", "sales/pay.txt"]) {
        const { attributes, modifiedMs, createdMs } = await session.stat(`demo:/${name}`);
        const descriptor = this.version < ACLS ? null : await session.securityDescriptor(`demo:/${name}`);
        // The creation time of the others is the storage's own.
        seen[name] = { attributes, descriptor, ...(name === "plan.txt" ? { createdMs, modifiedMs } : {}) };
      }
      if (this.version < ACLS) return;
      const stream = await session.open(STREAM, { disposition: "open" });
      seen["stream"] = Buffer.from(await stream.read(0, 100)).toString();
    });
    const find = '<propfind xmlns="DAV:"><prop><colour xmlns="urn:example"/></prop></propfind>';
    for (const path of ["plan.txt", "sales/"]) {
      const { text } = await this.dav("anna", PASSWORD, "PROPFIND", `demo/${path}`, find);
      seen[`property of ${path}`] = /colour[^>]*>([^<]+)</.exec(text)?.[1];
    }
    for (const path of ["plan.txt", "sales/pay.txt"])
      for (const user of ["anna", "ben", "carl", "dora"])
        seen[`${user} gets ${path}`] = (await this.dav(user, PASSWORD, "GET", `demo/${path}`)).status;
    seen["with the token"] = (await this.dav("anna", token, "GET", "demo/sales/pay.txt")).text;
    for (const user of this.version < CLUSTER_USERS ? ["anna"] : ["anna", "dora"])
      seen[`${user} over SMB`] = await this.smb(user, "get final.txt -");
    if (this.version >= NFS)
      await this.withMount("reader", "demo", async (mount) => {
        for (const name of ["tool", "team"]) {
          const [, , shown] = await mount.must(ops.putfh(mount.root), ops.lookup(name), ops.getattr);
          seen[`${name} over NFS`] = [shown.mode, shown.owner, shown.owner_group];
        }
        [, , seen["link"]] = await mount.must(ops.putfh(mount.root), ops.lookup("link"), ops.readlink);
      });
    if (this.version >= MODES) {
      for (const name of Object.keys(HOME_FILES))
        for (const user of ["anna", "dora"])
          seen[`${user} gets home/${name}`] = (await this.dav(user, PASSWORD, "GET", `home/${name}`)).status;
      await this.withMount("home-reader", "home", async (mount) => {
        for (const name of ["", ...Object.keys(HOME_FILES), "link", "fifo", "socket"]) {
          const shown = await mount.on(name === "" ? mount.root : await mount.lookUp(name), ops.getattr);
          seen[`home/${name} over NFS`] = [shown.type, shown.mode, shown.owner, shown.owner_group];
        }
        if (this.version < PORTABLE_TREES) return;
        const { owner, owner_group } = await mount.on(await mount.lookUp(LONG_NAME), ops.getattr);
        seen["a link with a long name"] = [owner, owner_group];
      });
    }
    if (this.version >= CHECKED_LINKS)
      for (const user of ["anna", "ben"])
        seen[`${user} gets imported/link`] = (await this.dav(user, PASSWORD, "GET", "imported/link")).status;
    return plain(seen) as Plain;
  }

  private async withMount(
    host: string,
    share: string,
    use: (mount: NfsTalker) => Promise<void>,
  ): Promise<void> {
    const mount = new NfsTalker(() => overTcp(this.nfsPort), host);
    try {
      await use(await mount.mount(share));
    } finally {
      await mount.disconnect();
    }
  }

  private async withSession(library: ClientLibrary, use: (session: Session) => Promise<void>): Promise<void> {
    const session = await library.connect({ nodes: this.cluster.endpoints.split(","), deadlineMs: 60_000 });
    try {
      await use(session);
    } finally {
      await session.close();
    }
  }

  private async dav(user: string, password: string, method: string, path: string, body?: string) {
    const authorization = `Basic ${Buffer.from(`${user}:${password}`).toString("base64")}`;
    const headers = { authorization, depth: "0", "content-type": "application/xml" };
    const url = `http://127.0.0.1:${this.davPort}/${path}`;
    const response = await fetch(url, { method, headers, body: body ?? null });
    return { status: response.status, text: await response.text() };
  }

  private async smb(user: string, commands: string): Promise<string> {
    const login = ["-s", "/dev/null", "-t", "60", "-p", String(this.smbPort), "-U", `${user}%${PASSWORD}`];
    const args = [...login, "-E", "//127.0.0.1/demo", "-c", commands];
    return (await promisify(execFile)("smbclient", args, { env: { ...process.env, TZ: "UTC" } })).stdout;
  }
}
