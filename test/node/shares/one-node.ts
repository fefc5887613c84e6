import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { type IncomingMessage, request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { readFileSync } from "node:fs";
import { Client, credentials, Metadata } from "@grpc/grpc-js";
import { hashPassword, ntHash } from "../../../src/auth/users/passwords.js";
import { withAccount } from "../../../src/auth/users/users-file.js";
import { Authority } from "../../../src/cli/certs/authority.js";
import { loadConfig } from "../../../src/node/config.js";
import { type RunningNode, startNode } from "../../../src/node/node.js";
import { frameOf, Framer } from "../../../src/protocols/smb/wire/frames.js";
import { PASSWORD, SmbTalker } from "../../../src/testing/smb/talker.js";
import { fromServiceError } from "../../../src/wire/grpc-errors.js";
import type { v1 } from "../../../src/wire/index.js";
import { services } from "../../../src/wire/services.js";
import { FileSession, WITHIN_MS } from "../../access/guarded-node.js";
import { freePorts } from "../../integration/cluster.js";
import { until } from "../../until.js";

interface Ask {
  readonly from?: string;
  readonly headers?: Record<string, string>;
}

/** One node in this process with every protocol. anna has a password and a certificate; `chief` is the operator's certificate. */
export class OneNode {
  readonly directory = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-shares-")));
  ports = { grpc: 0, http: 0, smb: 0, dav: 0, console: 0 };
  private node: RunningNode | undefined;
  private readonly ends: (Socket | Client)[] = [];

  constructor(private readonly hasTls = false) {}

  /** Makes a directory below `shareRoots`. */
  mkdir(path: string): string {
    const made = join(this.directory, "storage", path);
    mkdirSync(made, { recursive: true });
    return made;
  }

  async start(shares: readonly object[], more: object = {}): Promise<void> {
    const [grpc = 0, http = 0, smb = 0, dav = 0, console = 0] = await freePorts(5);
    this.ports = { grpc, http, smb, dav, console };
    if (this.hasTls) {
      const authority = new Authority(join(this.directory, "certs"));
      authority.create(2);
      for (const name of ["anna", "chief", "n1"])
        authority.issue(name, name === "n1" ? ["localhost"] : [], 2);
    }
    const password = await hashPassword(PASSWORD, Buffer.alloc(16));
    const users = withAccount("", { name: "anna", ntHash: ntHash(PASSWORD), password });
    writeFileSync(join(this.directory, "users"), users, { mode: 0o600 });
    const sources = { file: this.configure(shares, more), env: {}, settings: [] };
    this.node = await startNode(loadConfig(sources), assert.ifError, undefined, sources);
    await until("it serves", WITHIN_MS, () =>
      this.dav("OPTIONS", "/").then(
        ({ status }) => status === 200,
        () => false,
      ),
    );
    const { errors } = await until("the cluster version is raised", WITHIN_MS, async () => {
      const state = await this.state();
      return state.clusterLevel === state.level ? state : null;
    });
    assert.doesNotMatch(String(errors), /differ on another node/);
  }

  /** Writes the configuration, and has a running node read it. */
  configure(shares: readonly object[], more: object = {}): string {
    const at = (port: number) => `127.0.0.1:${port}`;
    const { grpc, http, smb, dav, console } = this.ports;
    const tls = { ca: "certs/ca.crt", cert: "certs/n1.crt", key: "certs/n1.key", operators: ["chief"] };
    const config = {
      name: "n1",
      cluster: { id: "c", members: [{ name: "n1", raftId: 1, grpc: `localhost:${grpc}`, http: at(http) }] },
      data: "data",
      users: "users",
      smb: { listen: at(smb) },
      dav: {
        listen: at(dav),
        trustedProxies: ["127.0.0.3"],
        ...(this.hasTls ? { certificate: tls.cert, key: tls.key } : {}),
      },
      console: { listen: at(console), operators: ["anna"] },
      shareRoots: [this.mkdir("")],
      shares,
      // A loaded machine must not cost the node its lease.
      options: { leaseMs: 30_000 },
      ...(this.hasTls ? { tls } : {}),
      ...more,
    };
    const file = join(this.directory, "n1.json");
    writeFileSync(file, JSON.stringify(config));
    this.node?.reload();
    return file;
  }

  async stop(): Promise<void> {
    for (const end of this.ends) void (end instanceof Client ? end.close() : end.destroy());
    await this.node?.stop("the test is over");
    rmSync(this.directory, { recursive: true, force: true });
  }

  /** A unary call such as `Admin/ListShares`. Rejects with its HoldfastError. */
  rpc<Reply>(
    method: string,
    request: object = {},
    name = "chief",
    metadata = new Metadata(),
  ): Promise<Reply> {
    const { path, requestSerialize, responseDeserialize } = definitionOf(method);
    return new Promise((resolve, reject) => {
      this.client(name).makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        request,
        metadata,
        (error, reply) => (error ? reject(fromServiceError(error)) : resolve(reply as Reply)),
      );
    });
  }

  change(action: string, name: string, settings: object = {}): Promise<unknown> {
    return this.rpc("Admin/ChangeShare", { action, name, settings: JSON.stringify(settings) });
  }

  state(): Promise<v1.INodeState> {
    return this.rpc("Admin/GetStatus");
  }

  /** A session of anna's on a stream; a new one unless `attach` says otherwise. */
  async session(attach?: v1.IAttachRequest, metadata = new Metadata()): Promise<FileSession> {
    const { path, requestSerialize, responseDeserialize } = definitionOf("FileService/Session");
    const stream = this.client("anna").makeBidiStreamRequest<object, v1.IFileResponse>(
      path,
      requestSerialize,
      responseDeserialize,
      metadata,
    );
    const session = new FileSession(stream.on("error", () => {}));
    const open = { clientGuid: session.guid, protocolVersion: 1 };
    session.info = (await session.must({ attach: attach ?? { open } })).session ?? {};
    return session;
  }

  /** Negotiated, and not logged on. */
  async smb({ from = "127.0.0.1", cipher = 0, guid = randomBytes(16) as Buffer } = {}): Promise<SmbTalker> {
    const socket = connect({ port: this.ports.smb, host: "127.0.0.1", localAddress: from }).on(
      "error",
      () => {},
    );
    this.ends.push(socket);
    const talker = new SmbTalker(
      (message) => void socket.write(Buffer.concat([frameOf([message]), message])),
      guid,
    );
    const framer = new Framer((message) => talker.receive(message));
    socket.on("data", (bytes: Buffer) => framer.take(bytes)).on("close", () => talker.end());
    assert.equal((await talker.negotiate(undefined, cipher)).status, 0);
    return talker;
  }

  dav(method: string, path: string, ask: Ask = {}): Promise<{ status: number; body: string }> {
    return this.http(this.ports.dav, method, path, { ...ask, headers: { depth: "1", ...ask.headers } });
  }

  console(path: string, ask: Ask = {}): Promise<{ status: number; body: string }> {
    return this.http(this.ports.console, "GET", path, ask);
  }

  private async http(port: number, method: string, path: string, { from = "127.0.0.1", headers = {} }: Ask) {
    const options = {
      host: "127.0.0.1",
      localAddress: from,
      port,
      method,
      path,
      headers,
      agent: false,
      auth: `anna:${PASSWORD}`,
    };
    const sent = this.hasTls
      ? httpsRequest({ ...options, ca: this.pem("ca.crt"), servername: "localhost" })
      : httpRequest(options);
    const [response] = (await once(sent.end(), "response")) as [IncomingMessage];
    return { status: response.statusCode ?? 0, body: await text(response) };
  }

  client(name: string): Client {
    const security = this.hasTls
      ? credentials.createSsl(this.pem("ca.crt"), this.pem(`${name}.key`), this.pem(`${name}.crt`))
      : credentials.createInsecure();
    const client = new Client(`localhost:${this.ports.grpc}`, security);
    this.ends.push(client);
    return client;
  }

  private pem(file: string): Buffer {
    return readFileSync(join(this.directory, "certs", file));
  }
}

function definitionOf(method: string) {
  const definitions = Object.values(services).flatMap((service) => Object.values(service));
  return definitions.find(({ path }) => path === `/holdfast.v1.${method}`) ?? assert.fail(method);
}
