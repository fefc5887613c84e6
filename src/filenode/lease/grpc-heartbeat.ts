import type { MethodDefinition } from "@grpc/grpc-js";
import type { Runtime, Timer } from "../../runtime/api.js";
import { callNode, CONNECT_MS, SILENCE } from "../../rpc/dial.js";
import type { TwoWayCall } from "../../rpc/tcp-dial.js";
import { HostAddress } from "../../runtime/host-address.js";
import type { ChannelSecurity } from "../../wire/channels.js";
import type { v1 } from "../../wire/index.js";
import { services } from "../../wire/services.js";
import type { HeartbeatNetwork, HeartbeatTarget } from "./lease-keeper.js";

const REDIAL_MS = 100;
const HEARTBEAT = services.Coordinator["Heartbeat"] as MethodDefinition<
  v1.IHeartbeatRequest,
  v1.IHeartbeatResponse
>;

/** The coordinator in this process: it is called directly. */
export interface OwnCoordinator {
  readonly name: string;
  heartbeat(request: v1.IHeartbeatRequest): v1.IHeartbeatResponse;
}

/** Heartbeat streams to all other coordinators, each dialled again by itself when it breaks. */
export class GrpcHeartbeats implements HeartbeatNetwork {
  private readonly links = new Map<string, Link>();
  private listener: (coordinator: string, response: v1.IHeartbeatResponse) => void = () => {};

  constructor(
    private readonly runtime: Runtime,
    private readonly security: ChannelSecurity,
    private readonly own: OwnCoordinator,
  ) {}

  setCoordinators(coordinators: readonly HeartbeatTarget[]): void {
    const others = coordinators.filter(({ name }) => name !== this.own.name);
    const wanted = new Map(others.map((target) => [target.name, target.address]));
    for (const [name, link] of [...this.links]) {
      if (wanted.get(name) === link.address) continue;
      link.close();
      this.links.delete(name);
    }
    for (const [name, address] of wanted) {
      if (this.links.has(name)) continue;
      const link = new Link(address, this.security, this.runtime, (response) =>
        this.listener(name, response),
      );
      this.links.set(name, link);
    }
  }

  send(coordinator: string, request: v1.IHeartbeatRequest): void {
    if (coordinator !== this.own.name) this.links.get(coordinator)?.send(request);
    else this.runtime.scheduler.soon(() => this.listener(coordinator, this.own.heartbeat(request)));
  }

  onResponse(listener: (coordinator: string, response: v1.IHeartbeatResponse) => void): void {
    this.listener = listener;
  }

  close(): void {
    for (const link of this.links.values()) link.close();
    this.links.clear();
  }
}

/** The stream to one coordinator. Each has a connection of its own: one that broke says nothing of the next. */
class Link {
  private readonly host: HostAddress;
  private readonly closing = new AbortController();
  private stream: TwoWayCall<v1.IHeartbeatRequest> | null = null;
  private redial: Timer | null = null;
  /** No heartbeat is queued behind others: an old one is useless. */
  private congested = false;
  /**
   * The last one that found no stream goes first on the next. A coordinator that has just started believes
   * this node's watchdog only after a heartbeat.
   */
  private missed: v1.IHeartbeatRequest | null = null;

  constructor(
    readonly address: string,
    private readonly security: ChannelSecurity,
    private readonly runtime: Runtime,
    private readonly onResponse: (response: v1.IHeartbeatResponse) => void,
  ) {
    this.host = new HostAddress(address);
    this.dial();
  }

  send(request: v1.IHeartbeatRequest): void {
    this.missed = this.stream === null ? request : null;
    if (this.stream !== null && !this.congested) this.congested = !this.stream.write(request);
  }

  close(): void {
    this.closing.abort();
    this.redial?.cancel();
    this.stream?.cancel();
  }

  private dial(): void {
    const { address, security, closing } = this;
    const target = { address, security, signal: closing.signal, connectMs: CONNECT_MS, silence: SILENCE };
    this.host
      .forDial()
      .then((dialled) => callNode({ ...target, dialled }, HEARTBEAT))
      .then(
        (stream) => this.open(stream),
        () => this.dialLater(false),
      );
  }

  private open(stream: TwoWayCall<v1.IHeartbeatRequest>): void {
    let found = false;
    const lost = () => {
      if (this.stream !== stream) return;
      this.stream = null;
      this.dialLater(found);
    };
    this.stream = stream;
    this.congested = false;
    stream.once("data", () => (found = true));
    stream.on("data", this.onResponse).on("error", lost).on("end", lost);
    stream.on("drain", () => (this.congested = false));
    if (this.closing.signal.aborted) stream.cancel();
    else if (this.missed !== null) this.send(this.missed);
  }

  /** If no coordinator was `found`, the next address of its name is tried. */
  private dialLater(found: boolean): void {
    if (this.closing.signal.aborted) return;
    if (!found) this.host.failed();
    this.redial = this.runtime.scheduler.after(REDIAL_MS, () => this.dial());
  }
}
