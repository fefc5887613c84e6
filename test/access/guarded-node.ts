import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type IncomingMessage, request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Client, type ClientDuplexStream, credentials, Metadata, type ServiceError } from "@grpc/grpc-js";
import { Authority } from "../../src/cli/certs/authority.js";
import { loadConfig } from "../../src/node/config.js";
import { type RunningNode, startNode } from "../../src/node/node.js";
import { isAskedAgain } from "../../src/protocols/caller.js";
import { frameOf, Framer } from "../../src/protocols/smb/wire/frames.js";
import { hashPassword, ntHash, tokenDigest } from "../../src/auth/users/passwords.js";
import { withAccount, withToken } from "../../src/auth/users/users-file.js";
import type { AuditEntry } from "../../src/runtime/audit.js";
import { PASSWORD, SmbTalker } from "../../src/testing/smb/talker.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode, type HoldfastError } from "../../src/wire/errors.js";
import { fromServiceError } from "../../src/wire/grpc-errors.js";
import { v1 } from "../../src/wire/index.js";
import { services } from "../../src/wire/services.js";
import { freePorts } from "../integration/cluster.js";
import { until } from "../until.js";

/** Each has a certificate and a password. The operator is no user of `plans`; the chief is an operator and a writer. */
export const ROLES = ["stranger", "reader", "writer", "operator"] as const;
export type Role = (typeof ROLES)[number];
export type Name = Role | "chief" | "n1";

export const TOKEN = "a-token-of-the-chief";
export const WITHIN_MS = 60_000;

export const SHARING = { read: true, write: true, delete: true };
export const READING = {
  share: "plans",
  desiredAccess: access.readData,
  disposition: v1.Disposition.OPEN,
  shareMode: SHARING,
};
export const WRITING = { ...READING, desiredAccess: access.all };

/** What a call has brought. */
export interface Outcome<Reply> {
  readonly replies: Reply[];
  readonly error: HoldfastError | null;
}

/** One node in this process, with every protocol and an audit log. Share `open` is for everybody, `plans` for readers and writers. */
export class GuardedNode {
  readonly folder = mkdtempSync(join(tmpdir(), "holdfast-access-"));
  readonly auditFile = join(this.folder, "audit");
  node!: RunningNode;
  private ports = { grpc: 0, http: 0, smb: 0, dav: 0, console: 0 };
  private readonly clients = new Map<Name, Client>();
  private readonly sockets: Socket[] = [];

  constructor(private readonly hasTls: boolean) {}

  async start(): Promise<void> {
    const [grpc = 0, http = 0, smb = 0, dav = 0, console = 0] = await freePorts(5);
    this.ports = { grpc, http, smb, dav, console };
    for (const share of ["open", "plans"]) mkdirSync(join(this.folder, share));
    if (this.hasTls) {
      const authority = new Authority(join(this.folder, "certs"));
      authority.create(2);
      for (const name of [...ROLES, "n1"]) authority.issue(name, name === "n1" ? ["localhost"] : [], 2);
    }
    await this.writeUsers(PASSWORD);
    this.configure();
    const sources = { file: join(this.folder, "n1.json"), env: {}, settings: [] };
    this.node = await startNode(loadConfig(sources), assert.ifError, undefined, sources);
    await until(
      "it serves",
      WITHIN_MS,
      async () => (await this.dav("writer", "PROPFIND", "/plans/", { depth: "0" })).statusCode === 207,
    );
  }

  async stop(): Promise<void> {
    for (const client of this.clients.values()) client.close();
    for (const socket of this.sockets) socket.destroy();
    await this.node?.stop("the test is over");
    rmSync(this.folder, { recursive: true, force: true });
  }

  async writeUsers(chiefsPassword: string): Promise<void> {
    const password = await hashPassword(PASSWORD, Buffer.alloc(16));
    let text = "";
    for (const name of ROLES) text = withAccount(text, { name, ntHash: ntHash(PASSWORD), password });
    text = withAccount(text, {
      name: "chief",
      ntHash: null,
      password: await hashPassword(chiefsPassword, Buffer.alloc(16)),
    });
    text = withToken(text, "chief", { label: "phone", digest: tokenDigest(TOKEN) });
    writeFileSync(join(this.folder, "users"), text, { mode: 0o600 });
  }

  configure({ readers = ["reader"], operators = ["operator", "chief"] } = {}): void {
    const at = (port: number) => `127.0.0.1:${port}`;
    const principals = (names: string[]) => names.flatMap((name) => [name, `user:${name}`]);
    const writers = principals(["writer", "chief"]);
    const { grpc, http, smb, dav, console } = this.ports;
    const config = {
      name: "n1",
      cluster: { id: "c", members: [{ name: "n1", raftId: 1, grpc: `localhost:${grpc}`, http: at(http) }] },
      data: "data",
      users: "users",
      audit: { file: "audit" },
      smb: { listen: at(smb) },
      dav: { listen: at(dav) },
      console: { listen: at(console), operators },
      shares: [
        { name: "open", path: "open" },
        { name: "plans", path: "plans", users: [...principals(readers), ...writers], writers },
      ],
      // A loaded machine must not cost the node its lease.
      options: { leaseMs: 30_000 },
      ...(this.hasTls
        ? { tls: { ca: "certs/ca.crt", cert: "certs/n1.crt", key: "certs/n1.key", operators } }
        : {}),
    };
    writeFileSync(join(this.folder, "n1.json"), JSON.stringify(config));
  }

  get grpcAddress(): string {
    return `localhost:${this.ports.grpc}`;
  }

  get consoleOrigin(): string {
    return `http://127.0.0.1:${this.ports.console}`;
  }

  pems(name: Name): { ca: Buffer; cert: Buffer; key: Buffer } {
    const read = (file: string) => readFileSync(join(this.folder, "certs", file));
    return { ca: read("ca.crt"), cert: read(`${name}.crt`), key: read(`${name}.key`) };
  }

  /** On the wire every kind of RPC is a stream in both directions. One that is not Holdfast's takes and gives bytes. */
  stream<Reply>(name: Name, path: string, metadata = new Metadata()): ClientDuplexStream<object, Reply> {
    if (!this.clients.has(name)) {
      const pems = this.hasTls ? this.pems(name) : null;
      const security = pems
        ? credentials.createSsl(pems.ca, pems.key, pems.cert)
        : credentials.createInsecure();
      this.clients.set(name, new Client(this.grpcAddress, security));
    }
    const method = Object.values(services)
      .flatMap((service) => Object.values(service))
      .find((each) => each.path === path);
    const client = this.clients.get(name) as Client;
    const encode = (request: object) => Buffer.from(method?.requestSerialize(request) ?? []);
    const decode = (bytes: Buffer) => (method?.responseDeserialize(bytes) ?? bytes) as Reply;
    return client.makeBidiStreamRequest(path, encode, decode, metadata).on("error", () => {});
  }

  /** Sends one request, and waits for the end of the call, or for `enough` replies. */
  async rpc<Reply>(
    name: Name,
    method: string,
    request: object = {},
    enough = Infinity,
  ): Promise<Outcome<Reply>> {
    const stream = this.stream<Reply>(name, method.startsWith("/") ? method : `/holdfast.v1.${method}`);
    const replies: Reply[] = [];
    stream.end(request);
    const error = await new Promise<HoldfastError | null>((resolve) => {
      stream.on("data", (reply: Reply) => replies.push(reply) >= enough && resolve(null));
      stream.on("error", (thrown: ServiceError) => resolve(fromServiceError(thrown)));
      stream.on("end", () => resolve(null));
    });
    stream.cancel();
    return { replies, error };
  }

  async session(name: Name, metadata?: Metadata, posix = false): Promise<FileSession> {
    const session = new FileSession(this.stream(name, "/holdfast.v1.FileService/Session", metadata));
    const { session: info } = await session.must({
      attach: { open: { clientGuid: session.guid, protocolVersion: 1, posix } },
    });
    session.info = info ?? {};
    return session;
  }

  async smb(name: Name | null): Promise<SmbTalker> {
    const socket = connect(this.ports.smb, "127.0.0.1").on("error", () => {});
    this.sockets.push(socket);
    const talker = new SmbTalker(
      (message) => void socket.write(Buffer.concat([frameOf([message]), message])),
      randomBytes(16),
    );
    const framer = new Framer((message) => talker.receive(message));
    socket.on("data", (bytes: Buffer) => framer.take(bytes)).on("close", () => talker.end());
    assert.equal((await talker.negotiate()).status, 0);
    if (name !== null) assert.equal(await talker.logon(name), 0);
    return talker;
  }

  /** `name`: with the right password, unless it has a colon; empty: without a login. */
  async dav(
    name: string,
    method: string,
    path: string,
    headers: Record<string, string> = {},
    body = "",
  ): Promise<IncomingMessage> {
    return (await this.http(false, this.ports.dav, { name, method, path, headers, body })).resume();
  }

  console(
    name: string,
    route: string,
    body = "",
    headers: Record<string, string> = {},
  ): Promise<IncomingMessage> {
    const [method = "", path = ""] = route.split(" ");
    return this.http(this.hasTls, this.ports.console, {
      name,
      method,
      path,
      headers: { "x-holdfast-console": "1", ...headers },
      body,
    });
  }

  async metrics(): Promise<string> {
    return (await fetch(`http://127.0.0.1:${this.ports.http}/metrics`)).text();
  }

  audited(file = this.auditFile): (AuditEntry & { time: string; node: string })[] {
    return readFileSync(file, "utf8")
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line) as never);
  }

  private async http(
    tls: boolean,
    port: number,
    { name, method, path, headers, body }: HttpRequest,
  ): Promise<IncomingMessage> {
    const auth = name === "" ? {} : { auth: name.includes(":") ? name : `${name}:${PASSWORD}` };
    const options = {
      host: "127.0.0.1",
      port,
      method,
      path,
      agent: false,
      headers: { ...headers, "content-length": body.length },
      ...auth,
    };
    const sent = tls
      ? httpsRequest({ ...options, ca: this.pems("n1").ca, servername: "localhost" })
      : httpRequest(options);
    sent.on("error", () => {}).end(body);
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    return response.on("error", () => {});
  }
}

interface HttpRequest {
  readonly name: string;
  readonly method: string;
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body: string;
}

/** A stream of FileService that sends exactly what it is given. */
export class FileSession {
  readonly guid = randomBytes(16);
  info: v1.ISessionInfo = {};
  /** The streams of one session share its request ids, so none may count by itself. */
  private static sequence = 0;
  private readonly waiting = new Map<number, (response: v1.IFileResponse) => void>();

  constructor(private readonly stream: ClientDuplexStream<object, v1.IFileResponse>) {
    stream.on("data", (response: v1.IFileResponse) => this.waiting.get(response.id ?? 0)?.(response));
  }

  /** Repeats the call while a loaded node asks for that. */
  async call(request: v1.IFileRequest): Promise<v1.IFileResponse> {
    const id = ++FileSession.sequence;
    return until("the node answers", WITHIN_MS, async () => {
      this.stream.write({ ...request, id, context: { request: { slot: 0, sequence: id } } });
      const response = await new Promise<v1.IFileResponse>((resolve) => this.waiting.set(id, resolve));
      return isAskedAgain(response.error?.code ?? ErrorCode.INTERNAL) ? null : response;
    });
  }

  async must(request: v1.IFileRequest): Promise<v1.IFileResponse> {
    const response = await this.call(request);
    assert.equal(response.error?.message, undefined);
    return response;
  }

  async close(): Promise<void> {
    await this.call({ closeSession: {} });
    this.stream.end();
  }
}
