import { subjectOf } from "../../../src/access/subject.js";
import type { ClientNetwork, ClientStream, StreamEvents } from "../../../src/client/index.js";
import type { Coordinator } from "../../../src/coordinator/index.js";
import { addressOf } from "../cluster-world/cluster-node.js";
import type { SimProcess } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import type { LeanWatchdog } from "./watchdog.js";
import type { LeanWorld } from "./world.js";

/** Each connection to this address leads to some node. */
export const BALANCER = "10.0.0.100:7401";
const ANONYMOUS = subjectOf({});
const LOOK_US = 200_000;

/** The server's side of a stream. */
interface Accepted<In> {
  onMessage?(message: In): void;
  onClosed?(): void;
}
type Accept<In, Out> = (
  coordinator: Coordinator,
  send: (message: Out) => void,
  end: () => void,
) => Accepted<In>;

/** What a message is after the wire: no object is shared with the sender. */
function copied<T>(
  codec: { encode(message: T): { finish(): Uint8Array }; decode(bytes: Uint8Array): T },
  message: T,
): T {
  return codec.decode(codec.encode(message).finish());
}

/**
 * A file server's streams to the coordinators. They behave as TCP does: what was sent before a close is still delivered, after
 * a partition or when a paused node wakes up. So a command that the server has sent again elsewhere can arrive very late.
 */
export class KeyNetwork implements ClientNetwork {
  /** Until then the server's host is cut off. */
  cutUntilUs = 0;
  watchdog: LeanWatchdog | undefined;

  constructor(
    private readonly world: LeanWorld,
    private readonly process: SimProcess,
    private readonly prng: Prng,
    private readonly isBehindBalancer: boolean,
  ) {}

  openFileStream(): never {
    throw new Error("a file server opens no files");
  }

  openWitness(): never {
    throw new Error("a file server has no session");
  }

  openCoordinatorStream(address: string, _timeoutMs: number, events: StreamEvents<v1.ICoordinatorResponse>) {
    return this.dial<v1.ICoordinatorRequest, v1.ICoordinatorResponse>(
      address,
      events,
      (coordinator, send) => {
        const sender = { client: send, isGone: false };
        return {
          onMessage: (request) => {
            const { id, query, command } = copied<v1.ICoordinatorRequest>(v1.CoordinatorRequest, request);
            const respond = (body: v1.ICoordinatorResponse) =>
              send(copied<v1.ICoordinatorResponse>(v1.CoordinatorResponse, { id: id ?? 0, ...body }));
            if (query)
              void coordinator
                .queryFor(ANONYMOUS, query, undefined, sender)
                .then((answer) => respond({ answer }));
            else coordinator.executeWith(command ?? {}, undefined, (result) => respond({ result }), sender);
          },
          // A balancer may keep its connection to the node.
          onClosed: () => void (sender.isGone = !this.isBehindBalancer),
        };
      },
    );
  }

  openHeartbeat(address: string, _timeoutMs: number, events: StreamEvents<v1.IHeartbeatResponse>) {
    return this.dial<v1.IHeartbeatRequest, v1.IHeartbeatResponse>(address, events, (coordinator, send) => ({
      onMessage: (request) => coordinator.heartbeatWith(request, send),
    }));
  }

  openWatch(
    address: string,
    request: v1.IWatchRequest,
    events: StreamEvents<v1.IWatchResponse>,
  ): ClientStream<never> {
    const stream = this.connect<never, v1.IWatchResponse>(address, events, (coordinator, send, end) => {
      const sink = (response: v1.IWatchResponse) => {
        send(response);
        return true;
      };
      const watch = coordinator.watchFor(ANONYMOUS, request, sink, end);
      return { onClosed: () => coordinator.unwatch(watch) };
    });
    if (stream !== null) return stream;
    this.world.sim.after(
      500,
      this.process.bind(() => events.onClosed("connection refused")),
    );
    return { send() {}, congested: false, close() {} };
  }

  private async dial<In, Out>(address: string, events: StreamEvents<Out>, accept: Accept<In, Out>) {
    await new Promise<void>((go) => this.world.sim.after(500, this.process.bind(go)));
    const stream = this.connect(address, events, accept);
    if (stream === null)
      throw new HoldfastError(ErrorCode.SERVER_UNAVAILABLE, `${address}: connection refused`);
    return stream;
  }

  private connect<In, Out>(
    address: string,
    events: StreamEvents<Out>,
    accept: Accept<In, Out>,
  ): ClientStream<In> | null {
    const { nodes, sim } = this.world;
    if (this.isBehindBalancer !== (address === BALANCER) || sim.nowUs < this.cutUntilUs) return null;
    const node =
      address === BALANCER ? this.prng.pick(nodes) : nodes.find(({ id }) => addressOf(id) === address);
    const { coordinator, process } = node ?? {};
    if (!coordinator || !process) return null;
    const [toNode, toServer] = [this.pipe(process), this.pipe(this.process)];
    let isOpen = true;
    let accepted: Accepted<In> = {};
    const end = () => {
      if (!isOpen) return;
      isOpen = false;
      toServer(() => events.onClosed("closed"));
      toNode(() => accepted.onClosed?.());
    };
    const send = (message: Out) => toServer(() => isOpen && events.onMessage(message));
    toNode(() => (accepted = accept(coordinator, send, end)));
    const look = () => {
      if (!process.alive || !this.process.alive) end();
      else if (isOpen) sim.after(LOOK_US, look);
    };
    look();
    return {
      congested: false,
      send: (message) => isOpen && toNode(() => accepted.onMessage?.(message)),
      close: end,
    };
  }

  /** One direction of a stream, in order. */
  private pipe(receiver: SimProcess): (deliver: () => unknown) => void {
    const { sim } = this.world;
    let lastUs = 0;
    return (deliver) => {
      lastUs = Math.max(lastUs, this.cutUntilUs, sim.nowUs + 100 + Math.round(this.prng.exponential(300)));
      sim.at(
        lastUs,
        receiver.bind(() => void deliver()),
      );
    };
  }
}
