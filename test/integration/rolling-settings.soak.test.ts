import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { connect, type Handle, type Session } from "../../src/client/index.js";
import type { ShareField } from "../../src/node/schema/share.js";
import { NfsTalker, overTcp } from "../protocols/nfs/client.js";
import * as ops from "../protocols/nfs/operations.js";
import { giveToService } from "../service-user.js";
import { freePorts, TestCluster, until } from "./cluster.js";

const WITHIN_MS = 120_000;
const EXPORT = { from: "127.0.0.1", as: "anonymous" };

/** Another value for each field of a share. The compiler asks for a decision on each new field. */
const OF_SHARE = {
  acceptIncoherent: true,
  acceptOverlap: true,
  acceptSambaAcls: true,
  users: ["anonymous"],
  writers: ["anonymous"],
  networks: ["127.0.0.0/8"],
  hidden: true,
  nfs: [EXPORT, { from: "192.0.2.0/24", as: "anonymous" }],
  offlineFiles: "manual",
  streams: true,
  snapshots: "snapshots",
  followSymlinks: true,
  leases: "read",
  sizeBytes: 2 ** 40,
  handleTimeoutMs: 200_000,
} satisfies Record<Exclude<ShareField, Identifying | Protecting | WithoutNfs>, unknown>;
/** With another value it is another share. */
type Identifying = "name" | "path" | "adopt";
/** These cannot be undone by the file: that withholds the share. */
type Protecting = "modes" | "newFileMode" | "acls" | "accessBasedEnumeration";
/** `encrypt` shuts these clients out, which have no TLS. */
type WithoutNfs = "continuouslyAvailable" | "encrypt";

type Config = Record<string, unknown> & { shares: Record<string, unknown>[]; nfs: object };

describe("settings that are changed one host at a time", function () {
  this.timeout(10 * WITHIN_MS);
  let cluster: TestCluster;
  let nfsPorts: number[];
  const original = new Map<string, Config>();
  const sessions: Session[] = [];
  const writes: (() => Promise<unknown>)[] = [];
  let talker: NfsTalker | undefined;

  /** A client whose session begins at this node, with a lock. */
  async function locked(node: string, file: string): Promise<Handle> {
    const session = await connect({ nodes: [cluster.node(node).grpc], deadlineMs: WITHIN_MS });
    sessions.push(session);
    const handle = await session.open(file, { disposition: "create" });
    await handle.lock({ offset: 0, length: 10 });
    return handle;
  }

  /** As `install` does it. */
  async function roll(change: (config: Config, node: string) => void) {
    for (const [i, { name, config }] of cluster.nodes.entries()) {
      const changed = structuredClone(original.get(name) as Config);
      change(changed, name);
      writeFileSync(config, stringify(changed));
      await cluster.kill(name, "SIGTERM");
      cluster.startNode(name);
      // With a longer lease than the others', a node serves only once a majority has it.
      await cluster.untilReady(i === 0 && changed["options"] ? ["n2", "n3"] : [name]);
    }
    await cluster.untilReady();
    for (const write of writes) await write();
    assert.equal((await cluster.items("locks")).length, writes.length);
  }

  const keep = (handle: Handle) => writes.push(() => handle.write(0, Buffer.from("x")));

  before(async () => {
    cluster = await TestCluster.create();
    nfsPorts = await freePorts(3);
    for (const directory of ["second", "share/snapshots"]) mkdirSync(join(cluster.folder, directory));
    for (const [i, { name, config }] of cluster.nodes.entries()) {
      const settings = parse(readFileSync(config, "utf8")) as Config;
      settings.nfs = { listen: `127.0.0.1:${nfsPorts[i]}` };
      Object.assign(settings.shares[0] ?? {}, { nfs: [EXPORT] });
      original.set(name, settings);
      writeFileSync(config, stringify(settings));
    }
    giveToService(cluster.folder);
    cluster.startAll();
    await cluster.untilReady();
    for (const { name } of cluster.nodes) keep(await locked(name, `demo:/${name}`));
    let dials = 0;
    const dial = () => until("a node accepts", WITHIN_MS, () => overTcp(nfsPorts[dials++ % 3] ?? 0));
    const nfs = (talker = await new NfsTalker(dial, "client").mount());
    const file = await nfs.create("nfs");
    await nfs.on(file.fh, ops.lock(file.stateid, { offset: 100n, length: 1n }));
    writes.push(() => nfs.write(file, 0, Buffer.from("x")));
  });
  after(async () => {
    for (const session of sessions) session.abandon();
    await talker?.disconnect();
    await cluster?.destroy();
  });

  const second = () => ({ name: "second", path: join(cluster.folder, "second"), adopt: "always" });
  const ofShare = (config: Config, fields: object) => Object.assign(config.shares[0] ?? {}, fields);

  it("cost no handle and no lock: those of a share", () => roll((config) => ofShare(config, OF_SHARE)));

  it("those of a node, with a longer lease, and the share's back", () =>
    roll((config, node) =>
      Object.assign(config, {
        transport: "grpc",
        deferCommits: false,
        nfs: { ...config.nfs, delegations: "none" },
        options: { leaseMs: 3_000, nfsStateMs: 200_000, tickMs: 30 },
        audit: { file: join(cluster.node(node).data, "audit") },
        fence: { command: ["true"] },
        shareRoots: [cluster.folder],
        labels: { rack: node },
      }),
    ));

  it("a new share, and the node's back", async () => {
    await roll((config) => config.shares.push(second()));
    keep(await locked("n1", "second:/file"));
  });

  it("modes, and a share that is no longer continuously available", async () => {
    await roll((config) => {
      ofShare(config, { modes: true, newFileMode: "0660" });
      config.shares.push({ ...second(), continuouslyAvailable: false });
    });
  });
});
