// The program that programs.ts kills. It takes a lock or a key, says so, and stays. Arguments: kind, address, name.
import { connect, connectKeys } from "../../src/client/index.js";
import { holdAtEtcd } from "../etcd-cluster.js";
import { holdAtZooKeeper } from "../zookeeper-cluster.js";

const [kind, address = "", name = ""] = process.argv.slice(2);
const nodes = [address];

if (kind === "etcd") await holdAtEtcd(address, name);
else if (kind === "ZooKeeper") await holdAtZooKeeper(address, name);
else if (kind === "lock") await (await connect({ nodes })).lock(name, { timeoutMs: 60_000, watchdog: true });
else
  await connectKeys({ nodes, server: name, leaseMs: 60_000, watchdog: true }).claim(name, new Uint8Array(1));
console.log("has it");
