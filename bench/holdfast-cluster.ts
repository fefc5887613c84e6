import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Client, credentials } from "@grpc/grpc-js";
import { parse, stringify } from "yaml";
import { localConfig, localNodes } from "../src/cli/local-cluster.js";
import type * as ProcessSettings from "../src/node/process-settings.js";
import { v1 } from "../src/wire/index.js";
import { services } from "../src/wire/services.js";
import { moduleOf } from "../test/upgrade/release-program.js";
import type { SmbPlace } from "./files/windows-client.js";
import { freeBasePort } from "./ports.js";
import { Child, waitFor } from "./processes.js";
import { PASSWORD, USER } from "./users.js";

/** A real cluster of three processes in a directory of its own. */
export interface HoldfastCluster {
  /** gRPC addresses, the leader's first. */
  readonly addresses: readonly string[];
  /** Where they serve health and metrics. */
  readonly http: readonly string[];
  /** The directory that they serve as "demo". */
  readonly share: string;
  readonly leader: Child;
  readonly followers: readonly Child[];
  /** Where SMB clients reach a node, if there are users; 0 is the leader. Share "office" is not continuously available. */
  smb(node: number, share?: string): SmbPlace;
  /** Where the leader serves WebDAV, to the people of the users file. */
  readonly webdav: string;
  stop(): Promise<void>;
}

const CHECKOUT = fileURLToPath(new URL("../../", import.meta.url));

/**
 * Starts three nodes and waits until one leads and all are ready. `profile`: directory for CPU profiles; `users`: file of the people who may
 * come over SMB and WebDAV; `more`: further shares; `program`: the directory of another build.
 */
export async function startHoldfast(
  directory: string,
  profile: string | null,
  users?: string,
  more: readonly { readonly name: string }[] = [],
  program = CHECKOUT,
): Promise<HoldfastCluster> {
  const offsets = [0, 100, 200, 300].flatMap((offset) => [offset, offset + 1, offset + 2]);
  const nodes = localNodes(directory, await freeBasePort(offsets));
  const share = join(directory, "share");
  const office = { name: "office", continuouslyAvailable: false };
  const others = [office, ...more].map((other) => ({ ...other, path: join(directory, other.name) }));
  for (const path of [share, ...others.map((other) => other.path)]) mkdirSync(path, { recursive: true });
  for (const node of nodes) {
    mkdirSync(node.data, { recursive: true });
    const config = parse(localConfig(node, nodes, share, {}, users)) as { shares: object[] };
    writeFileSync(node.config, stringify({ ...config, shares: [...config.shares, ...others] }));
  }
  const profiling = profile === null ? [] : ["--cpu-prof", `--cpu-prof-dir=${profile}`];
  // Each build runs with the flags that its own unit gives it.
  const { NODE_ENVIRONMENT, NODE_FLAGS } = await moduleOf<typeof ProcessSettings>(
    program,
    "node/process-settings.js",
  );
  const flags = [...NODE_FLAGS, ...profiling];
  const children = nodes.map(
    (node) =>
      new Child(
        node.name,
        process.execPath,
        [...flags, join(program, "bin", "holdfast.js"), "node", "--config", node.config],
        NODE_ENVIRONMENT,
      ),
  );
  try {
    for (const node of nodes)
      await waitFor(`${node.name} to be ready`, children, 60_000, async () =>
        (await fetch(`http://${node.http}/readyz`)).ok ? true : null,
      );
    const states = await Promise.all(nodes.map((node) => statusOf(node.grpc)));
    const at = states.findIndex((state) => state.role === "leader");
    if (at < 0) throw new Error("no node says that it leads");
    const leaderFirst = [...nodes];
    leaderFirst.unshift(...leaderFirst.splice(at, 1));
    return {
      addresses: leaderFirst.map((node) => node.grpc),
      smb: (node, name = "demo") => ({
        host: "127.0.0.1",
        port: Number(leaderFirst[node]?.smb?.split(":")[1]),
        share: name,
        user: USER,
        password: PASSWORD,
      }),
      http: nodes.map((node) => node.http),
      share,
      leader: children[at] as Child,
      followers: children.filter((_, i) => i !== at),
      webdav: nodes[at]?.dav ?? "",
      stop: async () => {
        await Promise.all(children.map((child) => child.stop()));
      },
    };
  } catch (error) {
    await Promise.all(children.map((child) => child.stop(1_000)));
    throw error;
  }
}

function statusOf(address: string): Promise<v1.INodeState> {
  const client = new Client(address, credentials.createInsecure(), { "grpc.enable_http_proxy": 0 });
  const method = services.Admin["GetStatus"];
  if (method === undefined) throw new Error("Admin.GetStatus is not in the service table");
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      method.path,
      (message: v1.IGetStatusRequest) => method.requestSerialize(message),
      (bytes) => method.responseDeserialize(bytes) as v1.INodeState,
      new v1.GetStatusRequest(),
      { deadline: Date.now() + 5_000 },
      (error, state) => {
        client.close();
        if (error || !state) reject(error ?? new Error("no status"));
        else resolve(state);
      },
    );
  });
}
