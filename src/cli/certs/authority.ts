import { createPrivateKey, generateKeyPairSync, type KeyObject, X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { usageError } from "../usage-error.js";
import { quoted } from "../../wire/shell.js";
import { caCertificate, leafCertificate } from "./x509.js";

/** A certificate of the directory. */
export interface Issued {
  readonly name: string;
  readonly file: string;
  readonly until: Date;
  /** Names and addresses under which a node may listen; empty for clients. */
  readonly hosts: readonly string[];
}

const CA = "ca";

const newKey = () => generateKeyPairSync("ec", { namedCurve: "prime256v1" }).privateKey;

/** An authority of one's own in a directory, with the certificates that it has signed: NAME.crt and NAME.key. */
export class Authority {
  constructor(private readonly directory: string) {}

  /** Makes it; rejects where there is one, whose certificates would be good for nothing then. */
  create(days: number): Issued {
    if (existsSync(this.file(CA, "key")))
      throw new HoldfastError(ErrorCode.NO_CHANGE, `${this.directory} already has a CA`, {
        next: `holdfast certs node NAME HOST, or another directory with --folder`,
      });
    mkdirSync(this.directory, { recursive: true, mode: 0o700 });
    const key = newKey();
    this.put(caCertificate("Holdfast authority", key, days), CA, "crt", 0o644);
    this.putKey(key, CA);
    return this.read(CA);
  }

  /** Signs a certificate for a name. `hosts`: of a node, where others reach it. One that exists is renewed, with its key and hosts. */
  issue(name: string, hosts: readonly string[], days: number): Issued {
    if (!existsSync(this.file(CA, "key")))
      throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, `${this.directory} has no CA (ca.key)`, {
        next: `holdfast certs authority --folder ${quoted(this.directory)}`,
      });
    if (name === CA) throw usageError("ca is the authority itself", "give another name");
    const renewed = existsSync(this.file(name, "key"));
    const before = renewed ? this.read(name).hosts : [];
    // A renewal keeps the key, which that client has.
    if (renewed && before.length === 0 && hosts.length > 0)
      throw usageError(`${name} is a client's certificate, which no node may have`, "give another name");
    const ca = { certificate: new X509Certificate(readFileSync(this.file(CA, "crt"))), key: this.key(CA) };
    if (!ca.certificate.checkPrivateKey(ca.key))
      throw usageError(`ca.key in ${this.directory} is not the key of ca.crt`, "put the matching pair there");
    const key = renewed ? this.key(name) : newKey();
    const certificate = leafCertificate(ca, { name, key, hosts: hosts.length > 0 ? hosts : before }, days);
    if (!renewed) this.putKey(key, name);
    this.put(certificate, name, "crt", 0o644);
    return this.read(name);
  }

  /** The files of a certificate, by the names that they have in a Secret of Kubernetes. */
  pemsOf(name: string): Record<"ca.crt" | "tls.crt" | "tls.key", string> {
    const read = (of: string, suffix: string) => readFileSync(this.file(of, suffix), "utf8");
    return { "ca.crt": read(CA, "crt"), "tls.crt": read(name, "crt"), "tls.key": read(name, "key") };
  }

  /** Signs a client's certificate. A renewal keeps key and hosts, so under a node's name it would hand out the node's. */
  issueToClient(name: string, days: number): Issued {
    if (name !== CA && existsSync(this.file(name, "crt")) && this.read(name).hosts.length > 0)
      throw usageError(`${name} is a node's certificate, which no client may have`, "give another name");
    return this.issue(name, [], days);
  }

  /** All that lie here, the authority first. */
  list(): Issued[] {
    if (!existsSync(this.directory))
      throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, `there is no directory ${this.directory}`, {
        next: "holdfast certs authority creates it, --folder names another one",
      });
    const names = readdirSync(this.directory).flatMap((file) => /^(.+)\.crt$/.exec(file)?.[1] ?? []);
    return names
      .sort((a, b) => Number(b === CA) - Number(a === CA) || a.localeCompare(b))
      .map((name) => this.read(name));
  }

  private read(name: string): Issued {
    const file = this.file(name, "crt");
    const certificate = new X509Certificate(readFileSync(file));
    const hosts = (certificate.subjectAltName ?? "")
      .split(", ")
      .flatMap((entry) => /^(?:DNS|IP Address):(.+)$/.exec(entry)?.[1] ?? []);
    return { name, file, until: new Date(certificate.validTo), hosts };
  }

  private key(name: string): KeyObject {
    const file = this.file(name, "key");
    try {
      return createPrivateKey(readFileSync(file));
    } catch (error) {
      throw usageError(
        `${file} cannot be used: ${(error as Error).message}`,
        "it must be a readable PEM key without a passphrase",
      );
    }
  }

  private putKey(key: KeyObject, name: string): void {
    this.put(key.export({ type: "pkcs8", format: "pem" }), name, "key", 0o600);
  }

  /** In one step: a node may read it right now. */
  private put(content: string | Buffer, name: string, suffix: string, mode: number): void {
    const file = this.file(name, suffix);
    writeFileSync(`${file}.new`, content, { mode });
    renameSync(`${file}.new`, file);
  }

  private file(name: string, suffix: string): string {
    return join(this.directory, `${name}.${suffix}`);
  }
}
