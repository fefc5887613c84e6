import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import zookeeper from "node-zookeeper-client";
import { freeBasePort } from "./ports.js";
import { Child, waitFor } from "./processes.js";

/** Of Debian's package `zookeeper`. */
const JAR = "/usr/share/java/zookeeper.jar";

/** A real three-node ZooKeeper. */
export interface ZooKeeperCluster {
  /** Client addresses of all, the leader's first. */
  readonly addresses: readonly string[];
  readonly leader: Child;
  /** A client with a session of its own at a member, the leader being 0. Its function takes a lock and releases it. */
  locker(member: number): Promise<(name: string) => Promise<void>>;
  stop(): Promise<void>;
}

/** Starts three members with the timing of Debian's configuration, and fsync on. Null if ZooKeeper is not installed. */
export async function startZooKeeper(directory: string): Promise<ZooKeeperCluster | null> {
  if (!existsSync(JAR)) return null;
  const base = await freeBasePort([0, 1, 2, 10, 11, 12, 20, 21, 22]);
  const members = [0, 1, 2];
  const children = members.map((i) => {
    const data = join(directory, `z${i}`);
    mkdirSync(data, { recursive: true });
    writeFileSync(join(data, "myid"), `${i + 1}`);
    const settings = [
      ...["tickTime=2000", "initLimit=10", "syncLimit=5", `dataDir=${data}`, "admin.enableServer=false"],
      ...["clientPortAddress=127.0.0.1", `clientPort=${base + i}`],
      ...members.map((j) => `server.${j + 1}=127.0.0.1:${base + 10 + j}:${base + 20 + j}`),
    ];
    writeFileSync(`${data}.cfg`, `${settings.join("\n")}\n`);
    const main = "org.apache.zookeeper.server.quorum.QuorumPeerMain";
    return new Child(`z${i}`, "java", ["-Xmx1g", "-cp", JAR, main, `${data}.cfg`]);
  });
  const clients: zookeeper.Client[] = [];
  const stop = async () => {
    for (const client of clients) client.close();
    await Promise.all(children.map((child) => child.stop(5_000)));
  };
  try {
    const leader = await waitFor("ZooKeeper's leader", children, 60_000, async () => {
      const modes = await Promise.all(members.map((i) => modeAt(base + i)));
      return modes.every(Boolean) ? modes.indexOf("leader") : null;
    });
    const addresses = members.map((member) => `127.0.0.1:${base + ((leader + member) % members.length)}`);
    return {
      addresses,
      leader: children[leader] as Child,
      async locker(member) {
        const client = await clientAt(addresses[member] as string, 30_000);
        clients.push(client);
        const remove = promisify<string, void>(client.remove.bind(client));
        return async (name) => remove(await lock(client, `/${name}`));
      },
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** Takes a lock in the shortest session that ZooKeeper grants, which is two ticks. */
export async function holdAtZooKeeper(address: string, name: string): Promise<void> {
  await lock(await clientAt(address, 4_000), `/${name}`);
}

async function clientAt(address: string, sessionTimeout: number): Promise<zookeeper.Client> {
  // By default this client waits up to a second before it reconnects.
  const client = zookeeper.createClient(address, { sessionTimeout, spinDelay: 20 });
  await new Promise<void>((connected) => client.once("connected", connected).connect());
  return client;
}

/** "leader" or "follower"; undefined while the member does not serve. */
async function modeAt(port: number): Promise<string | undefined> {
  return /^Mode: (\w+)/m.exec(await text(connect(port, "127.0.0.1").end("srvr")))?.[1];
}

/** The recipe of ZooKeeper's manual: an ephemeral, sequential child, which waits for the end of the child before it. */
async function lock(client: zookeeper.Client, parent: string): Promise<string> {
  const create = promisify<string, Buffer, number, string>(client.create.bind(client));
  const childrenOf = promisify<string, string[]>(client.getChildren.bind(client));
  const { EPHEMERAL_SEQUENTIAL, PERSISTENT } = zookeeper.CreateMode;
  const enter = () => create(`${parent}/lock-`, Buffer.alloc(0), EPHEMERAL_SEQUENTIAL);
  const mine = await enter().catch(async () => {
    // A new name lacks its parent, which another client may create first.
    await create(parent, Buffer.alloc(0), PERSISTENT).catch(() => undefined);
    return enter();
  });
  for (;;) {
    const paths = (await childrenOf(parent)).map((child) => `${parent}/${child}`);
    const before = paths
      .filter((path) => path < mine)
      .sort()
      .at(-1);
    if (before === undefined) break;
    await new Promise((gone) => client.exists(before, gone, (_error, stat) => stat ?? gone(null)));
  }
  return mine;
}
