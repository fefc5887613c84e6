// A real node with ACLs, through every protocol and through Samba's programs.
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ntHash } from "../../src/auth/users/passwords.js";
import { hashPassword } from "../../src/auth/users/passwords.js";
import { withAccount, withGroup } from "../../src/auth/users/users-file.js";
import { connect, ErrorCode, HoldfastError, type Session } from "../../src/client/index.js";
import { sambaConfig } from "../protocols/smb/samba.js";
import { giveToService } from "../service-user.js";
import { type AclNode, outputOf, PASSWORD, runProgram, startAclNode } from "./acl-node.js";
import { commandsOf } from "./manual.js";

const OPERATIONS = ["list", "read", "overwrite", "create", "mkdir", "rename", "delete"] as const;
type Operation = (typeof OPERATIONS)[number];

/** What each of Explorer's basic permissions allows, through any protocol. */
const ALLOWED: Readonly<Record<string, readonly Operation[]>> = {
  none: [],
  read: ["list", "read"],
  modify: OPERATIONS,
};

/** Does one thing in a directory; false if access is denied. The file for an operation has the operation's name. */
type Protocol = (directory: string, operation: Operation) => Promise<boolean>;

describe("a share with ACLs", function () {
  this.timeout(240_000);
  let node: AclNode;
  let config: string;
  let session: Session;

  before(async () => {
    node = await startAclNode(async ({ folder }) => {
      const password = await hashPassword(PASSWORD, Buffer.alloc(16));
      const accounts = ["anna", "ben", "admin"].map((name) => ({ name, ntHash: ntHash(PASSWORD), password }));
      const text = withGroup(accounts.reduce(withAccount, ""), "anna", { name: "sales" });
      writeFileSync(join(folder, "users"), withGroup(text, "admin", { name: "administrators" }), {
        mode: 0o600,
      });
      const shares = ["office", "matrix", "torture", "hideunread"].map((name) => {
        mkdirSync(join(folder, name));
        return { name, path: join(folder, name), acls: true, accessBasedEnumeration: name === "hideunread" };
      });
      config = sambaConfig(folder);
      giveToService(folder);
      return { users: join(folder, "users"), shares };
    });
    session = await connect({ nodes: [node.cluster.endpoints], deadlineMs: 60_000 });
  });
  after(async () => {
    await session?.close();
    await node?.cluster.destroy();
  });

  const login = (user: string) => ["-s", config, "-U", `${user}%${PASSWORD}`];
  const smbclient = (user: string, share: string, commands: string) =>
    runProgram([
      "smbclient",
      `//127.0.0.1/${share}`,
      "-p",
      `${node.ports.smb}`,
      ...login(user),
      "-c",
      commands,
    ]);
  const acl = (...args: string[]) => outputOf(node.cluster.cli("files", "acl", ...args));

  async function http(port: number, method: string, path: string, headers = {}): Promise<boolean> {
    const authorization = `Basic ${btoa(`anna:${PASSWORD}`)}`;
    const body = method === "PUT" ? "new" : method === "PROPPATCH" ? PROPERTY : null;
    const response = await fetch(`http://127.0.0.1:${port}${path}`, {
      method,
      body,
      headers: { authorization, "x-holdfast-console": "1", ...headers },
    });
    const text = await response.text();
    assert.ok(
      response.ok || response.status === 403 || text.includes("ACCESS_DENIED"),
      `${response.status} ${text}`,
    );
    return response.ok;
  }

  const protocols: Readonly<Record<string, Protocol>> = {
    async smb(directory, operation) {
      const file = `${directory}/${operation}`;
      const commands = {
        list: `ls ${directory}/*`,
        read: `get ${file} -`,
        overwrite: `put ${config} ${file}`,
        create: `put ${config} ${file}`,
        mkdir: `mkdir ${file}`,
        rename: `rename ${file} ${file}d`,
        delete: `rm ${file}`,
      };
      const { stdout, stderr } = await smbclient("anna", "matrix", commands[operation]);
      const status = /NT_STATUS_\w+/.exec(stdout + stderr)?.[0];
      assert.ok(status === undefined || status === "NT_STATUS_ACCESS_DENIED", status);
      return status === undefined;
    },
    webdav(directory, operation) {
      const file = `/matrix/${directory}/${operation}`;
      if (operation === "list")
        return http(node.ports.dav, "PROPFIND", `/matrix/${directory}/`, { depth: "1" });
      const methods = {
        read: "GET",
        overwrite: "PUT",
        create: "PUT",
        mkdir: "MKCOL",
        rename: "MOVE",
        delete: "DELETE",
      };
      return http(
        node.ports.dav,
        methods[operation],
        file,
        operation === "rename" ? { destination: `${file}d` } : {},
      );
    },
    console(directory, operation) {
      const file = `path=matrix:/${directory}/${operation}`;
      const routes = {
        list: `GET /folder?path=matrix:/${directory}`,
        read: `GET /file?${file}`,
        overwrite: `PUT /file?${file}&replace=1`,
        create: `PUT /file?${file}`,
        mkdir: `POST /folder?${file}`,
        rename: `POST /rename?${file}&to=matrix:/${directory}/renamed`,
        delete: `DELETE /file?${file}`,
      };
      const [method = "", path = ""] = routes[operation].split(" ");
      return http(node.ports.console, method, path);
    },
    async grpc(directory, operation) {
      const file = `matrix:/${directory}/${operation}`;
      const drain = async (items: AsyncIterable<unknown>) => {
        for await (const _ of items);
      };
      const calls = {
        list: () => drain(session.list(`matrix:/${directory}`)),
        read: () => drain(session.readFile(file)),
        overwrite: () => session.writeFile(file, Buffer.from("new")),
        create: () => session.writeFile(file, Buffer.from("new")),
        mkdir: () => session.mkdir(file),
        rename: () => session.rename(file, `${file}d`),
        delete: () => session.remove(file),
      };
      try {
        await calls[operation]();
        return true;
      } catch (error) {
        assert.equal(HoldfastError.from(error).code, ErrorCode.ACCESS_DENIED, String(error));
        return false;
      }
    },
  };

  for (const [rights, allowed] of Object.entries(ALLOWED))
    it(`allows the same through every protocol with the permission "${rights}"`, async () => {
      await session.mkdir(`matrix:/${rights}`);
      for (const name of Object.keys(protocols)) {
        await session.mkdir(`matrix:/${rights}/${name}`);
        for (const file of ["read", "overwrite", "rename", "delete"])
          await session.writeFile(`matrix:/${rights}/${name}/${file}`, Buffer.from("old"));
      }
      // Without TLS every gRPC client is "anonymous".
      const grants =
        rights === "none" ? [] : ["--allow", `group:sales=${rights}`, "--allow", `anonymous=${rights}`];
      await acl(`matrix:/${rights}`, "--inherit", "off", "--allow", "ben=full", ...grants);
      const came: Record<string, Operation[]> = {};
      for (const [name, protocol] of Object.entries(protocols)) {
        const done: Operation[] = (came[name] = []);
        for (const operation of OPERATIONS)
          if (await protocol(`${rights}/${name}`, operation)) done.push(operation);
      }
      assert.deepEqual(came, { smb: allowed, webdav: allowed, console: allowed, grpc: allowed });
      assert.equal(
        await http(node.ports.dav, "PROPPATCH", `/matrix/${rights}/webdav/read`),
        rights === "modify",
      );
    });

  it("is set up by the commands of the manual", async () => {
    for (const [, ...args] of commandsOf("operating/permissions.md", /^holdfast files /))
      await outputOf(node.cluster.cli(...args));
    assert.match(
      await outputOf(smbclient("anna", "office", `put ${config} sales/offer; ls sales/*`)),
      /offer/,
    );
    assert.match((await smbclient("ben", "office", "ls sales/*")).stdout, /ACCESS_DENIED/);
    assert.match((await smbclient("ben", "office", "mkdir mine")).stdout, /ACCESS_DENIED/);
    assert.match(await outputOf(smbclient("admin", "office", "ls sales/*")), /offer/);
    for (const args of [
      ["--allow", "nobody=read"],
      ["--allow", "anna=all"],
      ["--deny", "anna"],
    ])
      assert.equal((await node.cluster.cli("files", "acl", "office:/", ...args)).code, 2);
  });

  it("shows and takes names in rpcclient", async () => {
    const rpc = (command: string) =>
      outputOf(
        runProgram(["rpcclient", "127.0.0.1", "-p", `${node.ports.smb}`, ...login("anna"), "-c", command]),
      );
    const [, sid = ""] = /^ben (S-1-5-21-\S+) \(User: 1\)/.exec(await rpc("lookupnames ben")) ?? [];
    // Enough for the request to take several fragments.
    const names = await rpc(
      `lookupsids ${Array(200).fill(sid).join(" ")} S-1-1-0 S-1-5-21-9-9-9-9; getusername; lsaquery`,
    );
    assert.equal(names.match(/OFFICE\\ben \(1\)/g)?.length, 200, names);
    assert.match(
      names,
      /Everyone \(5\).*\*unknown\*.*Account Name: anna, Authority Name: OFFICE.*WORKGROUP/s,
    );
  });

  it("passes smbtorture's suites for ACLs", async () => {
    const suites =
      "acls delete-on-close-perms sdread create.aclfile create.acldir create.nulldacl compound.related4 compound.related7";
    const { stdout } = await runProgram([
      ...["smbtorture", "//127.0.0.1/torture", "-p", `${node.ports.smb}`, ...login("anna"), "--fullname"],
      ...[
        `--basedir=${node.cluster.folder}`,
        "--option=torture:progress=no",
        ...suites.split(" ").map((each) => `smb2.${each}`),
      ],
    ]);
    assert.deepEqual(stdout.match(/^(failure|error|skip): .*\n.*/gm) ?? [], []);
    const passed = (prefix: string) =>
      stdout.split("\n").filter((line) => line.startsWith(`success: smb2.${prefix}`)).length;
    assert.deepEqual([passed("acls."), passed("delete-on-close-perms."), passed("")], [14, 9, 29]);
  });
});

const PROPERTY = '<propertyupdate xmlns="DAV:"><set><prop><a xmlns="x:">1</a></prop></set></propertyupdate>';
