import { type Client, Metadata, Server, ServerCredentials } from "@grpc/grpc-js";
import type { MethodDefinition, ServerDuplexStream, ServiceError } from "@grpc/grpc-js";
import { noSecurity, openChannel } from "../wire/channels.js";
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

/**
 * A proxy in front of one coordinator, without TLS, for `fileServerConformance`. It keeps every command that passes, and can send
 * them all again, as a coordinator does that was paused with them in its socket.
 */
export class CommandRecorder {
  /** Where the servers under test connect. */
  address = "";
  private readonly server = new Server();
  private readonly client: Client;
  private readonly recorded: { readonly path: string; readonly message: Buffer }[] = [];

  private constructor(coordinator: string) {
    this.client = openChannel(coordinator, noSecurity, {});
    // On the wire, a unary call is a stream of one message.
    for (const [name, { path }] of Object.entries<MethodDefinition<unknown, unknown>>(services.Coordinator)) {
      const pass = (call: ServerDuplexStream<Buffer, Buffer>) => this.pass(path, call, RECORDED.has(name));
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
    for (const { path, message } of copies)
      await new Promise((resolve) => this.open(path).on("status", resolve).resume().end(message));
    return copies.length;
  }

  close(): void {
    this.server.forceShutdown();
    this.client.close();
  }

  private open(path: string) {
    return this.client.makeBidiStreamRequest(path, bytes, bytes, new Metadata()).on("error", () => undefined);
  }

  private pass(path: string, call: ServerDuplexStream<Buffer, Buffer>, isRecorded: boolean): void {
    const upstream = this.open(path);
    call.on("data", (message: Buffer) => {
      if (isRecorded) this.recorded.push({ path, message });
      upstream.write(message);
    });
    call.on("end", () => upstream.end()).on("cancelled", () => upstream.cancel());
    upstream.on("data", (message: Buffer) => call.write(message));
    upstream.on("error", (error: ServiceError) => call.emit("error", error));
    upstream.on("end", () => call.end());
  }
}
