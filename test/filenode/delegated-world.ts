import type { CoordinatorClient } from "../../src/coordinator/api.js";
import { LINGER_MS } from "../../src/filenode/commit/queue.js";
import { v1 } from "../../src/wire/index.js";
import { DEFER_MS, leased, PLAIN } from "./early-world.js";
import { guidOf, quiet, TestClient, World } from "./world.js";

const share = "demo";
const { DURABLE } = v1.HandleKind;

let ids = 0;
/** As SMB sends it. */
export const plain = (more: Partial<v1.IOpenRequest> = {}) => ({
  ...PLAIN,
  handleId: guidOf(`handle ${++ids}`),
  ignoreCase: true,
  ...more,
});
export const durable = (name: string) => plain(leased(name, DURABLE));

export const call = (client: TestClient, request: v1.IFileRequest) =>
  client.must(request, { request: client.requestId() });
export const close = (client: TestClient, { handle }: v1.IOpenReply) =>
  call(client, { close: { handle: handle ?? null } });

/** Alice at n1 has the delegation of the directory d, which holds the file old. Bob is at n2. */
export async function delegatedWorld({
  through = (inner: CoordinatorClient) => inner,
  isAvailable = false,
} = {}) {
  const entries: v1.LogRecord[] = [];
  const world = new World({ append: (record) => void entries.push(v1.LogRecord.decode(record)) });
  world.init();
  world.coordinator.apply({ defineShare: { share: { name: share, continuouslyAvailable: isAvailable } } });
  const inner = through(world.coordinator.client());
  let isFrozen = false;
  const execute: typeof inner.execute = (...call) =>
    isFrozen ? new Promise(() => {}) : inner.execute(...call);
  const coordinator = { ...inner, execute };
  /** Nothing of n1 reaches the log any more. */
  const freeze = () => void (isFrozen = true);
  const n1 = await world.start("n1", { deferMs: DEFER_MS, delegateAfter: 2, coordinator });
  const n2 = await world.start("n2", { deferMs: DEFER_MS });
  const alice = await TestClient.make(1).open(n1);
  const bob = await TestClient.make(2, "bob").open(n2);
  await n1.vfs.makeDirectory("d");
  const pass = async (ms: number) => {
    world.time.advance(ms);
    await quiet();
  };
  for (const path of ["d/first", "d/old"]) await close(alice, await alice.openFile(path, plain()));
  await pass(LINGER_MS);
  const delegations = () => world.coordinator.state.session(alice.info.sessionId ?? 0)?.delegations ?? [];
  return { world, n1, n2, alice, bob, pass, delegations, freeze, entries };
}
