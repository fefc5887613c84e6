import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createSecureContext, createServer, type SecureContext, type Server } from "node:tls";
import type { Log, Scheduler } from "../runtime/api.js";
import { every } from "../runtime/wait.js";
import { type ChannelSecurity, grpcOnly, noSecurity, securityOf } from "../wire/channels.js";
import type { NodeConfig } from "./config.js";
import { NODE_EXIT, NodeExitError } from "../runtime/exit-codes.js";
import type { MakeTlsServer } from "../rpc/server/connections.js";
import { type Condition, conditionIf } from "../wire/conditions.js";

type Tls = NonNullable<NodeConfig["tls"]>;

/** What the three files held, fitting together. */
interface Pems {
  readonly ca: Buffer;
  readonly cert: Buffer;
  readonly key: Buffer;
}

const FIELDS = ["ca", "cert", "key"] as const;
const LOOK_EVERY_MS = 10_000;
const DAY_MS = 86_400_000;
/** A certificate is told to be renewed in the last fifth of its life, and no earlier than this. */
const WARN_WITHIN_MS = 14 * DAY_MS;

/**
 * A node's certificates. The files are looked at every ten seconds: what stands there then is shown on new connections, its own
 * and those of others, while those that stand go on. A half-written set is left alone until it fits together.
 */
export class Certificates {
  private readonly onRenewed: (() => void)[] = [];
  private pems: Pems;
  private context: SecureContext;
  private endsMs = 0;
  private warnAtMs = 0;
  /** Why what stands in the files now is not used. */
  private unfit = "";
  private told = "";

  constructor(
    private readonly tls: Tls,
    private readonly log: Log,
  ) {
    this.pems = { ca: readPem(tls, "ca"), cert: readPem(tls, "cert"), key: readPem(tls, "key") };
    try {
      this.context = this.use(this.pems);
    } catch (error) {
      throw new NodeExitError(
        NODE_EXIT.usage,
        `configuration: tls: ${(error as Error).message}`,
        "give PEM files: the CA certificate, this node's certificate, and its key",
      );
    }
    this.tell();
  }

  /** The node's server, which asks clients for a certificate of the cluster's authority. */
  readonly server = (): MakeTlsServer => (options) => {
    const server = createServer({
      ...options,
      ...this.pems,
      requestCert: true,
      rejectUnauthorized: true,
    });
    this.onRenewed.push(() => server.setSecureContext(this.pems));
    return server;
  };

  /** What the node shows when it dials others. */
  readonly channel: ChannelSecurity = securityOf(() => this.context);

  /** Gives a server for browsers this node's certificate, and each renewed one. */
  serve<Https extends Server>(server: Https): Https {
    const show = () => {
      const { cert, key } = this.pems;
      server.setSecureContext({ cert, key });
    };
    show();
    this.onRenewed.push(show);
    return server;
  }

  /** Looks for renewed files until the returned function is called. */
  watch(scheduler: Scheduler): () => void {
    return every(scheduler, LOOK_EVERY_MS, () => this.look());
  }

  /** Reads the files, and takes what is new. */
  async look(): Promise<void> {
    try {
      const [ca, cert, key] = await Promise.all(FIELDS.map((field) => readFile(this.tls[field])));
      const found = { ca, cert, key } as Pems;
      if (!FIELDS.every((field) => found[field].equals(this.pems[field]))) {
        this.context = this.use(found);
        this.log.info({ until: new Date(this.endsMs).toISOString() }, "renewed certificates are in use");
        for (const show of this.onRenewed) show();
      }
      this.unfit = "";
    } catch (error) {
      this.unfit = `the changed tls files cannot be used: ${(error as Error).message}`;
    }
    this.tell();
  }

  /** Until the first of them is over: the node's own, or its authority's. */
  daysLeft(): number {
    return (this.endsMs - Date.now()) / DAY_MS;
  }

  /** What an operator should do something about; empty when nothing is wrong. */
  problem(): string {
    if (this.unfit !== "") return this.unfit;
    if (Date.now() < this.warnAtMs) return "";
    const date = new Date(this.endsMs).toISOString();
    return this.daysLeft() < 0
      ? `the certificate expired at ${date}: new connections fail until it is renewed`
      : `the certificate expires at ${date}: renew it (tls.cert, tls.key, tls.ca)`;
  }

  conditions(): Condition[] {
    return conditionIf(this.unfit === "" ? "CERTIFICATE_EXPIRING" : "CERTIFICATE_UNUSABLE", this.problem());
  }

  /** Throws, and changes nothing, where they do not fit together. */
  private use(pems: Pems): SecureContext {
    const own = new X509Certificate(pems.cert);
    if (!own.checkPrivateKey(createPrivateKey(pems.key)))
      throw new Error(`${this.tls.key} is not the key of ${this.tls.cert}`);
    const { sharedName } = this.tls;
    if (sharedName !== undefined && own.toLegacyObject().subject.CN !== sharedName)
      throw new Error(
        `the common name of ${this.tls.cert} is not ${sharedName}, which tls.sharedName requires`,
      );
    const context = createSecureContext(pems);
    const authorities = allOf(pems.ca).map(({ validTo }) => Date.parse(validTo));
    const [from, to] = [Date.parse(own.validFrom), Date.parse(own.validTo)];
    this.endsMs = Math.min(to, Math.max(...authorities));
    this.warnAtMs = this.endsMs - Math.min(WARN_WITHIN_MS, (to - from) / 5);
    this.pems = pems;
    return context;
  }

  private tell(): void {
    const problem = this.problem();
    if (problem !== "" && problem !== this.told) this.log.warn({ cert: this.tls.cert }, problem);
    this.told = problem;
  }
}

/** A file may hold several authorities, of which one is new and one is about to end. */
function allOf(pem: Buffer): X509Certificate[] {
  const found = pem.toString().match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  if (found.length === 0) throw new Error("the CA file holds no certificate");
  return found.map((text) => new X509Certificate(text));
}

function readPem(tls: Tls, field: (typeof FIELDS)[number]): Buffer {
  try {
    return readFileSync(tls[field]);
  } catch (error) {
    throw new NodeExitError(
      NODE_EXIT.usage,
      `configuration: tls.${field} is ${tls[field]}, which cannot be read: ${(error as Error).message}`,
      "correct the path, or make the file readable for this user",
    );
  }
}

/** How this node dials others. */
export function dialSecurity(
  { transport }: Pick<NodeConfig, "transport">,
  certificates?: Certificates | null,
): ChannelSecurity {
  const security = certificates?.channel ?? noSecurity;
  return transport === "grpc" ? grpcOnly(security) : security;
}
