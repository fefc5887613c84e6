import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { CLUSTER_NAME } from "../lab/addresses.js";
import { Guest } from "../lab/guest/guest.js";
import { useLab } from "../lab/mocha.js";
import { describeBasics } from "./basics.js";
import { mount, onStorage, PACKAGES, script } from "./client.js";
import { LossyRelay } from "./lossy-relay.js";
import { withSlowCommits } from "./slow-commits.js";

// Under software emulation the work of failover.slow.test.ts would take far too long. These are the cases in which the kernels differ.
describe("the SMB client of Linux 6.12", function () {
  this.timeout(600_000);
  const lab = useLab({ storage: "local", virtualIp: true }, PACKAGES);
  let guest: Guest;

  before(async () => {
    guest = await Guest.start(lab().network, { kernel: "qemu" });
    await lab().untilReady();
  });

  describeBasics(lab, () => guest);

  it("makes, renames and deletes through an encrypted mount while commits are slow", async () => {
    await mount(guest, CLUSTER_NAME, "/sealed", "seal");
    const rounds =
      "for n in 1 2 3 4 5; do mkdir d; echo $n >d/f; mv d/f $n; rmdir d; stat $n >/dev/null; done; rm 1 2 3 4; sync 5";
    await withSlowCommits(lab(), () => script(guest, rounds, "/sealed"));
    assert.equal(readFileSync(onStorage(lab(), "5"), "utf8"), "5\n");
  });

  describe("when the response to a call is lost", () => {
    let relay: LossyRelay;

    before(async () => {
      relay = await LossyRelay.listen(lab().client.address, lab().nodes[0].address);
    });

    after(() => relay.close());

    /** The errors of a mkdir, a rename and an rmdir that are all done, each on a mount of its own. */
    async function errorsWith(name: string, ...options: string[]): Promise<string[]> {
      const exists = (path: string) => existsSync(onStorage(lab(), path));
      const calls: Record<string, () => boolean> = {
        [`mkdir "${name}"`]: () => exists(name),
        [`rename "${name}", "${name}-moved"`]: () => exists(`${name}-moved`),
        [`rmdir "${name}-moved"`]: () => !exists(`${name}-moved`),
      };
      const errors = [];
      for (const [call, isDone] of Object.entries(calls)) {
        // After a reconnect the client may go to the node's own address.
        await mount(guest, lab().client.address, "/lossy", ...options);
        relay.loseWhen = isDone;
        const program = `${call} or print grep { $!{$_} } keys %!`;
        errors.push(await guest.must(["perl", "-e", program], { cwd: "/lossy" }));
        assert.deepEqual([isDone(), relay.loseWhen], [true, null]);
        await guest.must(["umount", "/lossy"]);
      }
      return errors;
    }

    it("with `hard`, repeats it as a new call whatever `retrans` says, and fails as the manual says", async () => {
      assert.deepEqual(await errorsWith("hard", "retrans=10"), ["EEXIST", "ENOENT", "ENOENT"]);
    });

    it("with `soft,retrans=N`, marks it as a replay, which succeeds", async () => {
      assert.deepEqual(await errorsWith("soft", "soft", "retrans=10"), ["", "", ""]);
    });
  });
});
