import assert from "node:assert/strict";
import { completeKeepalived, keepalivedConf } from "../../src/cli/deploy/keepalived.js";
import { KEEPALIVED, WakeUpGuard } from "../../src/node/virtual-ips/wake-up-guard.js";
import { VIRTUAL_IPS } from "../lab/addresses.js";
import { labPlan } from "../lab/plan.js";

const setting = (scope: string) => `/proc/sys/net/ipv4/conf/${scope}/arp_announce`;
const PID_FILE = "/run/keepalived.pid";

for (const count of [1, 3])
  describe(`the warnings of a host with ${count} virtual IPs that would disturb clients after a pause`, () => {
    const virtualIps = VIRTUAL_IPS.slice(0, count);
    const plan = labPlan({ hasVirtualIp: true, virtualIps });
    const host = plan.hosts[0] ?? assert.fail("the plan has no host");
    const conf = completeKeepalived(keepalivedConf(plan, host, "/run"), () => ({
      name: "eth0.7",
      prefix: 24,
    }));

    /** The codes after each of two checks, on a host that lacks the setting, and the rules for its last address. */
    async function codes(changed: Record<string, string>, held = virtualIps.slice(-1)): Promise<string[]> {
      const files: Record<string, string> = {
        [KEEPALIVED]: conf,
        [PID_FILE]: "412\n",
        [setting("all")]: "0\n",
        [setting("eth0.7")]: "0\n",
        ...changed,
      };
      const guard = new WakeUpGuard({
        read: async (path) => files[path] ?? "",
        sends: async (address) => address === virtualIps.at(-1),
      });
      const check = () => guard.check(held).then(() => guard.conditions().map(({ code }) => code));
      assert.deepEqual(await check(), [], "keepalived gets a moment");
      return check();
    }

    it("name both halves", async () => {
      assert.deepEqual(await codes({}), ["VRRP_RULES_MISSING", "ARP_ANNOUNCE_UNSET"]);
    });

    it("leave arp_announce out if it is set for the interface or for all, or the host has no address", async () => {
      for (const scope of ["all", "eth0.7"])
        assert.deepEqual(await codes({ [setting(scope)]: "2\n" }), ["VRRP_RULES_MISSING"]);
      assert.deepEqual(await codes({}, []), ["VRRP_RULES_MISSING"]);
    });

    it("leave the rules out if they are those of 0.4.0, which cannot be seen", async () => {
      const older = conf.replace(/udp dport 9 drop/, "");
      assert.deepEqual(await codes({ [KEEPALIVED]: older }), ["ARP_ANNOUNCE_UNSET"]);
    });

    it("are none while keepalived is stopped, or has a configuration of the operator's", async () => {
      assert.deepEqual(await codes({ [PID_FILE]: "" }), []);
      assert.deepEqual(await codes({ [KEEPALIVED]: "vrrp_instance own {}" }), []);
    });
  });
