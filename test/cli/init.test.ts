import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findContextFile } from "../../src/cli/context-file.js";
import { makeContext } from "../../src/cli/context.js";
import { init, type InitOptions } from "../../src/cli/deploy/init.js";
import { completeKeepalived } from "../../src/cli/deploy/keepalived.js";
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

describe("holdfast init", () => {
  inNewHome();
  const defaults = () => ({ dir: at("cluster"), name: "prod", mount: "/mnt/ceph fs", uid: 10_077 });
  const host = ["n1=192.0.2.1", "n2=192.0.2.2", "n3=192.0.2.3"];
  const run = (more: Partial<InitOptions> = {}) =>
    init(context, { ...defaults(), host, share: ["demo"], storage: "ceph", vip: "192.0.2.10", ...more });
  const read = (...names: string[]) => readFileSync(at("cluster", ...names), "utf8");
  const configOf = (name: string) =>
    loadConfig({ file: at("cluster", name, "node.yaml"), env: {}, settings: [] });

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
    await run({ vrrpId: 77, vip: "198.51.100.10" });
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

  it("keeps multicast and the id of a plan without vrrp, and says how to change them safely", async () => {
    await run();
    const plan = read("cluster.yaml").replace(/^vrrp:\n( .*\n)+/m, "");
    const refresh = async (more: string) => {
      writeFileSync(at("cluster", "cluster.yaml"), plan + more);
      said = "";
      await init(context, { ...defaults(), refresh: true });
      return said.match(/\S+(?= systemctl stop keepalived)/g);
    };
    await refresh("");
    assert.equal(await refresh(""), null);
    assert.match(said, /VRRP stays on multicast/);
    assert.match(read("n1", "keepalived.conf"), /router_id 10\n\tversion/);
    const others = ["root@192.0.2.2", "root@192.0.2.3"];
    assert.deepEqual(await refresh("vrrp: { unicast: true }\n"), others);
    assert.equal(await refresh("vrrp: { id: 10 }\n"), null);
    assert.deepEqual(await refresh("vrrp: { id: 11 }\n"), others);
  });

  it("rejects bad input before it writes anything", async () => {
    const cases: [Partial<InitOptions>, RegExp][] = [
      [{ host: ["n1"] }, /is not NAME=ADDRESS/],
      [{ host: ["n1=192.0.2.1:7401"] }, /an IP address, without a port/],
      [{ host: ["../n1=192.0.2.1"] }, /letters, digits/],
      [{ host: ["admin=192.0.2.1"] }, /reserved/],
      [{ host: ["n1=192.0.2.1", "n2=192.0.2.1"] }, /192\.0\.2\.1:7401/],
      [{ vip: "192.0.2.2/24" }, /the address of n2/],
      [{ vip: "192.0.2" }, /virtualIp is "192.0.2"/],
      [{ storage: "zfs" }, /storage is "zfs"/],
      [{ storage: "local" }, /cannot share local storage/],
      [{ storage: "gluster" }, /name of the volume/],
      [{ share: ["demo=/etc"] }, /not below/],
      [{ share: ["a", "b=a/b"] }, /overlap/],
      [{ mount: "srv" }, /absolute path/],
      [{ name: "a b" }, /cluster\.id/],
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
