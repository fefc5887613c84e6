import assert from "node:assert/strict";
import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { CEPH_MARK_DOWN_CAPS } from "../../src/fence/ceph-cli.js";
import { packagePath } from "../../src/runtime/package-path.js";
import { missingPrograms } from "../lab/needs.js";
import { cephCluster, cephOutputs } from "../fence/ceph-maps.js";

const WITHIN_MS = 180_000;
const PATH = "/run/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const HOLDFAST = "node /run/program/bin/holdfast.js";
const INIT = `${HOLDFAST} init --host n1=192.0.2.1 --storage ceph --share demo`;
const INSTALL = `${HOLDFAST} install holdfast-cluster/n1`;

/** Stands in for `ceph`. Like the real one, it must be able to read its configuration and its keyring. */
const CEPH = `#!/bin/bash -e
conf=/etc/ceph/ceph.conf keyring=/etc/pve/priv/ceph.client.admin.keyring words=()
for word; do
  case $word in
    --conf=* | --keyring=*) declare "\${word#--}" ;;
    --*) ;;
    *) words+=("$word") ;;
  esac
done
cat "$conf" "$keyring" >/dev/null
set -- "\${words[@]}"
case $* in
  "auth get client.admin" | "auth get-or-create "*) echo "\${*:3}" ;;
  "config generate-minimal-conf") echo "# minimal" ;;
  "config set "*) echo "$5" >"/run/maps/config get $3 $4" ;;
  *) cat "/run/maps/$*" ;;
esac`;

/** A host of Proxmox VE in namespaces of its own, where all that `install` writes is in memory. It ends with its input. */
const HOST = `umask 022; ip link set lo up; ip address add 192.0.2.1/24 dev lo
mount --no-mtab -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/{bin,home,maps,program,cephfs,systemd/system}; touch /run/bin/node
mount --rbind "$PROGRAM" /run/program; mount --bind "$NODE" /run/bin/node
cp -a /etc /run/etc; mount --bind /run/etc /etc
for directory in /srv /mnt /var; do mount -t tmpfs -o mode=755 tmpfs $directory; done
echo "$CEPH" >/run/bin/ceph; cp /run/program/test/lab/systemctl.sh /run/bin/systemctl
printf '#!/bin/sh\\necho Status: enabled/running' >/run/bin/pve-firewall; chmod +x /run/bin/{ceph,systemctl,pve-firewall}
mkdir -p /etc/ceph /etc/pve/priv /var/log /srv/{holdfast,bound} /mnt/pve/cephfs
for file in ceph.conf priv/ceph.client.admin.keyring; do install -m 640 /dev/null /etc/pve/$file; done
ln -sf /etc/pve/ceph.conf /etc/ceph/ceph.conf
for point in /srv/holdfast /mnt/pve/cephfs; do bindfs -o subtype=ceph /run/cephfs $point; done
mount --bind /mnt/pve/cephfs /srv/bound
echo ready; read -r`;

describe("holdfast install on an imitation of a host that runs Ceph", function () {
  this.timeout(WITHIN_MS);
  let host: ChildProcessWithoutNullStreams | undefined;

  function shell(commands: string, input = "") {
    const enter = [
      `--target=${host?.pid}`,
      "--net",
      "--mount",
      `--pid=/proc/${host?.pid}/ns/pid_for_children`,
    ];
    const options = { env: { PATH, HOME: "/run/home" }, input, timeout: WITHIN_MS };
    return spawnSync("nsenter", [...enter, "bash", "--norc", "-ec", `cd; umask 022; ${commands}`], {
      ...options,
      encoding: "utf8",
    });
  }
  function must(commands: string, input = ""): string {
    const { status, stdout, stderr } = shell(commands, input);
    assert.equal(status, 0, stderr);
    return stdout;
  }
  const askUnit = (requests = "") =>
    JSON.parse(
      must(
        `setpriv --reuid holdfast --regid holdfast --clear-groups node /run/program/dist/test/deploy/monitor-client.js ${requests}`,
      ),
    ) as { warnings: string[]; responses: unknown[]; closed: string[] };

  before(async function () {
    const why = missingPrograms({ bindfs: "bindfs", "systemd-socket-activate": "systemd" });
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    const namespaces = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
    const env = { PATH, CEPH, PROGRAM: packagePath("."), NODE: process.execPath };
    host = spawn("unshare", [...namespaces, "bash", "--norc", "-euc", HOST], { env });
    assert.equal(String(await Promise.race([once(host.stdout, "data"), text(host.stderr)])), "ready\n");
    const cluster = cephCluster(["192.0.2.1", "192.0.2.2", "192.0.2.3"]);
    cluster.settings = { mon_election_timeout: 5, paxos_propose_interval: 1 };
    for (const [command, output] of Object.entries(cephOutputs(cluster)))
      must(`cat >'/run/maps/${command}'`, JSON.stringify(output));
    must(`${INIT} --mark-down`);
  });
  after(() => void host?.stdin.end());

  it("rejects Proxmox's own mount under another name, and a ceph.conf that the node cannot read", () => {
    for (const [edit, why] of [
      [
        "s|/srv/holdfast|/srv/bound|",
        /^holdfast: \w+: \/srv\/bound is on Proxmox VE's own mount \/mnt\/pve\/cephfs, .*\n$/,
      ],
      [
        "/ conf:/d",
        /^holdfast: \w+: holdfast cannot read \/etc\/ceph\/ceph.conf.* Next: set settings.fence.ceph.conf .*\n$/,
      ],
    ] as const) {
      const { status, stdout, stderr } = shell(
        `cp -r holdfast-cluster/n1 .; sed -i '${edit}' n1/*.yaml; ${HOLDFAST} install n1`,
      );
      assert.match(stderr, why);
      assert.deepEqual([status, stdout], [5, ""]);
    }
  });

  it("creates the fence's key and files, and only prints Ceph's settings and the firewall's rules", () => {
    const { stderr } = shell(INSTALL);
    // No node starts here: the imitation's mount is no Ceph client.
    assert.match(stderr, /^holdfast: \w+: fence.ceph: .* does not report its ceph.client_id/m);
    assert.match(stderr, /cluster.fw:\n {2}IN ACCEPT -p tcp -dport 7401,7501,445,443,7801\n/);
    assert.match(stderr, /--tune-storage, or run:\n {2}ceph config set mon mon_election_timeout 2\n.* 0.1\n/);
    assert.equal(
      must("cat /etc/holdfast/fence.keyring"),
      `client.holdfast-fence ${CEPH_MARK_DOWN_CAPS.join(" ")}\n`,
    );
    assert.equal(must("cat /run/maps/*election*"), "5");
    assert.equal(
      must("stat -c %U:%a /etc/holdfast/monitors /run/holdfast-monitors.sock"),
      "root:644\nholdfast:600\n",
    );
  });

  it("finds MicroCeph's files, and sets the settings on request", () => {
    const conf = "/var/snap/microceph/current/conf";
    must(`rm -r /etc/ceph/ceph.conf /etc/pve; mkdir -p -m 700 ${conf}; touch ${conf}/ceph.{conf,keyring}`);
    const { stdout, stderr } = shell(`${INSTALL} --tune-storage`);
    assert.match(stdout, /^(ceph config set .*\n){2}check the host/, stderr);
    assert.equal(must("cat /run/maps/config*"), "2\n0.1\n");
  });

  it("lets the service user close the connections to a monitor, and no others", function () {
    if (shell("zgrep -q 'CONFIG_INET_DIAG_DESTROY is not set' /proc/config.gz").status === 0) this.skip();
    const { warnings, responses, closed } = askUnit(
      "192.0.2.20 '' '*' 192.0.2.0/24 192.0.2.3:6800 '192.0.2.3 1 or dport = :6800' 192.0.2.2",
    );
    assert.deepEqual([warnings, responses.pop(), closed], [[], 2, ["192.0.2.2:3300", "192.0.2.2:6789"]]);
    for (const response of responses)
      assert.match(String(response), /does not list that monitor|is not a number/);
  });

  it("warns of a unit that does not run", () => {
    must("systemctl stop holdfast-monitors.socket");
    assert.match(
      askUnit().warnings.join(),
      /can add 40 s .* holdfast-monitors.socket failed .* install again$/,
    );
  });

  it("adds the remount unit to a host that lacks it, warns until fstab has the mount, and turns it off by one setting", () => {
    const install = `${HOLDFAST} install --remount-unit 2>&1`;
    const socket = "holdfast-remount.socket";
    must(
      `systemctl disable --now ${socket}; rm /etc/systemd/system/holdfast-remount* /etc/holdfast/{mount-point,remount.sh}`,
    );
    assert.match(
      must(install),
      /systemctl start holdfast-remount.socket\nwarning: .* Add it to \/etc\/fstab/,
    );
    assert.equal(
      must(
        "cd /etc/holdfast; cat mount-point; stat -c %U:%a mount-point remount.sh /run/holdfast-remount.sock",
      ),
      "/srv/holdfast\nroot:644\nroot:644\nholdfast:600\n",
    );
    must("echo none /srv/holdfast fuse.ceph ceph.id=n1 0 0 >>/etc/fstab");
    assert.equal(must(install), "n1: nothing to change\n");
    const edit = (script: string) => must(`sed -i '${script}' /etc/holdfast/node.yaml; ${install}`);
    assert.equal(edit("/^fence:/a\\  remount: false"), `systemctl disable --now ${socket}\n`);
    edit("/remount: false/d");
  });

  it("orders the mount after the network and before the node, and names a mount that a fence would end too", () => {
    const said = must(
      `mkdir /mnt/backup; mount --bind /srv/holdfast /mnt/backup; ${HOLDFAST} install --remount-unit 2>&1; umount /mnt/backup`,
    );
    assert.match(said, /^warning: remount: a fence would also end \/mnt\/backup, .* noshare /m);
    // systemd loads the units without running them.
    const loaded =
      must(`printf '[Mount]\\nWhat=ceph-fuse\\nWhere=/srv/holdfast\\nType=fuse.ceph-fuse\\n' >/run/systemd/system/srv-holdfast.mount
      SYSTEMD_LOG_LEVEL=debug systemd-analyze verify --man=no srv-holdfast.mount 2>/dev/null || true`);
    assert.match(loaded, /^\s+Before: holdfast.service /m);
    assert.match(loaded, /^\s+After: network-online.target /m);
    assert.doesNotMatch(loaded, /^\s+Before: local-fs.target /m);
  });

  it("lists the mounts below a share root for the remount unit, which acts on no other", () => {
    const second = "/srv/holdfast/our archive";
    must(`echo none '${second.replace(" ", "\\040")}' fuse.ceph ceph.id=n1 0 0 >>/etc/fstab
      echo none /mnt/pve/cephfs fuse.ceph ceph.id=admin 0 0 >>/etc/fstab; ${HOLDFAST} install --remount-unit`);
    assert.equal(must("cat /etc/holdfast/mount-point"), `/srv/holdfast\n${second}\n`);
    const ask = (point: string) =>
      shell("sh /etc/holdfast/remount.sh /etc/holdfast/mount-point", `${point}\n`).stdout;
    for (const point of ["/mnt/pve/cephfs", "/srv", "/srv/holdfast/..", "/srv/.*", "--help"])
      assert.match(ask(point), /does not list that mount point/, point);
    // The imitation of systemd does not know the escapes of /etc/fstab.
    assert.match(ask(second), /^systemd cannot mount \/srv\/holdfast\/our archive;/);
    must("findmnt /mnt/pve/cephfs; findmnt /srv/holdfast");
  });

  it("is undone by uninstall", () => {
    const said = must(`systemctl start holdfast-monitors.socket; ${HOLDFAST} uninstall`);
    assert.match(said, /ceph config rm mon mon_election_timeout/);
    assert.equal(must("find /etc/systemd/system -name '*holdfast*'; test ! -e /etc/holdfast"), "");
    assert.notEqual(shell("systemctl is-active holdfast-monitors.socket").status, 0);
  });
});
