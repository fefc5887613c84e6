import { type Client, Metadata, Server, ServerCredentials } from "@grpc/grpc-js";
import type { MethodDefinition, ServerDuplexStream, ServiceError } from "@grpc/grpc-js";
import { noSecurity, openChannel } from "../wire/channels.js";
import { v1 } from "../wire/index.js";
import { asBuffer } from "../wire/same-bytes.js";
import { services } from "../wire/services.js";

/** The calls that carry commands on keys, alone or on a stream. */
const RECORDED = new Set([
  "Stream",
  "Execute",
  "ClaimKey",
  "StoreKey",
  "ReleaseKey",
  "HandOverKey",
  "BeginEffect",
  "FinishEffect",
]);

const bytes = (message: Buffer) => message;

/** Follows one call. */
interface Copier {
  /** The messages of a new call that repeats this request; none if it is no command. */
  copyOf(request: Buffer): readonly Buffer[];
  replied?(reply: Buffer): void;
}

/** A request of Keys needs a join before it, as the same incarnation. */
function keysCopier(): Copier {
  const join = { server: "", incarnation: 0 };
  return {
    copyOf(message) {
      const request = v1.KeysRequest.decode(message);
      if (request.join)
        Object.assign(join, { server: request.join.server, incarnation: request.join.incarnation });
      if (request.join || request.renew || join.incarnation === 0) return [];
      return [asBuffer(v1.KeysRequest.encode({ join }).finish()), message];
    },
    replied: (reply) => void (join.incarnation ||= v1.KeysReply.decode(reply).join?.incarnation ?? 0),
  };
}

/**
 * A proxy in front of one coordinator, without TLS, for `fileServerConformance`. It keeps every command that passes, and can send
 * them all again, as a coordinator does that was paused with them in its socket.
 */
export class CommandRecorder {
  /** Where the servers under test connect. */
  address = "";
  private readonly server = new Server();
  private readonly client: Client;
  private readonly recorded: { readonly path: string; readonly messages: readonly Buffer[] }[] = [];

  private constructor(coordinator: string) {
    this.client = openChannel(coordinator, noSecurity, {});
    // On the wire, a unary call is a stream of one message.
    const methods = { ...services.Coordinator, ...services.Keys };
    for (const [name, { path }] of Object.entries<MethodDefinition<unknown, unknown>>(methods)) {
      const pass = (call: ServerDuplexStream<Buffer, Buffer>) =>
        this.pass(
          path,
          call,
          name === "Serve" ? keysCopier() : { copyOf: (each) => (RECORDED.has(name) ? [each] : []) },
        );
      this.server.register(path, pass, bytes, bytes, "bidi");
    }
  }

  /** `coordinator`: the gRPC address of a node. */
  static async start(coordinator: string): Promise<CommandRecorder> {
    const recorder = new CommandRecorder(coordinator);
    const port = await new Promise<number>((resolve, reject) =>
      recorder.server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, bound) =>
        error ? reject(error) : resolve(bound),
      ),
    );
    recorder.address = `127.0.0.1:${port}`;
    return recorder;
  }

  /** Sends each command so far again, the oldest last, and waits for its response. Returns how many messages that were. */
  async resend(): Promise<number> {
    const copies = this.recorded.toReversed();
    for (const { path, messages } of copies) {
      const stream = this.open(path).resume();
      for (const message of messages) stream.write(message);
      await new Promise((resolve) => stream.on("status", resolve).end());
    }
    return copies.length;
  }

  close(): void {
    this.server.forceShutdown();
    this.client.close();
  }

  private open(path: string) {
    return this.client.makeBidiStreamRequest(path, bytes, bytes, new Metadata()).on("error", () => undefined);
  }

  private pass(path: string, call: ServerDuplexStream<Buffer, Buffer>, copier: Copier): void {
    const upstream = this.open(path);
    call.on("data", (message: Buffer) => {
      const messages = copier.copyOf(message);
      if (messages.length > 0) this.recorded.push({ path, messages });
      upstream.write(message);
    });
    call.on("end", () => upstream.end()).on("cancelled", () => upstream.cancel());
    upstream.on("data", (message: Buffer) => {
      copier.replied?.(message);
      call.write(message);
    });
    upstream.on("error", (error: ServiceError) => call.emit("error", error));
    upstream.on("end", () => call.end());
  }
}
