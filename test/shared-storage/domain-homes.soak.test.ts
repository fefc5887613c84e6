import assert from "node:assert/strict";
import { join } from "node:path";
import { addHome, addHomeShare } from "../integration/home-in-browser.js";
import { bash, script } from "../kernel/client.js";
import { ADDRESSES, PORTS, VIRTUAL_IP } from "../lab/addresses.js";
import { DOMAIN_PASSWORD, DOMAIN_PROGRAMS, LabDomain, SERVER_NAME } from "../lab/domain.js";
import { Guest } from "../lab/guest/guest.js";
import { PASSWORD } from "../lab/lab.js";
import { commandsOf } from "../lab/manual.js";
import { useLab } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { until } from "../until.js";
import { PROGRAMS } from "./same-hosts/site.js";

interface Person {
  readonly uid: string;
  readonly gid: string;
  readonly tickets: string;
}

/** No pause is measured here, and a controller, a guest and a browser share the machine with the nodes. */
const TIMING = {
  leaseMs: 10_000,
  leaseMarginMs: 1_000,
  leaseHeartbeatMs: 1_000,
  tickMs: 100,
  proposalTimeoutMs: 20_000,
};

const domainStep = (heading: string) => commandsOf("operating/domain", heading)[0];
const shareStep = (heading: string) => commandsOf("operating/shares", heading)[0];

describe("the guides' home share for users of a domain, on CephFS", function () {
  this.timeout(6 * WITHIN_MS);
  const lab = useLab(
    {
      storage: "ceph",
      virtualIp: true,
      servesNfs: true,
      async prepare({ network, directory, client, nodes }) {
        domain = await LabDomain.start({ network, directory, client, nodes, serverAddress: VIRTUAL_IP });
        await domain.controller.must(["bash", "-ec", domainStep("1.")]);
        const joining = ["2.", "NTLM through winbind", "Uids and groups"].map(domainStep).join("\n");
        await Promise.all(
          nodes.map(async ({ host }) => {
            await host.must(["bash", "-ec", joining], { env: { PASSWD: DOMAIN_PASSWORD } });
            await domain.startWinbind(host);
            await domain.addNssLibrary(host);
          }),
        );
      },
      config: ({ address }) => ({
        options: TIMING,
        domain: { name: "OFFICE", keytab: "/etc/holdfast/files.keytab", winbind: true },
        hostIds: true,
        console: { listen: `${address}:7801`, operators: ["anna"] },
      }),
    },
    { ...PROGRAMS, ...DOMAIN_PROGRAMS, smbclient: "smbclient", chromium: "chromium", setfattr: "attr" },
  );
  let domain: LabDomain;
  let guest: Guest;
  let anna: Person, ben: Person;
  let snapshot = "";
  const onClient = (commands: string) => lab().client.run(["bash", "-c", commands]);

  /** Runs a guide's commands on n1, where their `ssh` leads too. */
  function operator(commands: string): Promise<string> {
    const { holdfast, mountPoint, endpoints, nodes } = lab();
    const functions = `holdfast() { ${holdfast.join(" ")} "$@"; }; ssh() { shift; "$@"; }`;
    return nodes[0].host.must(
      ["bash", "-ec", `${functions}\n${commands.replaceAll("/srv/holdfast", mountPoint)}`],
      { env: { HOLDFAST_ENDPOINTS: endpoints.join() }, timeoutMs: 2 * WITHIN_MS },
    );
  }

  /** These three return all that the client has printed. */
  async function nfs({ uid, gid }: Person, commands: string, groups = gid): Promise<string> {
    const ids = [`--reuid=${uid}`, `--regid=${gid}`, `--groups=${groups}`];
    const { stdout, stderr } = await guest.run(["setpriv", ...ids, ...bash(commands)]);
    return stdout + stderr;
  }
  async function smb({ tickets }: Person, commands: string, share = "home"): Promise<string> {
    const smbclient = `smbclient --use-kerberos=required -N //${SERVER_NAME}/${share} -c '${commands}'`;
    return (await onClient(`KRB5CCNAME=${tickets} ${smbclient} 2>&1`)).stdout;
  }
  async function dav({ tickets }: Person, path: string, options = ""): Promise<string> {
    const curl = `curl -sSf --negotiate -u : --noproxy '*' ${options}`;
    return (
      await onClient(`KRB5CCNAME=${tickets} ${curl} http://${SERVER_NAME}:${PORTS.dav}/home/${path} 2>&1`)
    ).stdout;
  }

  async function savesAsHerOwn(name: string): Promise<void> {
    assert.match(await smb(anna, `put text anna/${name}`), /^putting file/m);
    assert.equal(await dav(anna, `anna/${name}.dav`, "-T text"), "");
    assert.equal(
      await nfs(anna, `for file in /home/anna/${name}{,.dav}; do stat -c '%u:%g %a' $file; cat $file; done`),
      `${anna.uid}:${anna.gid} 600\nsecret\n`.repeat(2),
    );
  }

  async function onlySheReads(): Promise<void> {
    const ways = [
      [smb, "get anna/letter -", /ACCESS_DENIED/],
      [smb, `get ${snapshot}/anna/letter -`, /ACCESS_DENIED/],
      [nfs, "cat /home/anna/letter", /Permission denied/],
      [nfs, `cat /home/.holdfast-snapshots/${snapshot}/anna/letter`, /Permission denied/],
      [dav, "anna/letter", /error: 403/],
    ] as const;
    for (const [client, request, denial] of ways) {
      assert.match(await client(anna, request), /^secret$/m);
      assert.match(await client(ben, request), denial);
    }
    for (const directory of [`.holdfast-snapshots/${snapshot}`, ".snap/monday"])
      assert.match(await dav(ben, `${directory}/anna/letter`), /error: 40[034]/);
    assert.match(await smb(ben, "del anna/letter"), /ACCESS_DENIED/);
    assert.match(await smb(ben, "put text ben/letter"), /^putting file/m);
  }

  it("gets the same ids from all hosts", async () => {
    await operator("echo secret >text");
    const person = async (name: string) => {
      const [uid = "", gid = ""] = (await operator(`getent passwd 'OFFICE\\${name}'`)).split(":").slice(2);
      return { uid, gid, tickets: await domain.kinit(name) };
    };
    [anna, ben] = [await person("anna"), await person("ben")];
    // Not of anna: the command would tell all hosts of her before the failover.
    assert.match(
      await operator("holdfast users show 'OFFICE\\ben'"),
      new RegExp(`(\\nn\\d +${ben.uid}:${ben.gid} .*){3}`),
    );
  });

  it("is added by commands", async () => {
    const listing = await operator(shareStep("A home share"));
    guest = await Guest.start(lab().network, { kernel: "uml", address: "10.77.0.50" });
    await script(guest, commandsOf("operating/setting-up", "Home directories").at(-1) ?? "false");
    assert.match(listing, /OFFICE\\anna/);
  });

  it("is added in the browser", async () => {
    await operator(shareStep("A home share").replace(/home\n[^]*/, "people"));
    const { chromium } = await import("playwright-core");
    const browser = await chromium.launch({
      executablePath: process.env["CHROMIUM"] ?? "/usr/bin/chromium",
      args: ["--disable-gpu", "--disable-background-networking", "--no-proxy-server"],
    });
    try {
      const page = await browser.newPage({ httpCredentials: { username: "anna", password: PASSWORD } });
      const pictures = process.env["PICTURES"];
      const picture = (name: string) => async () =>
        pictures && page.screenshot({ path: join(pictures, `${name}.png`), fullPage: true });
      await page.goto(`http://${ADDRESSES.n1}:7801/`);
      await addHomeShare(
        page,
        { name: "people", network: "10.77.0.0/24", snapshots: ".snap", exists: true },
        picture("share"),
      );
      for (const name of ["anna", "ben"])
        await addHome(page, "people", name, `OFFICE\\${name}`, picture(name));
      await page.getByRole("row").filter({ hasText: "OFFICE\\ben" }).waitFor();
      await picture("homes")();
    } finally {
      await browser.close();
    }
    assert.match(await smb(anna, "put text anna/letter", "people"), /^putting file/m);
    assert.match(await smb(ben, "ls anna/*", "people"), /ACCESS_DENIED/);
    await script(guest, `mount -t nfs -o vers=4.1 ${VIRTUAL_IP}:/people /mnt`);
    assert.equal(await nfs(anna, "cat /mnt/anna/letter"), "secret\n");
  });

  it("gives a user her files over every protocol, and denies them to another, also in snapshots", async () => {
    await savesAsHerOwn("letter");
    assert.equal(await nfs(anna, "cd /home/anna; mkdir -m 750 thesis; cp -p letter thesis/one"), "");
    await operator(shareStep("Quotas and snapshots"));
    snapshot = (await nfs(anna, "ls /home/.holdfast-snapshots")).trim();
    assert.match(snapshot, /^@GMT-\S+$/);
    await onlySheReads();
  });

  it("counts a nested group of hers that NFS has no room for", async () => {
    await operator("holdfast files mkdir home:/staff --owner 'root:OFFICE\\staff' --mode 770");
    const sixteen = Array.from({ length: 16 }, (_, i) => 5000 + i).join();
    assert.equal(await nfs(anna, "touch /home/staff/plan", sixteen), "");
    assert.match(await nfs(ben, "ls /home/staff", sixteen), /Permission denied/);
    assert.match(await smb(anna, "ls staff/*"), /plan/);
  });

  it("stays so through a failover while the controller is stopped, and then without winbind", async () => {
    // From here on, each smbclient first waits 20 s for the controller's DNS.
    await domain.stop();
    await (await until("one host has the virtual IP", WITHIN_MS, () => lab().virtualIpOwner())).kill();
    await until("another host serves", 2 * WITHIN_MS, async () => {
      const printed = await smb(anna, "ls", "demo");
      return printed.includes("blocks available");
    });
    await script(guest, "echo 3 >/proc/sys/vm/drop_caches");
    await savesAsHerOwn("second");
    await onlySheReads();
    for (const { host } of lab().nodes) host.signal(/^winbindd/, "SIGKILL");
    const { stdout } = await lab().cli("users", "show", "OFFICE\\anna");
    assert.match(stdout, new RegExp(`${anna.uid}:${anna.gid} .* not found`));
    await savesAsHerOwn("third");
    await onlySheReads();
  });

  it("gives her a deleted file back, and the operator a directory, and shows her quota", async () => {
    assert.equal(
      await nfs(
        anna,
        `cd /home/anna; rm -r letter thesis; cp -p /home/.holdfast-snapshots/${snapshot}/anna/letter .; cat letter`,
      ),
      "secret\n",
    );
    await operator("holdfast files restore home:/anna/thesis");
    await script(guest, "echo 3 >/proc/sys/vm/drop_caches");
    assert.equal(
      await nfs(anna, "cd /home/anna; stat -c '%u %a' letter thesis thesis/one; cat thesis/one"),
      `${anna.uid} 600\n${anna.uid} 750\n${anna.uid} 600\nsecret\n`,
    );
    assert.match(await nfs(anna, "df -h --output=size /home/anna"), /\b20G$/m);
  });
});
