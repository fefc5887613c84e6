/** Three nodes in a real Samba domain, set up by the commands of docs/operating/domain.md. The tests build on each other, in this order. */
import assert from "node:assert/strict";
import { appendFileSync, chmodSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { SMB2_LOCK, SMB2_WRITE } from "../../src/protocols/smb/wire/header.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_FILE_LOCK_CONFLICT,
  STATUS_INVALID_PARAMETER,
} from "../../src/protocols/smb/wire/status.js";
import { context, fixed } from "../../src/testing/smb/talker.js";
import { DOMAIN_PASSWORD, DOMAIN_PROGRAMS, LabDomain, REALM, SERVER_NAME } from "../lab/domain.js";
import type { Host } from "../lab/host.js";
import { type Lab, PASSWORD } from "../lab/lab.js";
import { useLab } from "../lab/mocha.js";
import { CHECKOUT } from "../lab/network.js";
import type { LabNode } from "../lab/node.js";
import { WITHIN_MS } from "../lab/processes.js";
import { TcpSmbClient } from "../lab/smb.js";
import { SOAK } from "../soak.js";
import { until } from "../until.js";
import { logInWithKerberosSecond } from "./spnego-client.js";

const MANUAL = readFileSync(join(CHECKOUT, "docs", "operating", "domain.md"), "utf8");
const KEYTAB = "/etc/holdfast/files.keytab";
const DAV = `http://${SERVER_NAME}:8080`;
/** The lab shares its machine with other tests. The watchdog still reports a kill at once. */
const TIMING = {
  leaseMs: 10_000,
  leaseMarginMs: 1_000,
  leaseHeartbeatMs: 1_000,
  tickMs: 100,
  proposalTimeoutMs: 20_000,
};

interface SmbUser {
  readonly options: readonly string[];
  readonly cache: string;
}

describe("a cluster in an Active Directory domain", function () {
  this.timeout(3 * WITHIN_MS);
  let domain: LabDomain;
  let staff = "";
  /** Credential caches. */
  let anna = "";
  let ben = "";

  /** Runs the manual's block that begins with this comment. The lab's WebDAV has no TLS. */
  function follow(at: Lab, host: Host, comment: string, input = ""): Promise<string> {
    const block = MANUAL.split(`\`\`\`sh\n# ${comment}\n`)[1]?.split("```")[0] ?? assert.fail(comment);
    const env = {
      PATH: `${join(at.directory, "bin")}:${process.env["PATH"]}`,
      PASSWD: DOMAIN_PASSWORD,
      KRB5CCNAME: join(at.directory, "tmp", "tickets"),
    };
    return host.must(["bash", "-ec", block.replace(`https://${SERVER_NAME}`, DAV)], { env, input });
  }

  const lab = useLab(
    {
      storage: "local",
      shares: [{ name: "plans" }, { name: "open" }, { name: "private" }, { name: "home" }],
      async prepare(at) {
        mkdirSync(join(at.directory, "bin"));
        writeFileSync(
          join(at.directory, "bin", "holdfast"),
          `#!/bin/sh\nexec ${at.holdfast.join(" ")} "$@"\n`,
          { mode: 0o755 },
        );
        domain = await LabDomain.start(at);
        await follow(at, domain.controller, "On a domain controller");
        for (const { host } of at.nodes) await follow(at, host, "On each host");
        const { host } = at.nodes[0];
        await follow(at, host, "On each host with winbind");
        await domain.startWinbind(host);
        await domain.addNssLibrary(host);
        await follow(at, host, "On each host with libnss-winbind");
        chmodSync(host.path(join(at.mountPoint, "home")), 0o777);
        staff = (await follow(at, host, "With winbind running")).trim();
        [anna, ben] = [await domain.kinit("anna"), await domain.kinit("ben")];
      },
      config: ({ name }, at) => ({
        options: TIMING,
        hostIds: true,
        domain: {
          name: "OFFICE",
          keytab: KEYTAB,
          winbind: name === "n1",
          administrators: [staff, "anonymous"],
        },
        shares: [
          { name: "plans", path: join(at.mountPoint, "plans"), users: [staff] },
          { name: "open", path: join(at.mountPoint, "open") },
          { name: "private", path: join(at.mountPoint, "private"), acls: true },
          { name: "home", path: join(at.mountPoint, "home"), modes: true, newFileMode: "0600" },
        ],
      }),
    },
    {
      ...DOMAIN_PROGRAMS,
      smbclient: "smbclient",
      smbtorture: "samba-testsuite",
      curl: "curl",
      faketime: "faketime",
    },
  );

  /** "ok", or the NT status with which smbclient has failed to write and list a file. */
  async function smbclient(node: LabNode, share: string, user: SmbUser, ...more: string[]): Promise<string> {
    const options = [...user.options, ...more];
    const command = [
      "smbclient",
      `//${SERVER_NAME}/${share}`,
      "-I",
      node.address,
      ...options,
      "-c",
      "put /etc/hosts h; ls h",
    ];
    const { code, stdout, stderr } = await lab().client.run(command, { env: { KRB5CCNAME: user.cache } });
    // The exit code is that of the last command.
    const isStored = code === 0 && !/opening remote file/.test(stdout + stderr);
    return isStored ? "ok" : (/NT_STATUS_(\w+)/.exec(stdout + stderr)?.[1] ?? stdout + stderr);
  }
  const ticket = (cache: string) => ({ options: ["--use-kerberos=required", "-N"], cache });
  const ntlm = (user: string, password: string) => ({
    options: ["--use-kerberos=off", "-U", `${user}%${password}`],
    cache: "MEMORY:",
  });
  const LOCAL_USER = ntlm(".\\anna", PASSWORD);

  /** The last response's status and all that curl has printed. `before`: a program that runs curl. */
  async function curl(
    node: LabNode,
    cache: string,
    path: string,
    options: string[] = [],
    before: string[] = [],
  ) {
    const negotiate = [
      "--negotiate",
      "-u",
      ":",
      "--noproxy",
      "*",
      "--resolve",
      `${SERVER_NAME}:8080:${node.address}`,
    ];
    const command = [...before, "curl", "-si", "-w", "%{http_code}", ...negotiate, ...options, DAV + path];
    const { stdout } = await lab().client.run(command, { env: { KRB5CCNAME: cache } });
    return { status: Number(stdout.slice(-3)), text: stdout };
  }

  async function connect(node: LabNode, cache: string, previous?: TcpSmbClient): Promise<TcpSmbClient> {
    const exchange = await domain.initiate(cache);
    const client = await TcpSmbClient.connect(node.address, previous?.guid, WITHIN_MS);
    await client.negotiate();
    assert.equal(await client.logonWithTicket(exchange, previous?.sessionId), 0);
    assert.equal((await client.connectTree("plans")).status, 0);
    return client;
  }
  const write = async (client: TcpSmbClient, file: Buffer) =>
    (
      await client.one(
        SMB2_WRITE,
        Buffer.concat([fixed(49, { u16_2: 112, u32_4: 1, b_16: file }), Buffer.of(1)]),
      )
    ).status;

  const showUser = (name: string) =>
    lab().client.run([...lab().holdfast, "--endpoints", lab().nodes[0].grpc, "users", "show", name]);

  const logged = (node: LabNode, line: RegExp) =>
    until(`${node.name} logs ${line}`, WITHIN_MS / 4, () => line.test(node.log(1_000)));

  /** What `holdfast check host` says of the domain, as the node's user. */
  async function checkHost(node: LabNode, ...before: string[]): Promise<string> {
    const config = join(lab().directory, "check.yaml");
    // A data directory and ports of its own, since the node runs.
    const members = [{ name: "c", raftId: 1, grpc: "127.0.0.1:7001", http: "127.0.0.1:7002" }];
    const settings = { name: "OFFICE", keytab: KEYTAB, winbind: node.name === "n1" };
    const data = join(lab().directory, "tmp", "check");
    writeFileSync(
      config,
      JSON.stringify({
        name: "c",
        cluster: { id: "c", members },
        data,
        domain: settings,
        hostIds: true,
        smb: { listen: "127.0.0.1:7003" },
      }),
    );
    const command = [
      "runuser",
      "-u",
      "holdfast",
      "--",
      ...before,
      ...lab().holdfast,
      "check",
      "host",
      "--config",
      config,
      "-o",
      "json",
    ];
    const { stdout, stderr } = await node.host.run(command);
    assert.notEqual(stdout, "", stderr);
    const { items } = JSON.parse(stdout) as { items: { check: string; result: string; text: string }[] };
    return items.map(({ check, result, text }) => `${check} ${result}: ${text}`).join("\n");
  }

  it("serves the manual's client, and passes check host", async () => {
    assert.match(staff, /^group:S-1-5-21(-\d+){4}$/);
    assert.match(
      await follow(lab(), lab().client, "On a client", `${DOMAIN_PASSWORD}\n`),
      /blocks available[^]*multistatus/,
    );
    const [n1] = lab().nodes;
    assert.equal(await n1.host.must([...lab().holdfast, "domain", "sid", staff]), "OFFICE\\staff\n");
    const found = await checkHost(n1);
    assert.match(
      found,
      /Kerberos ok.*\ndomain controller ok.*\ndomain controller ok.*\nwinbind ok: this host is N1 in OFFICE.*\nname service ok: .* rid/,
    );
  });

  it("takes one ticket at every node, in every dialect, signed and encrypted", async () => {
    const encrypted = (cipher: string) => [
      "--client-protection=encrypt",
      `--option=client smb3 encryption algorithms=${cipher}`,
    ];
    const ways = [
      ["--client-protection=sign"],
      ["-m", "SMB2_10"],
      ["-m", "SMB3_02", "--client-protection=encrypt"],
      encrypted("AES-128-GCM"),
      encrypted("AES-256-GCM"),
    ];
    for (const [i, way] of ways.entries())
      assert.equal(
        await smbclient(lab().nodes[i % 3] as LabNode, "plans", ticket(anna), ...way),
        "ok",
        way.join(" "),
      );
  });

  it("chooses Kerberos when the client lists it second, and verifies the mechListMIC", async () => {
    const statuses = [];
    for (const alter of [undefined, (mic: Buffer) => mic.fill(0, mic.length - 8)]) {
      const client = await TcpSmbClient.connect(lab().nodes[0].address, undefined, WITHIN_MS);
      await client.negotiate();
      statuses.push(await logInWithKerberosSecond(client, await domain.initiate(anna, "gssapi_krb5"), alter));
      client.socket.destroy();
    }
    assert.deepEqual(statuses, [0, STATUS_INVALID_PARAMETER]);
  });

  it("admits by a nested group, and keeps the local anna apart from the domain's", async () => {
    const [n1] = lab().nodes;
    assert.equal(await smbclient(n1, "plans", ticket(ben)), "ACCESS_DENIED");
    assert.equal(await smbclient(n1, "open", ticket(ben)), "ok");
    assert.equal(await smbclient(n1, "plans", LOCAL_USER), "ACCESS_DENIED");
    assert.equal(await smbclient(n1, "open", LOCAL_USER), "ok");
    assert.equal((await curl(n1, anna, "/plans/dav", ["-T", "/etc/hosts"])).status, 201);
    assert.equal((await curl(n1, ben, "/plans/dav")).status, 403);
  });

  it("verifies NTLM through winbind, once the node may use it", async () => {
    const [n1] = lab().nodes;
    // The lab starts nodes without supplementary groups.
    assert.equal(await smbclient(n1, "plans", ntlm("OFFICE\\anna", DOMAIN_PASSWORD)), "NO_LOGON_SERVERS");
    await logged(n1, /add that user to the group winbindd_priv/);
    await n1.host.must(["chgrp", "holdfast", "/var/lib/samba/winbindd_privileged"]);
    assert.equal(await smbclient(n1, "plans", ntlm("OFFICE\\anna", DOMAIN_PASSWORD)), "ok");
    assert.equal(await smbclient(n1, "plans", ntlm("anna@office.test", DOMAIN_PASSWORD)), "ok");
    assert.equal(await smbclient(n1, "plans", ntlm("OFFICE\\ben", DOMAIN_PASSWORD)), "ACCESS_DENIED");
    assert.equal(await smbclient(n1, "open", ntlm("OFFICE\\anna", PASSWORD)), "LOGON_FAILURE");
    await logged(n1, /the domain rejects the login: NT_STATUS_WRONG_PASSWORD/);
  });

  it("names domain accounts in ACLs, which do not bind domain.administrators", async () => {
    const [n1] = lab().nodes;
    const acl = (...options: string[]) =>
      lab().client.must([
        ...lab().holdfast,
        "--endpoints",
        n1.grpc,
        "files",
        "acl",
        "private:/h",
        ...options,
      ]);
    assert.equal(await smbclient(n1, "private", ticket(ben)), "ok");
    await acl("--inherit", "off", "--allow", "OFFICE\\ben=full");
    assert.match(await acl(), /OFFICE\\ben/);
    assert.equal(await smbclient(n1, "private", ticket(ben)), "ok");
    await acl("--remove", "OFFICE\\ben");
    assert.equal(await smbclient(n1, "private", ticket(ben)), "ACCESS_DENIED");
    assert.equal(await smbclient(n1, "private", ticket(anna)), "ok");
  });

  it("gives a user the ids of the name service, also at nodes whose own does not know her", async () => {
    const [n1, n2] = lab().nodes;
    assert.equal(await smbclient(n1, "home", ticket(anna)), "ok");
    assert.equal(await smbclient(n1, "home", ntlm("OFFICE\\anna", DOMAIN_PASSWORD)), "ok");
    assert.equal(await smbclient(n1, "home", ticket(ben)), "ACCESS_DENIED");
    assert.equal((await curl(n2, anna, "/home/h")).status, 200);
    assert.equal((await curl(n2, ben, "/home/h")).status, 403);
    const id = async (flag: string) =>
      (await n1.host.must(["id", flag, "OFFICE\\anna"])).trim().split(" ").sort().join(" ");
    const { stdout } = await showUser("OFFICE\\anna");
    assert.match(stdout, new RegExp(`^n1 +${await id("-u")}:${await id("-g")} +${await id("-G")}$`, "m"));
    assert.match(JSON.stringify(await lab().items("status")), /the name service fails for OFFICE/);
  });

  it("names a host that has another uid for a user, and a backend that leads to that", async () => {
    const [, , n3] = lab().nodes;
    appendFileSync(n3.host.path("/etc/passwd"), "OFFICE\\ben:x:3000:3000::/:/bin/sh\n");
    appendFileSync(n3.host.path("/etc/group"), "office:x:3000:OFFICE\\ben\n");
    const { code, stderr } = await showUser("OFFICE\\ben");
    assert.match(`${code} ${stderr}`, /^3 The ids at n3 differ from those at n1/);
    assert.equal((await curl(n3, ben, "/home/h")).status, 403);
    await until("status names the hosts", WITHIN_MS, async () =>
      /ben is different at n\d/.test(JSON.stringify(await lab().items("status"))),
    );
    await follow(lab(), n3.host, "On each host with libnss-winbind");
    assert.match(await checkHost(n3), /name service fail: winbind's backend tdb/);
  });

  it("passes smbtorture's tests of expiry, renewal and binding", async () => {
    // Each waits for a ticket to expire. CI runs one test signed, and the other encrypted.
    const expiring = ["expire1s", "expire2e", ...(SOAK ? ["expire1e", "expire2s"] : [])];
    const names = [...expiring, "expire_disconnect", "reauth1", "bind1"];
    const user = [
      "--use-kerberos=required",
      "-U",
      `anna@${REALM}%${DOMAIN_PASSWORD}`,
      `--basedir=${join(lab().directory, "tmp")}`,
    ];
    const run = async (name: string) => {
      const command = ["smbtorture", ...user, `//${SERVER_NAME}/plans`, `smb2.session.${name}`];
      const { stdout, stderr } = await lab().client.run(command, { env: { KRB5CCNAME: "MEMORY:" } });
      return stdout.includes(`\nsuccess: ${name}\n`) ? "" : stdout + stderr;
    };
    let failures = "";
    for (const name of names) failures += await run(name);
    assert.ok(failures === "", failures);
  });

  it("takes new keys without a restart, and old tickets with them", async () => {
    const [, n2] = lab().nodes;
    await follow(lab(), domain.controller, "To change the keys, on a domain controller");
    const fresh = await domain.kinit("anna");
    assert.equal(await smbclient(n2, "plans", ticket(fresh)), "LOGON_FAILURE");
    await logged(n2, /the keytab lacks this ticket's key, export it again/);
    for (const { host } of lab().nodes) await follow(lab(), host, "On each host");
    for (const cache of [fresh, anna])
      await until(
        "the ticket is accepted",
        WITHIN_MS,
        async () => (await smbclient(n2, "plans", ticket(cache))) === "ok",
      );
  });

  it("keeps a persistent handle, its lock and a WebDAV lock over a kill", async () => {
    const [, n2, n3] = lab().nodes;
    const guid = Buffer.alloc(16, 7);
    const persistent = Buffer.concat([Buffer.from("e093040002000000", "hex"), Buffer.alloc(8), guid]);
    const before = await connect(n3, anna);
    const { file } = await before.create("kept", { contexts: context.list(["DH2Q", persistent]) });
    await before.must(SMB2_LOCK, fixed(48, { u16_2: 1, b_8: file, u64_32: 10, u32_40: 0x12 }));
    const lockinfo =
      '<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>';
    const locked = await curl(n3, anna, "/plans/dav", [
      "-X",
      "LOCK",
      "-H",
      "Timeout: Second-600",
      "-d",
      lockinfo,
    ]);
    const token = /^lock-token: (\S+)/im.exec(locked.text)?.[1] ?? assert.fail(locked.text);

    await n3.kill();
    await until("other nodes own the sessions", WITHIN_MS, async () => {
      const sessions = await lab().items<{ owner: string }>("sessions");
      return sessions.length > 0 && sessions.every(({ owner }) => owner.startsWith("n") && owner !== n3.name);
    });
    // WebDAV first: meanwhile the new owner checks the permissions of the absent SMB client.
    assert.equal((await curl(n2, anna, "/plans/dav", ["-T", "/etc/hosts"])).status, 423);
    assert.equal(
      (await curl(n2, anna, "/plans/dav", ["-T", "/etc/hosts", "-H", `If: (${token})`])).status,
      204,
    );
    const after = await connect(n2, anna, before);
    const again = await after.create("kept", {
      contexts: context.list(["DH2C", Buffer.concat([file, guid, Buffer.of(2, 0, 0, 0)])]),
    });
    assert.equal(again.status, 0);
    const other = await connect(n2, anna);
    assert.equal(await write(other, (await other.create("kept")).file), STATUS_FILE_LOCK_CONFLICT);
    assert.equal(await write(after, again.file), 0);
    for (const client of [after, other]) client.socket.destroy();
  });

  it("closes the handles of a user whose new ticket lacks the group", async () => {
    const [, n2] = lab().nodes;
    const client = await connect(n2, anna);
    const { file } = await client.create("revoked");
    const isOpen = async () => JSON.stringify(await lab().items("handles")).includes("revoked");
    await domain.controller.must(["samba-tool", "group", "removemembers", "planners", "anna"]);
    assert.deepEqual([await write(client, file), await isOpen()], [0, true]);
    assert.equal(await client.logonWithTicket(await domain.initiate(await domain.kinit("anna"))), 0);
    assert.equal(await write(client, file), STATUS_ACCESS_DENIED);
    await until("the handle is closed", WITHIN_MS, async () => !(await isOpen()));
    client.socket.destroy();
  });

  it("lets an SMB client correct its clock by the KRB-ERROR", async () => {
    const [n1] = lab().nodes;
    // The client notes the offset in its credential cache, so it gets one of its own.
    const user = ticket(await domain.kinit("ben"));
    assert.equal(await smbclient(n1, "open", user), "ok");
    const command = [
      "faketime",
      "-f",
      "+20m",
      "smbclient",
      `//${SERVER_NAME}/open`,
      ...user.options,
      "-c",
      "ls",
    ];
    assert.match(await lab().client.must(command, { env: { KRB5CCNAME: user.cache } }), /blocks available/);
    await logged(n1, /Clock skew too great/);
  });

  it("names a skewed clock", async () => {
    const [, n2] = lab().nodes;
    const late = ["faketime", "-f", "+20m"];
    const { status, text } = await curl(n2, anna, "/plans/dav", [], late);
    assert.equal(status, 401);
    assert.match(text, /^www-authenticate: Negotiate \S+/im);
    await logged(n2, /Clock skew too great: synchronize the clocks/);
    assert.match(
      await checkHost(n2, ...late),
      /domain controller fail: this host's clock is .*off the domain controller's/,
    );
  });

  it("names a keytab that is outdated, open to others or none, and lets local users in", async () => {
    const [, n2] = lab().nodes;
    await domain.controller.must([
      "samba-tool",
      "user",
      "setpassword",
      "--filter=sAMAccountName=FILES-DAV$",
      "--random-password",
    ]);
    assert.match(await checkHost(n2), /domain controller fail: rejects the key of FILES-DAV\$@OFFICE.TEST/);
    chmodSync(n2.host.path(KEYTAB), 0o644);
    await logged(n2, /is open to other users/);
    assert.equal((await curl(n2, anna, "/plans/dav")).status, 401);
    writeFileSync(n2.host.path(KEYTAB), "text");
    chmodSync(n2.host.path(KEYTAB), 0o600);
    await logged(n2, /is corrupt or not a keytab/);
    assert.match(JSON.stringify(await lab().items("status")), /is corrupt or not a keytab/);
    assert.equal(await smbclient(n2, "open", LOCAL_USER), "ok");
  });

  it("names a missing library, and lets local users in", async () => {
    const [, , n3] = lab().nodes;
    const hide = 'mount --bind /dev/null "$(readlink -f /usr/lib/*/libgssapi_krb5.so.2)"';
    await n3.host.must(["sh", "-c", hide]);
    assert.match(await checkHost(n3), /Kerberos fail: libgssapi_krb5.so.2 cannot be loaded: install/);
    n3.start();
    await n3.untilReady();
    await logged(n3, /libgssapi_krb5.so.2 cannot be loaded: install/);
    await until(
      "a local user gets in",
      WITHIN_MS,
      async () => (await smbclient(n3, "open", LOCAL_USER)) === "ok",
    );
  });

  it("names an unreachable controller, and lets tickets and local users in", async () => {
    const [n1] = lab().nodes;
    await domain.stop();
    await logged(n1, /winbind reaches no domain controller/);
    assert.equal(await smbclient(n1, "open", ntlm("OFFICE\\ben", DOMAIN_PASSWORD)), "NO_LOGON_SERVERS");
    assert.equal(await smbclient(n1, "open", LOCAL_USER), "ok");
    assert.equal((await curl(n1, anna, "/plans/dav")).status, 200);
    assert.equal((await curl(n1, anna, "/home/h")).status, 200);
    assert.match(
      await checkHost(n1),
      /domain controller warn: Cannot .*KDC[^]*winbind fail: winbind reaches no domain controller/,
    );
  });
});
