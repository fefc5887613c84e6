import { checkPlan, type Plan, STANDARD_PORTS } from "../../src/cli/deploy/plan.js";
import { SERVICE_ID } from "../service-user.js";
import { ADDRESSES, CLIENT_VIRTUAL_IPS, forClients, NODE_NAMES, PORTS, VIRTUAL_IP } from "./addresses.js";

/** The lab as `holdfast init` would describe it in cluster.yaml. */
export function labPlan({
  hasVirtualIp = false,
  virtualIps = [VIRTUAL_IP],
  mount = "/srv/holdfast",
  settings = {},
}): Plan {
  const hasClientNetwork = virtualIps.some((address) => CLIENT_VIRTUAL_IPS.includes(address));
  const plan = {
    name: "lab",
    hosts: NODE_NAMES.map((name, i) => ({
      name,
      address: ADDRESSES[name],
      ...(hasClientNetwork && { clientAddress: forClients(ADDRESSES[name]) }),
      raftId: i + 1,
    })),
    lastRaftId: NODE_NAMES.length,
    ...(hasVirtualIp ? { virtualIp: virtualIps, vrrp: {} } : {}),
    ports: { ...STANDARD_PORTS, ...PORTS },
    storage: "other",
    mount,
    uid: SERVICE_ID,
    settings,
  };
  return checkPlan(plan, "correct the lab's plan");
}
