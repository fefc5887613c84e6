import type { ClientNetwork, ClientStream, StreamEvents } from "../../../src/client/index.js";
import type { Link } from "../cluster-world/sim-socket.js";
import { SimStreams } from "../cluster-world/stream-network.js";
import type { SimNetwork, SimProcess, Simulation } from "../../../src/testing/sim/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { ErrorCode } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { note } from "./node.js";
import { SECOND_US } from "./outages.js";

const DELAY_MAX_US = 5 * SECOND_US;
/** The node reads what a client has sent before it notices that the client has closed the connection. */
const LINGER_US = 100_000;
/** Sessions are opened seldom, so the first messages of a connection are delayed so many times as often. */
const FIRST_MESSAGES = 2;
const FIRST_FACTOR = 8;
/** Above the library's own ids. */
const FIRST_COPY_ID = 2 ** 41;
const UNKNOWN = { code: ErrorCode.OUTCOME_UNKNOWN, message: "the request was sent twice" };

const NEVER_SUCCEEDS = { link: { share: "demo", path: "missing", targetPath: "missing too" } };

/** How often a request is harmed, from 0 to 1. */
export interface RequestFaults {
  readonly delayed: number;
  readonly doubled: number;
}

export const RELIABLE: RequestFaults = { delayed: 0, doubled: 0 };

/** The clients' connections, on which a request may be delayed for seconds or arrive twice. */
export class LeanStreams extends SimStreams {
  faults = RELIABLE;

  constructor(
    readonly simulation: Simulation,
    network: SimNetwork<() => void>,
    readonly dice: Prng,
    /** A request has got the success of this other one. */
    readonly onWrongSuccess: (request: v1.IFileRequest) => void,
  ) {
    super(simulation, network, simulation.seeds.stream("streams"));
  }

  override clientNetwork(place: number, process: SimProcess, principal?: string): ClientNetwork {
    const network = super.clientNetwork(place, process, principal);
    return {
      ...network,
      openFileStream: async (address, timeoutMs, events) => {
        const stream = new DoublingStream(this, events);
        return stream.over(await network.openFileStream(address, timeoutMs, stream));
      },
    };
  }

  override async openSocket(...dial: Parameters<SimStreams["openSocket"]>): Promise<Link> {
    return this.delaying(await super.openSocket(...dial));
  }

  /** As TCP does, it keeps the order, and still delivers what the client has sent before its close. */
  delaying<T>(link: { send(message: T): void; close(): void }): typeof link {
    const { simulation: sim, dice } = this;
    let [heldUntilUs, held, sent] = [0, 0, 0];
    return {
      send: (message) => {
        const rate = this.faults.delayed * (++sent <= FIRST_MESSAGES ? FIRST_FACTOR : 1);
        if (held === 0 && dice.chance(rate)) {
          heldUntilUs = sim.nowUs + 1 + dice.below(DELAY_MAX_US);
          sim.tally.fault("request delayed");
          note(sim, `a request is delayed until ${heldUntilUs / 1000}`);
        } else if (held === 0) return link.send(message);
        held++;
        sim.at(heldUntilUs, () => {
          held--;
          link.send(message);
        });
      },
      close: () => (held > 0 ? void sim.at(heldUntilUs + LINGER_US, () => link.close()) : link.close()),
    };
  }
}

/** After these rejections the library gives its request id up, although a repeat under it would be a new try (semantics.md B6, B8). */
function freesId({ error }: v1.IFileResponse): boolean {
  const codes: unknown[] = [ErrorCode.DISK_FULL, ErrorCode.FILE_NOT_AVAILABLE, ErrorCode.FILE_CLOSED];
  return codes.includes(error?.code);
}

/** Sends some requests twice, as a proxy that retries does. The client gets one response to each. */
class DoublingStream implements StreamEvents<v1.IFileResponse> {
  private link!: Pick<ClientStream<v1.IFileRequest>, "send" | "close">;
  /** What happens to a response instead of its delivery, by its id. */
  private readonly diverted = new Map<number, (response: v1.IFileResponse) => void>();
  private lastCopyId = FIRST_COPY_ID;
  private isClosed = false;

  constructor(
    private readonly streams: LeanStreams,
    private readonly events: StreamEvents<v1.IFileResponse>,
  ) {}

  over(stream: ClientStream<v1.IFileRequest>): ClientStream<v1.IFileRequest> {
    this.link = this.streams.delaying(stream);
    const close = () => {
      this.isClosed = true;
      this.link.close();
    };
    // The library changes the handle ids of a request that it has sent.
    const send = (request: v1.IFileRequest) =>
      this.send(v1.FileRequest.decode(v1.FileRequest.encode(request).finish()));
    return { congested: false, send, close };
  }

  onMessage(response: v1.IFileResponse): void {
    const divert = this.diverted.get(response.id ?? 0);
    this.diverted.delete(response.id ?? 0);
    if (divert) divert(response);
    else this.events.onMessage(response);
  }

  onClosed(reason: string): void {
    this.events.onClosed(reason);
  }

  private sendAndBreak(request: v1.IFileRequest): void {
    this.streams.simulation.tally.fault("response lost with its connection");
    this.diverted.set(request.id ?? 0, () => {
      this.isClosed = true;
      this.link.close();
      this.events.onClosed("the connection broke");
    });
    this.link.send(request);
  }

  private send(request: v1.IFileRequest): void {
    const { simulation: sim, dice, faults } = this.streams;
    const id = request.id ?? 0;
    if (!request.context?.request || !dice.chance(faults.doubled)) return this.link.send(request);
    // A non-durable handle closes with its connection.
    if (request.write?.append && dice.chance(0.3)) return this.sendAndBreak(request);
    const replay = request.context.replay || dice.chance(0.5);
    const sendCopy = (onResponse: (response: v1.IFileResponse) => void) => {
      if (this.isClosed) return;
      this.diverted.set(++this.lastCopyId, onResponse);
      this.link.send({ ...request, id: this.lastCopyId, context: { ...request.context, replay } });
    };
    const later = (run: () => void) => sim.after(dice.below(dice.pick([20_000, 2 * SECOND_US])), run);
    // The library must not take a new request id while the other copy may have succeeded.
    const deliver = (response: v1.IFileResponse) =>
      this.events.onMessage(freesId(response) ? { id, error: UNKNOWN } : { ...response, id });
    const kinds = {
      "request lost and sent again": () => sendCopy(deliver),
      "response lost and request sent again": () => {
        this.diverted.set(id, () => later(() => sendCopy(deliver)));
        this.link.send(request);
      },
      "request sent twice at once": () => {
        const responses: v1.IFileResponse[] = [];
        const collect = (response: v1.IFileResponse) =>
          responses.push(response) > 1 && deliver(dice.pick(responses));
        this.diverted.set(id, collect);
        this.link.send(request);
        sendCopy(collect);
      },
      "another request under a used id": () => {
        this.diverted.set(id, (response) => {
          this.events.onMessage(response);
          // A change of a handle's mode is idempotent, and stores no response.
          if (response.error || request.setHandle || this.isClosed) return;
          this.diverted.set(++this.lastCopyId, ({ error }) => error ?? this.streams.onWrongSuccess(request));
          this.link.send({ id: this.lastCopyId, context: { ...request.context, replay }, ...NEVER_SUCCEEDS });
        });
        this.link.send(request);
      },
      "request sent again after its response": () => {
        this.diverted.set(id, (response) => {
          this.events.onMessage(response);
          if (!freesId(response)) later(() => sendCopy(() => {}));
        });
        this.link.send(request);
      },
    };
    const [kind, run] = dice.pick(Object.entries(kinds));
    sim.tally.fault(kind);
    note(sim, `${kind}, ${replay ? "with" : "without"} the replay flag: ${JSON.stringify(request)}`);
    run();
  }
}
