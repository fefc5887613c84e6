import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { CLUSTER_NAME } from "../lab/addresses.js";
import { Guest } from "../lab/guest/guest.js";
import type { Lab } from "../lab/lab.js";
import { useLab } from "../lab/mocha.js";
import { mount, PROGRAMS, script } from "./client.js";

/** Each ends with a check of its own result. /tmp/tree is a small source tree. */
const WORK: Readonly<Record<string, string>> = {
  tar: "tar -C /tmp -c tree | tar -x --no-same-owner; diff -r /tmp/tree tree",
  rsync:
    "rsync -rt /tmp/tree/ copy; diff -r /tmp/tree copy; test -z \"$(rsync -rti /tmp/tree/ copy | grep '^>')\"",
  git: `git init -q --template= repo; cd repo; cp -r /tmp/tree/1 .; git add .
    git -c user.name=test -c user.email=test@example.org commit -qm first; git fsck --strict; git diff --exit-code HEAD`,
  fio: "fio --name=verify --size=2M --bs=16k --rw=randwrite --ioengine=psync --verify=crc32c --verify_fatal=1 --verify_state_save=0 --end_fsync=1 --thread",
};

const SQLITE = `sqlite3 db 'create table t(n); insert into t values (1); insert into t values (2); insert into t values (3)'
  sqlite3 db 'pragma integrity_check; select sum(n) from t'`;

/** A writer keeps the file open, with its bytes in its cache, while a client at another node appends. */
const APPEND = "exec 3>>/a/$0; echo first >&3; echo second >>/b/$0; exec 3>&-";

/** Holds up every commit for longer than a request may take without an interim response, and for less than an election. */
async function withSlowCommits(lab: Lab, work: () => Promise<unknown>): Promise<void> {
  const served = await lab.virtualIpOwner();
  const others = lab.nodes.filter((node) => node !== served);
  let isOver = false;
  const working = work().finally(() => (isOver = true));
  working.catch(() => undefined);
  while (!isOver) {
    for (const signal of ["SIGSTOP", "SIGCONT"] as const) {
      for (const node of others) node.process?.kill(signal);
      await sleep(signal === "SIGSTOP" ? 40 : 20);
    }
  }
  await working;
}

describe("the Linux kernel's SMB client", function () {
  this.timeout(600_000);
  const lab = useLab({ storage: "local", virtualIp: true }, PROGRAMS);
  const stored = (path: string) =>
    readFileSync(lab().nodes[0].host.path(`${lab().mountPoint}/demo/${path}`), "utf8");

  for (const [i, kernel] of (["uml", "qemu"] as const).entries())
    describe(kernel === "uml" ? "Linux 6.1" : "Linux 6.12", () => {
      let guest: Guest;
      const work = (point: string, name: string, text: string) =>
        script(guest, `mkdir -p ${name}; cd ${name}; ${text}`, point);

      before(async () => {
        guest = await Guest.start(lab().network, { kernel, name: kernel, address: `10.77.0.${30 + i}` });
        await lab().untilReady();
        await mount(guest, CLUSTER_NAME, "/plain");
        await mount(guest, CLUSTER_NAME, "/sealed", "seal");
        await mount(guest, lab().nodes[0].address, "/a");
        await mount(guest, lab().nodes[1].address, "/b");
        await script(
          guest,
          "for d in 1 2; do mkdir -p /tmp/tree/$d; for f in 1 2 3 4; do seq $d$f$f >/tmp/tree/$d/$f; done; done",
        );
      });

      after(() => guest.host.powerOff());

      it("mounts the virtual IP by name, and writes a file", async () => {
        await guest.must(["dd", `of=/plain/${kernel}`, "conv=fsync"], { input: "from the kernel" });
        assert.equal(stored(kernel), "from the kernel");
        const { code, stderr } = await guest.run(["cat", "/plain/absent"]);
        assert.deepEqual([code, stderr], [1, "cat: /plain/absent: No such file or directory\n"]);
      });

      it("appends behind what a mount at another node has cached", async () => {
        for (let round = 0; round < 3; round++) {
          const name = `${kernel}-log-${round}`;
          await guest.must(["bash", "-ec", `${APPEND}; sync /a/$0 /b/$0`, name]);
          assert.equal(stored(name), "first\nsecond\n");
        }
      });

      it("keeps a mount at another node out of a locked file", async () => {
        const name = `${kernel}-locked`;
        const held = `exec 3>/a/${name}; flock 3; flock -n /b/${name} true || echo refused; flock -u 3; flock -n /b/${name} echo granted`;
        assert.equal(await script(guest, held), "refused\ngranted\n");
      });

      it("makes, renames and deletes through an encrypted mount while commits are slow", async () => {
        const rounds =
          "for n in 1 2 3 4 5; do mkdir d; echo $n >d/f; mv d/f $n; rmdir d; stat $n >/dev/null; done; rm 1 2 3 4; sync 5";
        await withSlowCommits(lab(), () => work("/sealed", `${kernel}-slow`, rounds));
        assert.equal(stored(`${kernel}-slow/5`), "5\n");
      });

      // Under software emulation these would take minutes, and the two kernels do not differ in them.
      if (kernel === "qemu") return;

      for (const point of ["/plain", "/sealed"])
        for (const [name, text] of Object.entries(WORK))
          it(`runs ${name} on ${point}`, () => work(point, `${point.slice(1)}-work`, text));

      it("runs SQLite with nobrl, plain and encrypted", async () => {
        for (const more of [[], ["seal"]]) {
          await mount(guest, CLUSTER_NAME, `/nobrl${more.length}`, "nobrl", ...more);
          assert.equal(await work(`/nobrl${more.length}`, `sqlite-${more.length}`, SQLITE), "ok\n6\n");
        }
      });
    });
});
