import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { completeKeepalived, keepalivedConf } from "../../src/cli/deploy/keepalived.js";
import { vrrpRuleFiles } from "../../src/cli/deploy/vrrp-rules.js";
import { VIRTUAL_IPS } from "../lab/addresses.js";
import { missingPrograms, VIRTUAL_IP_PROGRAMS } from "../lab/needs.js";
import { labPlan } from "../lab/plan.js";

/** In namespaces of its own. The drop-in's commands run as systemd would run them after the flush. */
const SCRIPT = `set -e
mount -t tmpfs none /run; cd /run
echo "$CONF" >keepalived.conf; echo "$RULES" >vrrp.nft
ip link add eth0 type veth peer name switch; ip link set switch up; ip link set eth0 up
ip address add 10.77.0.1/24 dev eth0
$KEEPALIVED --dont-fork --log-console --vrrp --use-file /run/keepalived.conf >&2 &
until [ "$(nft list tables | wc -l)" = 2 ] && [ "$(</proc/sys/net/ipv4/conf/eth0/arp_announce)" = 2 ]; do sleep 0.1; done
rules() { nft list tables | sort | while read -r table; do nft --terse list $table; done; }
rules >before
for key in ExecStartPost ExecReload ExecStopPost; do
  nft flush ruleset
  sed -n "s|^$key=-||; T; s|/etc/holdfast|/run|p" <<<"$DROP_IN" | sh -e
  rules | diff before -
done
grep -o 'daddr [0-9.]*' before | uniq`;

/** Prints whether the kernel sends priorities 0 and 100 after a pause, and 0 later. The third byte of VRRP is the priority. */
const ADVERTISE = `
import os, socket, subprocess, time
subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
subprocess.run(["nft", "--file", "-"], input=os.environ["RULES"], text=True, check=True)
vrrp = socket.socket(socket.AF_INET, socket.SOCK_RAW, 112)
def advertise(priority):
    try:
        vrrp.sendto(bytes([0x31, 74, priority, 0, 0, 10, 0, 0]), ("127.0.0.1", 0))
        return "sent"
    except PermissionError:
        return "dropped"
# The pause itself: the rules take 900 ms without an advertisement for one.
time.sleep(1.5)
print("woken:", advertise(0), advertise(100))
for _ in range(300):
    if (outcome := advertise(0)) == "sent":
        break
    time.sleep(0.1)
print("later:", outcome)
`;

describe("the protection of clients against a host that wakes up", () => {
  const plan = labPlan({ hasVirtualIp: true, virtualIps: VIRTUAL_IPS.slice(0, 2) });
  const host = plan.hosts[0] ?? assert.fail("the plan has no host");
  const conf = completeKeepalived(keepalivedConf(plan, host, "/run"), () => ({ name: "eth0", prefix: 24 }));

  it("names no program below /bin or /sbin, which are links: keepalived 2.3 would skip it", () => {
    assert.deepEqual(conf.match(/"\/s?bin\/\S+/g), null);
  });

  it("keeps it from resigning at first, which would make a third host take the virtual IP", function () {
    if (missingPrograms({ nft: "nftables", python3: "python3" }) !== null) this.skip();
    const { stdout, stderr } = spawnSync("unshare", ["--net", "python3", "-c", ADVERTISE], {
      env: { ...process.env, RULES: String(vrrpRuleFiles(conf)[0]?.content) },
      encoding: "utf8",
    });
    assert.equal(stdout, "woken: dropped sent\nlater: sent\n", stderr);
  });

  it("is set up by keepalived, and has the same rules after nftables.service has flushed them", function () {
    if (missingPrograms({ ...VIRTUAL_IP_PROGRAMS, nft: "nftables" }) !== null) this.skip();
    this.timeout(120_000);
    const [RULES, DROP_IN] = vrrpRuleFiles(conf).map(({ content }) => String(content));
    const namespaces = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
    const { stdout, stderr } = spawnSync("unshare", [...namespaces, "bash", "-c", SCRIPT], {
      env: { KEEPALIVED: "keepalived", ...process.env, CONF: conf, RULES, DROP_IN },
      encoding: "utf8",
      timeout: 100_000,
      killSignal: "SIGKILL",
    });
    assert.equal(stdout, `daddr ${VIRTUAL_IPS[0]}\ndaddr ${VIRTUAL_IPS[1]}\n`, stdout + stderr);
  });
});
