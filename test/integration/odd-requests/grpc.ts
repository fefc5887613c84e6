import { readdirSync } from "node:fs";
import { Client, type ClientDuplexStream, credentials, type ServiceError } from "@grpc/grpc-js";
import protobuf, { type Field, type Type } from "protobufjs";
import { ErrorCode } from "../../../src/wire/errors.js";
import { FILE_PROTOCOL_VERSION } from "../../../src/wire/file-protocol.js";
import { fromServiceError } from "../../../src/wire/grpc-errors.js";
import { v1 } from "../../../src/wire/index.js";
import { sameBytes } from "../../../src/wire/same-bytes.js";
import { until } from "../cluster.js";
import { type Fuzzer, type Odd, Recent } from "./odd.js";
import { type Rig, WITHIN_MS } from "./rig.js";

const root = new protobuf.Root();
root.resolvePath = (_, file) => `proto/${file}`;
root.loadSync(readdirSync("proto/holdfast/v1").map((file) => `holdfast/v1/${file}`)).resolveAll();

const FileRequest = root.lookupType("holdfast.v1.FileRequest");
/** Calls with many fields come more often. */
const WEIGHTS: Readonly<Record<string, number>> = { open: 8, setInfo: 6, put: 3, stage: 2, lock: 2 };
/** From the contract, so that a new call or field is tried without a change here. */
const CALLS = (FileRequest.oneofs["body"]?.fieldsArray ?? [])
  .filter(({ name }) => name !== "closeSession")
  .flatMap((field) => Array<Field>(WEIGHTS[field.name] ?? 1).fill(field));
/** Those that only ask. The others are there to change the cluster. */
const QUESTIONS = ["Admin", "Coordinator"].flatMap((service) =>
  root
    .lookupService(`holdfast.v1.${service}`)
    .methodsArray.filter(
      ({ name, responseStream }) => /^(Get|List|Query|Explain|Plan)/.test(name) && !responseStream,
    )
    .map(({ name, resolvedRequestType }) => ({
      path: `/holdfast.v1.${service}/${name}`,
      type: resolvedRequestType as Type,
    })),
);

const same = (bytes: Buffer) => bytes;
const GUID = Buffer.alloc(16, 9);

/** A stream of FileService.Session that takes any bytes. */
export class RawSession {
  isOver = false;
  onNotice: (notice: v1.INotice) => void = () => {};
  readonly client: Client;
  private readonly stream: ClientDuplexStream<Buffer, Buffer>;
  private readonly waiting = new Map<number, (response: v1.IFileResponse) => void>();
  private lastId = 0;

  constructor(address: string) {
    this.client = new Client(address, credentials.createInsecure());
    this.stream = this.client.makeBidiStreamRequest("/holdfast.v1.FileService/Session", same, same);
    this.stream.on("data", (bytes: Buffer) => {
      const response = v1.FileResponse.decode(bytes);
      if (response.notice) this.onNotice(response.notice);
      this.waiting.get(response.id)?.(response);
      this.waiting.delete(response.id);
    });
    this.stream.on("error", () => {}).on("status", () => this.close());
  }

  /** Attached to the session that `before` tells of, if that is still there. */
  static attach(address: string, before?: v1.ISessionInfo): Promise<[RawSession, v1.ISessionInfo]> {
    const own = { clientGuid: GUID, protocolVersion: FILE_PROTOCOL_VERSION };
    let attach: v1.IAttachRequest = before
      ? {
          resume: {
            context: { ...own, sessionId: before.sessionId ?? 0, resumeToken: before.resumeToken ?? null },
          },
        }
      : { open: own };
    return until("there is a session", WITHIN_MS, async () => {
      const raw = new RawSession(address);
      const { session, error } = await raw.call({ attach });
      if (session) return [raw, session];
      raw.close();
      if (error?.code === ErrorCode.UNKNOWN_SESSION) attach = { open: own };
      throw new Error(error?.message ?? "");
    });
  }

  call(request: v1.IFileRequest | Uint8Array): Promise<v1.IFileResponse> {
    const bytes =
      request instanceof Uint8Array ? request : Buffer.from(v1.FileRequest.encode(request).finish());
    const id = ++this.lastId;
    if (this.isOver) return Promise.resolve(OVER);
    this.stream.write(Buffer.concat([bytes, v1.FileRequest.encode({ id }).finish()]));
    return new Promise((resolve) => this.waiting.set(id, resolve));
  }

  close(): void {
    this.isOver = true;
    for (const resolve of this.waiting.values()) resolve(OVER);
    this.stream.cancel();
    this.client.close();
  }
}

const OVER: v1.IFileResponse = { error: { code: ErrorCode.STOPPING, message: "the stream has ended" } };

export class GrpcFuzzer implements Fuzzer {
  private readonly handles = new Recent<v1.IHandleId>();
  private raw: RawSession | undefined;
  private info: v1.ISessionInfo | undefined;
  private readonly sequences = new Map<number, number>();
  private node = "";

  constructor(private readonly rig: Rig) {}

  async moveTo(node: string): Promise<void> {
    this.node = node;
    this.raw?.close();
    const [raw, info] = await RawSession.attach(this.rig.cluster.node(node).grpc, this.info);
    raw.onNotice = ({ leaseBreak }) => {
      if (leaseBreak) void raw.call({ ackLease: { key: leaseBreak.key ?? null, state: 0 } });
    };
    [this.raw, this.info] = [raw, info];
  }

  close(): void {
    this.raw?.close();
  }

  async request(odd: Odd): Promise<string> {
    const { random } = odd;
    const question = random.chance(0.1) ? random.pick(QUESTIONS) : null;
    const call = random.pick(CALLS);
    const slot = random.below(64);
    const sequence = (this.sequences.get(slot) ?? 0) + odd.mostly(1, () => random.below(3));
    this.sequences.set(slot, sequence);
    const context = {
      request: odd.mostly<object | null>({ slot, sequence }, () => null),
      replay: random.chance(0.1),
    };
    const request = question
      ? this.message(odd, question.type)
      : { context, [call.name]: this.value(odd, call) };
    const type = question?.type ?? FileRequest;
    const bytes = Buffer.from(type.encode(type.fromObject(request)).finish());
    if (this.raw?.isOver) await this.moveTo(this.node);
    const error = await (question ? this.ask(question.path, bytes) : this.call(bytes));
    const code = error?.code ?? 0;
    if (code !== ErrorCode.INTERNAL) return error ? (ErrorCode[code] ?? "") : "SUCCESS";
    return `FAULT ${error?.message} ${question?.path ?? ""} ${JSON.stringify(type.decode(bytes)).slice(0, 600)}`;
  }

  private async call(bytes: Buffer): Promise<v1.IErrorDetail | null | undefined> {
    const response = await this.raw?.call(bytes);
    if (response?.open?.handle) this.handles.add(response.open.handle);
    const named = v1.FileRequest.decode(bytes).close?.handle?.persistent;
    if (named) this.handles.drop(({ persistent }) => sameBytes(persistent, named));
    return response?.error;
  }

  private ask(path: string, bytes: Buffer): Promise<v1.IErrorDetail | null> {
    return new Promise((resolve) => {
      const done = (error: ServiceError | null) => resolve(error && fromServiceError(error));
      this.raw?.client.makeUnaryRequest(path, same, same, bytes, done);
    });
  }

  private message(odd: Odd, type: Type, depth = 0): Record<string, unknown> {
    const { random } = odd;
    const chosen = new Set(type.oneofsArray.map(({ fieldsArray }) => random.pick(fieldsArray)));
    const fields = type.fieldsArray.filter((field) => {
      if (field.map || field.name === "context" || depth > 3) return false;
      if (field.partOf) return chosen.has(field);
      return random.chance(NEEDED.test(field.name) ? 0.92 : depth > 1 ? 0.6 : 0.25);
    });
    return Object.fromEntries(
      fields.map((field) => {
        const one = () => this.value(odd, field, depth);
        return [field.name, field.repeated ? odd.some(3, one) : one()];
      }),
    );
  }

  private value(odd: Odd, { name, type, resolvedType }: Field, depth = 0): unknown {
    const { random } = odd;
    if (resolvedType?.name === "HandleId") return this.handles.pick(odd) ?? {};
    if (name === "shareMode" && random.chance(0.85)) return { read: true, write: true, delete: true };
    if (resolvedType instanceof protobuf.Type) return this.message(odd, resolvedType, depth + 1);
    if (resolvedType) return odd.mostly(random.pick(Object.values(resolvedType.values)), () => 99);
    if (type === "bool") return true;
    if (type === "string" && name === "share") return odd.mostly("demo", () => odd.text());
    if (type === "string") return /path|name|after/i.test(name) ? odd.path() : odd.text();
    if (type === "bytes" && name === "handleId") return this.handles.pick(odd)?.persistent ?? odd.guid();
    if (type === "bytes" && name === "blob") return Buffer.from(odd.text());
    if (type === "bytes" && name === "createGuid") return odd.mostly(random.bytes(16), () => odd.guid());
    if (type === "bytes")
      return /data|content/.test(name) ? odd.bytes() : odd.mostly(odd.guid(), () => odd.bytes());
    if (name === "desiredAccess") return odd.mostly(0x1f01ff, () => odd.word());
    if (!type.endsWith("64")) return odd.word();
    return String(/^(offset|size|endOfFile|allocation)$/.test(name) ? odd.position() : odd.number());
  }
}

/** Without these a call is rejected at its first check. */
const NEEDED =
  /^(share|path|targetPath|handle|desiredAccess|shareMode|disposition|createGuid|elements|key|data)$/;
