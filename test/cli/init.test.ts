import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findContextFile } from "../../src/cli/context-file.js";
import { makeContext } from "../../src/cli/context.js";
import { ClusterDirectory } from "../../src/cli/deploy/cluster-directory.js";
import { init, type InitOptions } from "../../src/cli/deploy/init.js";
import { completeKeepalived, vrrpWarnings } from "../../src/cli/deploy/keepalived.js";
import { ownShares } from "../../src/cli/deploy/own-shares.js";
import { loadConfig } from "../../src/node/config.js";

let home: string;
let said: string;
const at = (...names: string[]) => join(home, ...names);
const tell = (text: string) => void (said += `${text}\n`);
const context = { ...makeContext({}, {}), out: tell, say: tell };

function inNewHome(): void {
  const before = process.env["XDG_CONFIG_HOME"];
  beforeEach(() => {
    home = mkdtempSync(join(tmpdir(), "holdfast-init-"));
    process.env["XDG_CONFIG_HOME"] = at("config");
    said = "";
  });
  afterEach(() => {
    if (before === undefined) delete process.env["XDG_CONFIG_HOME"];
    else process.env["XDG_CONFIG_HOME"] = before;
    rmSync(home, { recursive: true });
  });
}

const DNS: Record<string, string[]> = {
  "nas1.office.test": ["2001:db8::1", "192.0.2.1"],
  nas2: ["192.0.2.2"],
  "files.office.test": ["192.0.2.10"],
  own: ["127.0.1.1"],
  twice: ["192.0.2.1", "192.0.2.2"],
};
const resolve = async (name: string) =>
  DNS[name] ?? Promise.reject(Object.assign(new Error(name), { code: "ENOTFOUND" }));

describe("holdfast init", () => {
  inNewHome();
  const defaults = () => ({ dir: at("cluster"), name: "prod", mount: "/mnt/ceph fs", uid: 10_077 });
  const host = ["n1=192.0.2.1", "n2=192.0.2.2", "n3=192.0.2.3"];
  const run = (more: Partial<InitOptions> = {}) =>
    init(
      context,
      { ...defaults(), host, share: ["demo"], storage: "ceph", vip: ["192.0.2.10"], ...more },
      resolve,
    );
  const refresh = () => init(context, { ...defaults(), refresh: true });
  const edit = (more: string) => appendFileSync(at("cluster", "cluster.yaml"), more);
  const read = (...names: string[]) => readFileSync(at("cluster", ...names), "utf8");
  const configOf = (name: string) =>
    loadConfig({ file: at("cluster", name, "node.yaml"), env: {}, settings: [] });

  it("names cluster.yaml for a setting that a node would reject", async () => {
    await run();
    edit("  options: { leasMs: 2000 }\n");
    await assert.rejects(refresh(), { message: /cluster\.yaml: options: there is no field leasMs/ });
  });

  it("lets no other user read a fence command, also in a directory that is open to them", async () => {
    mkdirSync(at("cluster"), { mode: 0o755 });
    await run({ storage: "other", fenceCommand: "power-off --password secret {node}" });
    const files = [at("cluster", "cluster.yaml"), at("cluster", "n1", "node.yaml")];
    const modes = () => files.map((file) => statSync(file).mode & 0o777);
    assert.deepEqual(modes(), [0o600, 0o600]);
    // As an earlier release left them, and edited.
    for (const file of files) chmodSync(file, 0o644);
    appendFileSync(at("cluster", "n1", "node.yaml"), "# mine\n");
    await refresh();
    files.push(at("cluster", "n1", "node.yaml.old"));
    assert.deepEqual(modes(), [0o600, 0o600, 0o600]);
  });

  it("turns a section off only for a written null, and says so once", async () => {
    await run();
    edit("  smb:\n    # encrypt: true\n  dav: null\n  options: { leaseMs: 2s }\n");
    await refresh();
    await refresh();
    const { smb, dav, options } = configOf("n1");
    assert.deepEqual([smb?.listen, dav, options.leaseMs], ["0.0.0.0:445", undefined, 2_000]);
    assert.deepEqual(said.match(/turns \w+ off/g), ["turns dav off"]);
    assert.match(read("cluster.yaml"), /# encrypt: true/);
  });

  it("says that a key without a value turns its listener on again", async () => {
    await run();
    edit("  dav: null\n");
    await refresh();
    writeFileSync(at("cluster", "cluster.yaml"), read("cluster.yaml").replace(/^  dav: null/m, "  dav:"));
    await refresh();
    assert.deepEqual(said.match(/turns \w+ on/g), ["turns dav on"]);
  });

  it("makes coordinators alone of hosts without storage, which listen for no file protocol", async () => {
    await init(context, { ...defaults(), host });
    assert.doesNotMatch(said, /warning|note|mount|passwd/);
    const plan = read("cluster.yaml");
    const refreshWith = (text: string) => {
      writeFileSync(at("cluster", "cluster.yaml"), plan.replace("  shares: []\n", text));
      return refresh();
    };
    await refreshWith("  smb: { encrypt: true }\n");
    const { shares, shareRoots, smb, dav, fence, console } = configOf("n2");
    assert.deepEqual(
      [shares, shareRoots, smb, dav, fence.ceph, console?.listen],
      [[], [], undefined, undefined, undefined, "192.0.2.2:7801"],
    );
    assert.ok(!existsSync(at("cluster", "n2", "keepalived.conf")));
    for (const [text, field] of [
      ["  shares: [{ name: demo, path: /mnt/ceph fs/demo }]\n", "settings.shares"],
      ["  fence: { ceph: {} }\n", "settings.fence.ceph"],
      ["virtualIp: 192.0.2.10\n", "virtualIp"],
    ] as const)
      await assert.rejects(refreshWith(text), { message: `${field} needs storage, and storage is none` });
    for (const [more, why] of [
      [{ share: ["demo"] }, /--storage is required with --share/],
      [{ storage: "none", vip: ["192.0.2.10"] }, /--storage is required with --vip/],
      [{ storage: "ceph" }, /--share is required with --storage/],
    ] as const)
      await assert.rejects(init(context, { ...defaults(), dir: at("other"), host, ...more }), why);
  });

  it("takes the last of two --vip with one address", async () => {
    await run({ vip: ["192.0.2.10", "192.0.2.10/25"] });
    assert.match(read("cluster.yaml"), /^virtualIp: 192.0.2.10\/25$/m);
  });

  it("says where a key of cluster.yaml belongs", async () => {
    await run();
    const plan = read("cluster.yaml");
    for (const [line, meant] of [
      ["nfs: 2049", "ports.nfs or settings.nfs"],
      ["vip: 192.0.2.9", "virtualIp"],
      ["shares: []", "settings.shares"],
      ["dnsName: [a.test]", "dnsNames"],
    ]) {
      writeFileSync(at("cluster", "cluster.yaml"), `${plan}${line}\n`);
      await assert.rejects(refresh(), (error: Error) => error.message.endsWith(`(did you mean ${meant}?)`));
    }
  });

  it("sets up NFS, with its rule, only when asked", async () => {
    await assert.rejects(run({ nfs: ["192.0.2.0/24=group:staff"] }), {
      message: /^--nfs: "group:staff" cannot be an export's account/,
    });
    await assert.rejects(run({ nfs: ["office=user:anna"] }), {
      message: /^--nfs: "office" is not a network/,
    });
    await run({ nfs: ["192.0.2.0/24=user:anna"] });
    const { nfs, shares } = configOf("n2");
    assert.deepEqual(
      [nfs?.listen, shares[0]?.nfs],
      ["0.0.0.0:2049", [{ from: "192.0.2.0/24", as: "user:anna" }]],
    );
    assert.match(
      said,
      /users passwd anna\n[^]*mount -t nfs -o vers=4.1,nosuid,nodev 192.0.2.10:\/demo \/mnt\n/,
    );
    assert.match(read("n2", "holdfast-nfs.service"), /^ExecStart=.* \/etc\/holdfast\/nfs.nft$/m);

    const setPort = (line: string) => {
      writeFileSync(at("cluster", "cluster.yaml"), read("cluster.yaml").replace(/ {2}nfs: \d+\n/, line));
      return refresh();
    };
    await setPort("  nfs: 2050\n");
    assert.match(read("n2", "nfs.nft"), /^define port = 2050$/m);
    await setPort("");
    assert.deepEqual([configOf("n2").nfs, existsSync(at("cluster", "n2", "nfs.nft"))], [undefined, false]);
    assert.match(said, /warning: share demo: it has NFS exports, and nfs.listen is not set/);
  });

  it("writes a bundle for each host, which has its own key and not the CA's", async () => {
    await run();
    const { member, shares, fence, tls, smb } = configOf("n2");
    assert.deepEqual(
      [member.grpc, shares[0]?.path, fence.ceph?.keyring, tls?.operators, smb?.listen],
      ["192.0.2.2:7401", "/mnt/ceph fs/demo", "/etc/holdfast/fence.keyring", ["admin"], "0.0.0.0:445"],
    );
    const certificate = new X509Certificate(read("n2", "tls", "node.crt"));
    assert.ok(certificate.checkIP("192.0.2.2") && certificate.checkIP("192.0.2.10"));
    assert.equal(statSync(at("cluster", "n2", "tls", "node.key")).mode & 0o777, 0o600);
    assert.ok(!existsSync(at("cluster", "n2", "tls", "ca.key")));
    assert.doesNotMatch(read("n2", "holdfast.service"), /^[^#].*ceph fs/m);
    assert.match(
      read("n2", "keepalived.conf"),
      /^\$HEALTH=192.0.2.2:7501$[^]*^\$ADDRESS=192.0.2.10$[^]*router_id 10$/m,
    );
  });

  it("makes the first cluster the default context, whose certificates go to no other", async () => {
    await run();
    await run({ dir: at("second"), host: ["m1=192.0.2.7"] });
    assert.match(said, /export HOLDFAST_CONTEXT=\S+second\/context.yaml/);
    const file = findContextFile({ XDG_CONFIG_HOME: at("config") });
    const { endpoints, tls } = makeContext({}, {}, file);
    assert.deepEqual([endpoints[2], String(tls?.ca)], ["192.0.2.3:7401", read("certs", "ca.crt")]);
    assert.notEqual(makeContext({ endpoints: "192.0.2.2:7401" }, {}, file).tls, undefined);
    assert.equal(makeContext({}, { HOLDFAST_ENDPOINTS: "127.0.0.1:7401" }, file).tls, undefined);
    assert.equal(findContextFile({ XDG_CONFIG_HOME: at("config"), HOLDFAST_CONTEXT: "" }), undefined);
    writeFileSync(at("broken"), "endpoints: 1");
    assert.throws(() => makeContext({}, {}, at("broken")), /context file .*: endpoints must be a list/);
  });

  it("keeps a cluster that exists, and refreshes its bundles from the edited plan", async () => {
    await run();
    const [ca, certificate] = [read("certs", "ca.crt"), read("n1", "tls", "node.crt")];
    await assert.rejects(run(), /holds a cluster already/);
    writeFileSync(
      at("cluster", "cluster.yaml"),
      `${read("cluster.yaml")}  smb: { encrypt: true }\n  dav: null\n`,
    );
    await init(context, { ...defaults(), refresh: true });
    const { smb, dav } = configOf("n1");
    assert.deepEqual(
      [smb?.encrypt, smb?.listen, dav, read("certs", "ca.crt")],
      [true, "0.0.0.0:445", undefined, ca],
    );
    assert.notEqual(read("n1", "tls", "node.crt"), certificate);
  });

  it("writes unicast VRRP with a settable id, over the interface of the host's own address", async () => {
    await run({ vrrpId: 77, vip: ["198.51.100.10"] });
    const conf = read("n2", "keepalived.conf");
    assert.match(
      conf,
      /router_id 77\n\tunicast_src_ip 192.0.2.2\n\tunicast_peer {\s+192.0.2.1\s+192.0.2.3\s+}/,
    );
    assert.equal(configOf("n2").virtualIp, "198.51.100.10");
    assert.match(
      completeKeepalived(conf, (address) => ({
        name: address === "192.0.2.2" ? "back" : "front",
        prefix: 25,
      })),
      /^\$ADDRESS=198.51.100.10\/25\n\$INTERFACE=front$[^]*^\tinterface back$/m,
    );
    await run({ dir: at("cluster", "six"), host: ["n1=2001:db8::1", "n2=2001:db8::2"] });
    assert.doesNotMatch(read("six", "n1", "keepalived.conf"), /unicast_/);
  });

  it("sends VRRP through the clients' network if the hosts have addresses there, and warns otherwise", async () => {
    const completed = () =>
      completeKeepalived(read("n2", "keepalived.conf"), (address) => ({
        name: address.startsWith("192.") ? "back" : "front",
        prefix: 24,
      }));
    await run({ vip: ["198.51.100.10"], clientAddress: [1, 2, 3].map((i) => `n${i}=198.51.100.${i}`) });
    assert.match(completed(), /src_ip 198.51.100.2\n\tunicast_peer {\s+198.51.100.1\s+198.51.100.3\s+}/);
    assert.deepEqual(vrrpWarnings(completed()), []);
    const { clientAddress, balanceVirtualIps } = configOf("n2");
    assert.deepEqual([clientAddress, balanceVirtualIps], ["198.51.100.2", true]);
    writeFileSync(
      at("cluster", "cluster.yaml"),
      read("cluster.yaml").replaceAll(/^ +clientAddress: .*\n/gm, ""),
    );
    await refresh();
    assert.match(said, /systemctl stop keepalived/);
    assert.match(vrrpWarnings(completed()).join(), /VRRP does not run in the network of 198.51.100.10/);
  });

  it("gives each of several virtual IPs an instance, and a place in the certificates", async () => {
    await run({ host: ["n1=192.0.2.5", "n2=192.0.2.6"], vrrpId: 77, vip: ["198.51.100.10/26", "twice"] });
    assert.deepEqual(configOf("n2").virtualIp, ["198.51.100.10", "192.0.2.1", "192.0.2.2"]);
    assert.ok(new X509Certificate(read("n2", "tls", "node.crt")).checkIP("192.0.2.2"));
    const conf = completeKeepalived(read("n2", "keepalived.conf"), (address) => ({
      name: address.startsWith("192.") ? "back" : "front",
      prefix: 25,
    }));
    assert.deepEqual(conf.match(/(?<=^\$ADDRESS=|^\$INTERFACE=|^vrrp_instance |router_id )\S+/gm), [
      ...["198.51.100.10/26", "front", "holdfast", "77"],
      ...["192.0.2.1/25", "back", "holdfast-192.0.2.1", "1"],
      ...["192.0.2.2/25", "back", "holdfast-192.0.2.2", "2"],
    ]);
  });

  it("keeps multicast and the id of a plan without vrrp, and says how to change them safely", async () => {
    await run();
    const plan = read("cluster.yaml").replace(/^vrrp:\n( .*\n)+/m, "");
    const stops = async (more: string) => {
      writeFileSync(at("cluster", "cluster.yaml"), plan + more);
      said = "";
      await refresh();
      return said.match(/\S+(?= systemctl stop keepalived)/g);
    };
    await stops("");
    assert.equal(await stops(""), null);
    assert.match(said, /VRRP stays on multicast/);
    assert.match(read("n1", "keepalived.conf"), /router_id 10\n\tversion/);
    const others = ["root@192.0.2.2", "root@192.0.2.3"];
    assert.deepEqual(await stops("vrrp: { unicast: true }\n"), others);
    assert.equal(await stops("vrrp: { id: 10 }\n"), null);
    assert.deepEqual(await stops("vrrp: { id: 11 }\n"), others);
  });

  it("takes host names, and puts them and the cluster's names into the certificates", async () => {
    await run({ host: ["nas1.office.test", "n2=nas2"], vip: ["files.office.test"], dnsName: ["files"] });
    await refresh();
    assert.deepEqual(
      [configOf("nas1").member.grpc, configOf("n2").virtualIp],
      ["192.0.2.1:7401", "192.0.2.10"],
    );
    assert.equal(
      new X509Certificate(read("nas1", "tls", "node.crt")).subjectAltName,
      "DNS:files, DNS:files.office.test, DNS:nas1.office.test, IP Address:192.0.2.1, IP Address:192.0.2.10, DNS:nodes.holdfast.internal",
    );
  });

  it("keeps the quoted words of a fence command together", async () => {
    await run({ fenceCommand: `ssh pdu "power off {node}" -P 'a b'\\'` });
    assert.deepEqual(configOf("n1").fence.command, ["ssh", "pdu", "power off {node}", "-P", "a b'"]);
  });

  it("lets the unit write to storage below /usr, without naming the mount", async () => {
    await run({ mount: "/usr/local/our files/ceph" });
    assert.match(read("n1", "holdfast.service"), /^ReadWritePaths="\/usr\/local\/our files"$/m);
  });

  it("carries the files that settings names, and keeps the comments of the plan", async () => {
    await run();
    const keytab = Buffer.of(5, 2, 0xff, 0);
    writeFileSync(at("cluster", "files.keytab"), keytab);
    edit("  # ours\n  domain:   {name: OFFICE, keytab: files.keytab}\n  users: absent\n");
    writeFileSync(
      at("cluster", "cluster.yaml"),
      read("cluster.yaml").replace("name: n2", "name: n2 # rack 2"),
    );
    const text = read("cluster.yaml");
    await refresh();
    assert.equal(read("cluster.yaml"), text);
    const carried = configOf("n3").domain?.keytab ?? "";
    assert.deepEqual([readFileSync(carried), statSync(carried).mode & 0o777], [keytab, 0o600]);
    assert.match(said, /absent is not beside cluster.yaml, so each host needs it as \/etc\/holdfast\/absent/);

    const directory = new ClusterDirectory(at("cluster"));
    const plan = directory.read();
    const hosts = [...plan.hosts.slice(1), { name: "n4", address: "192.0.2.4", raftId: 4, join: true }];
    directory.save({ ...plan, hosts, lastRaftId: 4 });
    assert.deepEqual(directory.read(), { ...plan, hosts, lastRaftId: 4 });
    assert.match(read("cluster.yaml"), /name: n2 # rack 2\n[^]*# ours\n/);
  });

  it("shows and keeps what was edited in a bundle, and is silent about its own changes", async () => {
    await run();
    appendFileSync(at("cluster", "n2", "node.yaml"), "logLevel: debug\n");
    edit("  dav: null\n");
    await refresh();
    assert.deepEqual(said.match(/\w+\/node.yaml .*by hand/g), ["n2/node.yaml was edited by hand"]);
    assert.match(said, /\d - logLevel: debug\n/);
    assert.match(read("n2", "node.yaml.old"), /logLevel: debug/);
  });

  it("rejects bad input before it writes anything", async () => {
    const cases: [Partial<InitOptions>, RegExp][] = [
      [{ host: ["192.0.2.1"] }, /--host "192.0.2.1" is not NAME=ADDRESS/],
      [{ host: ["n1"] }, /--host: n1 cannot be resolved \(ENOTFOUND\)/],
      [{ host: ["own"] }, /127.0.1.1 here, which other hosts cannot reach/],
      [{ host: ["n1=twice"] }, /several addresses/],
      [{ host: Array.from({ length: 10 }, (_, i) => `n${i}=192.0.2.2${i}`) }, /--host is given more than 9/],
      [{ clientAddress: ["n9=198.51.100.1"] }, /is not NAME=ADDRESS with the name of a --host/],
      [{ clientAddress: ["n1=front"] }, /the address in --client-address is .*an IPv4 address/],
      [{ clientAddress: ["n1=198.51.100.1"] }, /n1 has a client address, and n2 has none/],
      [{ vrrpId: 256 }, /--vrrp-id is 256: a number from 1 to 255/],
      [{ dnsName: ["https://files"] }, /--dns-name is "https/],
      [{ fenceCommand: "off 'n1" }, /--fence-command: the ' at character 5 has no end/],
      [{ fenceCommand: "off {node} && sleep 1" }, /no shell runs the command/],
      [{ host: ["n1=192.0.2.1:7401"] }, /the address in --host is .* an IP address, without a port/],
      [{ host: ["../n1=192.0.2.1"] }, /letters, digits/],
      [{ host: ["admin=192.0.2.1"] }, /reserved/],
      [{ host: ["n1=192.0.2.1", "n2=192.0.2.1"] }, /two hosts have the address 192.0.2.1/],
      [{ vip: ["192.0.2.2/24"] }, /the address of n2/],
      [{ vip: ["192.0.2.10", "192.0.2"] }, /--vip is "192.0.2"/],
      [{ vip: ["192.0.2.10", "198.51.100.10"] }, /both have the VRRP router id 10/],
      [{ vip: ["192.0.2"] }, /--vip is "192.0.2"/],
      [{ storage: "zfs" }, /--storage is "zfs"/],
      [{ storage: "local" }, /cannot share local storage/],
      [{ storage: "nfs", markDown: true }, /--mark-down needs --storage ceph/],
      [{ fenceCommand: "off", markDown: true }, /without --fence-command/],
      [{ storage: "gluster" }, /name of the volume/],
      [{ share: ["demo=/etc"] }, /not below/],
      [{ share: ["a", "b=a/b"] }, /overlap/],
      [{ mount: "srv" }, /--mount is .*absolute path/],
      [{ name: "a b" }, /--name is "a b"/],
    ];
    for (const [options, why] of cases) {
      await assert.rejects(run(options), why);
      assert.ok(!existsSync(at("cluster")), why.source);
    }
  });
});

describe("a user's own directories as shares", () => {
  inNewHome();
  beforeEach(() => void mkdirSync(at("photos", "2026"), { recursive: true }));
  const check = (words: string[], data = at("data"), adopt = false) =>
    ownShares(context, words, { data, nodeData: join(data, "n1"), adopt });

  it("are named after the directory, and the user is told what is added and what is left out", async () => {
    mkdirSync(at("photos", ".holdfast-mine"));
    assert.deepEqual(
      (await check([at("photos")])).map(({ name }) => name),
      ["photos"],
    );
    assert.match(said, /adds hidden entries named \.holdfast[^]*not served/);
    assert.ok(!existsSync(at("photos", ".holdfast")));
  });

  it("are rejected if they are missing, nested, named alike, or hold the data directory", async () => {
    await assert.rejects(check([`a=${at("none")}`]), /cannot be shared/);
    await assert.rejects(check(["a="]), /cannot be shared/);
    await assert.rejects(check([`a:b=${at("photos")}`]), /no share name/);
    await assert.rejects(check([at("photos"), at("photos", "2026")]), /overlap/);
    await assert.rejects(check([`a=${at("photos")}`, `A=${at("photos")}`]), /two shares are named/);
    await assert.rejects(check([at("photos")], at("photos", "data")), /data directory .* overlap/);
  });
});
