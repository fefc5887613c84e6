import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { nfsRule } from "../../src/cli/deploy/nfs-rule.js";
import { missingPrograms } from "../lab/needs.js";

/** Resets a connection that says "reset". For "forget" it closes one silently, like a host that never had it. */
const SERVER = `
const { execSync } = require("node:child_process");
const server = require("node:net").createServer((socket) => socket.once("data", (word) => {
  if (String(word).startsWith("reset")) return socket.resetAndDestroy();
  execSync("nft 'add table inet mute; add chain inet mute out { type filter hook output priority 0; }; add rule inet mute out tcp flags rst drop'");
  socket.resetAndDestroy().on("close", () => {
    execSync("nft delete table inet mute");
    server.close();
  });
}));
server.listen(2050, () => console.log("listens"));
`;

/** In the server's network namespace. `client` runs its argument in a second one. */
const SCRIPT = `
set -e
export LC_ALL=C
mount -t tmpfs none /run
ip netns add client
ip link add lan type veth peer name lan netns client
ip address add 192.0.2.1/24 dev lan; ip link set lan up
ip -n client address add 192.0.2.2/24 dev lan; ip -n client link set lan up
client() { echo "$1: $(ip netns exec client timeout "$2" bash -c "$3" 2>&1 | grep -om1 'refused\\|reset by peer' || echo silence)"; }
connect="exec 3<>/dev/tcp/192.0.2.1"

nft add table inet other
client "without the rule" 20 "$connect/2050"
for i in 1 2; do nft --file - <<<"$RULE"; done
nft list tables
client "closed port" 1 "$connect/2050"
client "other port" 20 "$connect/2051"

coproc "$NODE" -e "$SERVER"
export server=$COPROC_PID
read -r <&"\${COPROC[0]}"
client "reset connection" 20 "$connect/2050; echo reset >&3; cat <&3"
client "unknown connection" 20 "$connect/2050; echo forget >&3; tail --pid=$server -s 0.05 -f /dev/null; echo more >&3; cat <&3"
`;

describe("the nftables rule for NFS", () => {
  it("drops the reset that answers a SYN to its port, and no other", function () {
    if (missingPrograms({ nft: "nftables", ip: "iproute2" }) !== null) this.skip();
    this.timeout(120_000);
    const namespaces = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
    const { stdout, stderr } = spawnSync("unshare", [...namespaces, "bash", "-c", SCRIPT], {
      env: { ...process.env, RULE: nfsRule(2050), SERVER, NODE: process.execPath },
      encoding: "utf8",
      timeout: 100_000,
      killSignal: "SIGKILL",
    });
    assert.deepEqual(
      stdout.trim().split("\n"),
      [
        "without the rule: refused",
        "table inet other",
        "table inet holdfast",
        "closed port: silence",
        "other port: refused",
        "reset connection: reset by peer",
        "unknown connection: reset by peer",
      ],
      stdout + stderr,
    );
  });
});
