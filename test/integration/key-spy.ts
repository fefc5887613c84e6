import {
  GrpcClientNetwork,
  type KeyServerOptions,
  processRuntime,
  ResumeKeys,
} from "../../src/client/index.js";
import { resolveOptions } from "../../src/client/connection/options.js";

/** Counts what a server sends about keys, and can cut it off from its lease. */
export class Spy extends GrpcClientNetwork {
  calls = 0;
  claims = 0;
  looks = 0;
  isSilent = false;

  override async openCoordinatorStream(...args: Parameters<GrpcClientNetwork["openCoordinatorStream"]>) {
    const stream = await super.openCoordinatorStream(...args);
    const send = stream.send.bind(stream);
    stream.send = (frame) => {
      for (const { command, query } of frame.calls ?? [frame]) {
        if (command || query?.key) this.calls++;
        if (command?.claimKey) this.claims++;
        if (query?.nodes) this.looks++;
      }
      send(frame);
    };
    return stream;
  }

  override async openHeartbeat(...args: Parameters<GrpcClientNetwork["openHeartbeat"]>) {
    const stream = await super.openHeartbeat(...args);
    const send = stream.send.bind(stream);
    stream.send = (heartbeat) => void (this.isSilent || send(heartbeat));
    return stream;
  }
}

/** As `connectKeys`, with a spy as the network. */
export function spiedKeys(nodes: string[], options: KeyServerOptions): { keys: ResumeKeys; spy: Spy } {
  const runtime = processRuntime();
  const spy = new Spy(runtime.clock);
  return { keys: new ResumeKeys(spy, runtime, resolveOptions({ nodes }), options, () => spy.close()), spy };
}
