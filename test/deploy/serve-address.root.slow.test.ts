import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { bin } from "../integration/cluster.js";
import { missingPrograms } from "../lab/needs.js";
import { giveToService, SERVICE_ID, serviceDirectory, serviceNode } from "../service-user.js";

/** In a network namespace. `start` serves until the welcome, and has each of its arguments' addresses tried. */
const SCRIPT = `
holdfast=(setpriv --reuid ${SERVICE_ID} --regid ${SERVICE_ID} --clear-groups "$@")
lease() { echo "== $1"; ip address flush dev lan; ip address add "$1/24" dev lan; }
start() {
  coproc "\${holdfast[@]}" serve photos --data state $flags 2>&1
  pid=$COPROC_PID
  exec 9<&"\${COPROC[0]}"
  while read -r line <&9; do echo "$line"; [[ $line = Ctrl-C* ]] && break; done
  for host; do
    echo "$host: $(curl -s --noproxy '*' --cacert state/certs/ca.crt -u "admin:$(cat state/first-password)" "https://$host:7701/photos/old.txt")"
  done
  kill $pid 2>/dev/null; wait $pid
}
ip link add lan type veth peer name switch
for link in lo switch lan; do ip link set $link up; done
lease 10.77.0.5; start 10.77.0.5 127.0.0.1
lease 10.88.0.6; start 10.88.0.6 localhost
flags="--address 10.88.0.6" start 127.0.0.1
lease 10.88.0.7; start 10.88.0.7
lease 10.99.0.8; start
flags="--address 0.0.0.0" start 10.99.0.8
`;

describe("serve on a host whose address changes", () => {
  it("follows it, and leaves its subnet only if it listens on all addresses", function () {
    if (missingPrograms({ curl: "curl" }) !== null) this.skip();
    this.timeout(480_000);
    const home = serviceDirectory("holdfast-serve-");
    mkdirSync(join(home, "photos"));
    writeFileSync(join(home, "photos", "old.txt"), "served");
    giveToService(home);
    const command = ["bash", "-c", SCRIPT, "bash", ...serviceNode([bin]).flat()];
    const namespaces = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
    const { stdout, stderr } = spawnSync("unshare", [...namespaces, ...command], {
      cwd: home,
      encoding: "utf8",
      timeout: 420_000,
      killSignal: "SIGKILL",
    });
    rmSync(home, { recursive: true });
    assert.deepEqual(
      stdout.match(/^([\d.]+|localhost): .*|\S+ is no longer .*/gm),
      [
        ...["10.77.0.5: served", "127.0.0.1: served", "10.88.0.6: served", "localhost: served"],
        ...[
          "127.0.0.1: ",
          "10.88.0.7: served",
          "10.88.0.7 is no longer an address of this host. Next: add --address 10.99.0.8 or 0.0.0.0",
          "10.99.0.8: served",
        ],
      ],
      stdout + stderr,
    );
    assert.match(stdout, /mount -t cifs \/\/10\.88\.0\.6\/photos /);
  });
});
