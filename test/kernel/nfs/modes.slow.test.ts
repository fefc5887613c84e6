import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withGroup, withIds } from "../../../src/auth/users/users-file.js";
import { access } from "../../../src/wire/access.js";
import { CLUSTER_NAME, PORTS, VIRTUAL_IP } from "../../lab/addresses.js";
import type { Guest } from "../../lab/guest/guest.js";
import { mountNfs, nfsClientPrograms, startNfsClient } from "../../lab/guest/nfs-mount.js";
import { type Lab, PASSWORD } from "../../lab/lab.js";
import { useLab } from "../../lab/mocha.js";
import { CHECKOUT } from "../../lab/network.js";
import { WITHIN_MS } from "../../lab/processes.js";
import { TcpSmbClient } from "../../lab/smb.js";
import { OPEN_DIRECTORY } from "../../protocols/smb/requests.js";
import { SERVICE_ID } from "../../service-user.js";
import { repeats, seedOr } from "../../soak.js";
import { until } from "../../until.js";
import { script } from "../client.js";
import { delegationCase } from "./delegations.js";
import { type Attempt, overGrpc, overSmb, overWebdav } from "./other-protocols.js";

const PROGRAM = ["python3", "-c", readFileSync(join(CHECKOUT, "test", "kernel", "nfs", "modes.py"), "utf8")];
const SEED = seedOr(1);
const SEQUENCES = repeats(2, 20);
const STEPS = 400;

/** Linux's own server, for the directory /old. Debian's configuration would make it ignore the groups of a request. */
const LINUX_SERVER = `
  rm -f /etc/nfs.conf; modprobe nfsd; mount -t tmpfs tmpfs /var/lib/nfs; mkdir /var/lib/nfs/v4recovery /old; touch /var/lib/nfs/etab
  mount -t tmpfs tmpfs /old; mkdir /old/tree; mount -t nfsd nfsd /proc/fs/nfsd; echo 10 >/proc/fs/nfsd/nfsv4gracetime
  exportfs -o rw,fsid=0,no_root_squash,no_subtree_check 127.0.0.1:/old
  rpc.mountd --no-nfs-version 3; rpc.nfsd --no-nfs-version 3 2`;

type Table = Record<string, string>;

async function tableOf(host: { must(words: string[]): Promise<string> }, ...words: string[]): Promise<Table> {
  return JSON.parse(await host.must([...PROGRAM, ...words])) as Table;
}

/** As modes.py has them. */
function giveIds({ usersFile }: Lab): void {
  let text = readFileSync(usersFile, "utf8");
  for (const [name, uid] of Object.entries({ anna: 2001, ben: 2002 }))
    text = withGroup(withIds(text, name, { uid, gid: uid }), name, { name: "staff", gid: 3000 });
  writeFileSync(usersFile, withGroup(text, "ben", { name: "sales", gid: 3001 }));
}

function importFiles(lab: Lab, ...flags: string[]): Promise<string> {
  const words = [
    "import",
    "files",
    "--modes",
    join(lab.mountPoint, "old"),
    "--node-user",
    `${SERVICE_ID}:${SERVICE_ID}`,
  ];
  return lab.nodes[0].host.must([...lab.holdfast, ...words, "--apply", ...flags]);
}

describe("a share with modes, beside Linux itself", function () {
  this.timeout(1_800_000);
  let guest: Guest;
  let planted: Table;
  let rights: Table;
  const lab = useLab(
    {
      storage: "local",
      virtualIp: true,
      servesNfs: true,
      shares: ["demo", "old"].map((name) => ({
        name,
        modes: true,
        ...(name === "demo" && { snapshots: ".snap" }),
        nfs: [{ from: "10.77.0.0/24", squash: "none" }],
      })),
      // A loaded machine must not cost a node its lease, nor a host the virtual IP.
      config: () => ({ options: { leaseMs: 8_000, tickMs: 50, readyTimeoutMs: 5_000 } }),
      async prepare(lab) {
        giveIds(lab);
        planted = await tableOf(lab.nodes[0].host, "plant", `${SEED}`, join(lab.mountPoint, "old"));
        await importFiles(lab);
      },
    },
    { ...nfsClientPrograms(), python3: "python3", "qemu-img": "qemu-utils", exportfs: "nfs-kernel-server" },
  );

  before(async () => {
    guest = await startNfsClient(lab().network, 1);
    await script(guest, `${LINUX_SERVER}; echo 1 >/proc/sys/fs/protected_hardlinks`);
    await mountNfs(guest, "127.0.0.1:/", "/linux");
    await lab().untilReady();
    for (const share of ["demo", "old"])
      await mountNfs(guest, `${CLUSTER_NAME}:/${share}`, `/holdfast/${share}`);
  });

  it("a delegated file is opened and locked without a request, by those whom its mode allows", async () => {
    for (const name of ["counts", "modes"]) await delegationCase(guest, [name, "/holdfast/demo"]);
  });

  it(`random calls of four users get the results of a local file system, also through a kill (${SEQUENCES} × ${STEPS})`, async () => {
    for (let seed = SEED; seed < SEED + SEQUENCES; seed++) {
      const words = [
        "compare",
        `${seed}`,
        `${STEPS}`,
        `/run/${seed}`,
        `/linux/${seed}`,
        `/holdfast/demo/${seed}`,
      ];
      const node = await until("a host has the virtual IP", WITHIN_MS, () => lab().virtualIpOwner());
      const { stdio, result } = guest.spawn([...PROGRAM, ...words], { timeoutMs: 600_000 });
      if (seed % 2 === 0) {
        // The program prints an empty line after a third of its calls.
        await Promise.race([once(stdio, "data"), result]);
        await node.kill();
        await result;
        node.start();
        await lab().untilReady();
      }
      assert.equal((await result).stderr, "");
      const { differences, outcomes, trees } = JSON.parse((await result).stdout) as {
        differences: string[];
        outcomes: object;
        trees: Table[];
      };
      assert.deepEqual(differences, [], `seed ${seed}`);
      assert.deepEqual(trees[2], trees[0]);
      for (const outcome of ["ok", "EACCES", "EPERM"]) assert.ok(outcome in outcomes, outcome);
    }
  });

  it("each user can do in an imported tree what Linux's own server has allowed there", async () => {
    assert.deepEqual(await tableOf(guest, "plant", `${SEED}`, "/old/tree"), planted);
    rights = await tableOf(guest, "rights", "/linux/tree");
    assert.deepEqual(await tableOf(guest, "labels", "/holdfast/old"), planted);
    assert.deepEqual(await tableOf(guest, "rights", "/holdfast/old"), rights);
  });

  const others = [
    ["SMB", 2001, () => overSmb("anna", "old")],
    ["SMB", 2002, () => overSmb("ben", "old")],
    ["WebDAV", 2001, () => overWebdav("anna", "old")],
    ["WebDAV", 2002, () => overWebdav("ben", "old")],
    ["gRPC", 65_534, () => overGrpc(lab().endpoints, "old")],
  ] as const;
  for (const [protocol, uid, connect] of others)
    it(`uid ${uid} can do the same over ${protocol}`, async () => {
      const client = await connect();
      try {
        for (const [key, result] of Object.entries(rights)) {
          const [who, attempt, path = ""] = key.split(" ");
          const label = planted[path] ?? "";
          if (who !== `${uid}` || !/^[-d]/.test(label)) continue;
          const isAllowed = await client.tries(attempt as Attempt, path);
          // These protocols honour the read-only attribute, and their listings need the search permission too.
          const mayGetLess =
            attempt === "list" ? !/^d(..[xst]){3}/.test(label) : attempt === "write" && label[2] !== "w";
          if (isAllowed || !mayGetLess) assert.equal(isAllowed, result === "ok", `${key} (${label})`);
        }
      } finally {
        await client.close();
      }
    });

  it("a copy over WebDAV is as private as its original", async () => {
    await script(
      guest,
      "mkdir home; mkdir -m 700 home/ssh; (umask 77; echo key >home/ssh/key); chown -R 2001 home",
      "/holdfast/demo",
    );
    const headers = { authorization: `Basic ${btoa(`anna:${PASSWORD}`)}`, destination: "/demo/home/copy" };
    assert.equal(
      (await fetch(`http://${VIRTUAL_IP}:${PORTS.dav}/demo/home/ssh`, { method: "COPY", headers })).status,
      201,
    );
    assert.equal(
      await script(guest, "stat -c '%a %u' copy copy/key", "/holdfast/demo/home"),
      "700 2001\n600 2001\n",
    );
  });

  it("sed -i and mv work beside an SMB client that shares deletion", async () => {
    const run = (commands: string) => script(guest, commands, "/holdfast/demo");
    await run("mkdir -p team/watched; echo old >team/plan; chown -R 2001 team");
    const smb = await TcpSmbClient.connect(VIRTUAL_IP);
    try {
      await smb.negotiate();
      await smb.logon("anna");
      await smb.connectTree("demo");
      assert.equal((await smb.create("team\\watched", OPEN_DIRECTORY)).status, 0);
      assert.equal((await smb.create("team\\plan", { access: access.readData })).status, 0);
      assert.equal(await run("sed -i s/old/new/ team/plan; mv team moved; cat moved/plan"), "new\n");
    } finally {
      smb.socket.destroy();
    }
  });

  it("a user copies her files out of a snapshot, which find does not enter, also after a kill", async () => {
    const as = (uid: number) => `setpriv --reuid ${uid} --regid ${uid} --clear-groups`;
    const run = (commands: string) => script(guest, commands, "/holdfast/demo");
    await run("mkdir -m 700 anna; echo one >anna/kept; echo two >anna/deleted; chown -R 2001:2001 anna");
    assert.equal(await run("ls .holdfast-snapshots"), "");
    // Hard links have the live files' inode numbers, as a real snapshot has.
    const take = 'cd "$0" && mkdir -p .snap/2026-01-31-2300 && cp -al anna .snap/2026-01-31-2300';
    await lab().nodes[0].host.must(["sh", "-c", take, join(lab().mountPoint, "demo")]);
    const old = ".holdfast-snapshots/*/anna";
    assert.equal(
      await run(`rm anna/deleted; find . -maxdepth 4 -name deleted; ls ${old}`),
      "deleted\nkept\n",
    );
    assert.match(await run(`! ${as(2002)} cat ${old}/deleted 2>&1`), /Permission denied/);
    assert.match(await run(`! ${as(2001)} touch ${old}/deleted 2>&1`), /Read-only file system/);

    const node = await until("a host has the virtual IP", WITHIN_MS, () => lab().virtualIpOwner());
    const copy = `cd /holdfast/demo/${old}; exec 3<kept; echo; read go; cat <&3; ${as(2001)} cp -p * /holdfast/demo/anna`;
    const { stdio, result } = guest.spawn(["sh", "-ec", copy], { timeoutMs: 120_000 });
    await Promise.race([once(stdio, "data"), result]);
    const holders = await lab().cli("handles", "--path", "demo:/.holdfast-snapshots");
    assert.match(holders.stdout, / uid:0 +10\.77\.0\.\d+ /);
    await node.kill();
    stdio.write("\n");
    const { stdout, stderr } = await result;
    node.start();
    assert.deepEqual([stdout, stderr], ["\none\n", ""]);
    assert.equal(await run("stat -c %u anna/deleted; cat anna/deleted"), "2001\ntwo\n");
    await lab().untilReady();
  });

  it("qemu-img preallocates and maps a disk image, which is trimmed through a kill", async () => {
    await mountNfs(guest, `${CLUSTER_NAME}:/demo`, "/holdfast/v4.2", ["vers=4.2", "nosuid", "nodev"]);
    const run = (commands: string) => script(guest, commands, "/holdfast/v4.2");
    const mebibytes = () =>
      statSync(lab().nodes[0].host.path(join(lab().mountPoint, "demo", "image"))).blocks >> 11;
    await run("qemu-img create -f raw -o preallocation=falloc image 8M");
    assert.equal(mebibytes(), 8);
    await run("qemu-io -f raw -c 'write -P 7 0 2M' image");
    const node = await until("a host has the virtual IP", WITHIN_MS, () => lab().virtualIpOwner());
    await Promise.all([
      run("qemu-io -f raw -d unmap -c 'discard 1M 7M' -c 'read -P 7 0 1M' image"),
      node.kill(),
    ]);
    node.start();
    assert.equal(mebibytes(), 1);
    const extents = JSON.parse(await run("qemu-img map -f raw --output=json image")) as {
      length: number;
      data: boolean;
    }[];
    assert.deepEqual(
      extents.map(({ length, data }) => [length >> 20, data]),
      [
        [1, true],
        [7, false],
      ],
    );
  });

  it("moving out gives back every owner and mode", async () => {
    await script(guest, "umount /holdfast/*");
    await Promise.all(lab().nodes.map((node) => node.kill()));
    await importFiles(lab(), "--reverse");
    const labels = await tableOf(lab().nodes[0].host, "labels", join(lab().mountPoint, "old"));
    assert.deepEqual(
      Object.fromEntries(Object.entries(labels).filter(([path]) => !path.startsWith(".holdfast"))),
      planted,
    );
  });
});
