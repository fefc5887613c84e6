import { createHash, createPublicKey, type KeyObject, randomBytes, sign, X509Certificate } from "node:crypto";
import { isIPv4, isIPv6 } from "node:net";
import { usageError } from "../usage-error.js";
import { childrenOf, contentOf, element, oid, sequence, Tag, time } from "./der.js";

/** A certificate with its private key. */
export interface Issuer {
  readonly certificate: X509Certificate;
  readonly key: KeyObject;
}

const COMMON_NAME = oid("2.5.4.3");
const SUBJECT_KEY_ID = oid("2.5.29.14");
const KEY_USAGE = oid("2.5.29.15");
const SUBJECT_ALT_NAME = oid("2.5.29.17");
const BASIC_CONSTRAINTS = oid("2.5.29.19");
const AUTHORITY_KEY_ID = oid("2.5.29.35");
const EXTENDED_KEY_USAGE = oid("2.5.29.37");
const SERVER_AUTH = oid("1.3.6.1.5.5.7.3.1");
const CLIENT_AUTH = oid("1.3.6.1.5.5.7.3.2");
const TRUE = element(Tag.BOOLEAN, Buffer.of(0xff));
/** A bit string with one unused bit. */
const KEY_CERT_SIGN_AND_CRL_SIGN = Buffer.of(1, 0x06);

/** By the type of the CA's key. */
const SIGNATURES: Readonly<Record<string, { readonly id: Buffer; readonly hash: string | null }>> = {
  ec: { id: sequence(oid("1.2.840.10045.4.3.2")), hash: "sha256" },
  rsa: { id: sequence(oid("1.2.840.113549.1.1.11"), element(Tag.NULL)), hash: "sha256" },
  ed25519: { id: sequence(oid("1.3.101.112")), hash: null },
  ed448: { id: sequence(oid("1.3.101.113")), hash: null },
};

const DAY_MS = 86_400_000;
/** A host whose clock is a little behind must not reject a new certificate. */
const BACKDATED_MS = 5 * 60_000;
const LAST_DATE_MS = Date.UTC(9999, 11, 31, 23, 59, 59);

/** A self-signed CA certificate, as PEM. */
export function caCertificate(name: string, key: KeyObject, days: number): string {
  return signed({ name: nameOf(name), key }, { name: nameOf(name), key }, days, [
    extension(BASIC_CONSTRAINTS, sequence(TRUE), TRUE),
    extension(KEY_USAGE, element(Tag.BIT_STRING, KEY_CERT_SIGN_AND_CRL_SIGN), TRUE),
  ]);
}

/** A client certificate, as PEM. With `hosts` it is a server's too. */
export function leafCertificate(
  ca: Issuer,
  leaf: { readonly name: string; readonly key: KeyObject; readonly hosts: readonly string[] },
  days: number,
): string {
  const { name, key, hosts } = leaf;
  const { subject, keyId } = fieldsOf(ca.certificate);
  const isServer = hosts.length > 0;
  return signed({ name: subject, key: ca.key }, { name: nameOf(name), key }, days, [
    extension(BASIC_CONSTRAINTS, sequence(), TRUE),
    extension(EXTENDED_KEY_USAGE, sequence(...(isServer ? [SERVER_AUTH] : []), CLIENT_AUTH)),
    ...(isServer ? [extension(SUBJECT_ALT_NAME, sequence(...hosts.map(generalName)))] : []),
    ...(keyId ? [extension(AUTHORITY_KEY_ID, sequence(element(Tag.IMPLICIT, keyId)))] : []),
  ]);
}

interface Party {
  readonly name: Buffer;
  readonly key: KeyObject;
}

/** RFC 5280, 4.1. */
function signed(issuer: Party, subject: Party, days: number, extensions: readonly Buffer[]): string {
  const type = issuer.key.asymmetricKeyType ?? "";
  const algorithm = SIGNATURES[type];
  if (algorithm === undefined)
    throw usageError(`a CA with a key of type ${type} is not supported`, "use an EC, RSA or EdDSA key");
  const publicKey = createPublicKey(subject.key).export({ type: "spki", format: "der" });
  const keyId = element(Tag.OCTET_STRING, createHash("sha256").update(publicKey).digest().subarray(0, 20));
  const now = Date.now();
  const body = sequence(
    element(Tag.EXPLICIT, element(Tag.INTEGER, Buffer.of(2))),
    // The first byte keeps the serial number positive and its encoding minimal.
    element(Tag.INTEGER, Buffer.of(1), randomBytes(16)),
    algorithm.id,
    issuer.name,
    sequence(time(new Date(now - BACKDATED_MS)), time(new Date(Math.min(now + days * DAY_MS, LAST_DATE_MS)))),
    subject.name,
    publicKey,
    element(Tag.EXPLICIT + 3, sequence(...extensions, extension(SUBJECT_KEY_ID, keyId))),
  );
  const signature = element(Tag.BIT_STRING, Buffer.of(0), sign(algorithm.hash, body, issuer.key));
  return new X509Certificate(sequence(body, algorithm.id, signature)).toString();
}

function nameOf(commonName: string): Buffer {
  return sequence(element(Tag.SET, sequence(COMMON_NAME, element(Tag.UTF8_STRING, Buffer.from(commonName)))));
}

function extension(id: Buffer, value: Buffer, ...critical: Buffer[]): Buffer {
  return sequence(id, ...critical, element(Tag.OCTET_STRING, value));
}

function generalName(host: string): Buffer {
  if (isIPv4(host)) return element(Tag.IMPLICIT + 7, Buffer.from(host.split(".").map(Number)));
  if (!isIPv6(host)) return element(Tag.IMPLICIT + 2, Buffer.from(host));
  // A URL spells the address in hexadecimal groups alone.
  const [head = "", tail = ""] = new URL(`http://[${host}]`).hostname
    .slice(1, -1)
    .split("::")
    .map((part) => part.replaceAll(/[^:]+:?/g, (group) => group.replace(":", "").padStart(4, "0")));
  return element(Tag.IMPLICIT + 7, Buffer.from(head + tail.padStart(32 - head.length, "0"), "hex"));
}

/** What a certificate must repeat of its CA, byte for byte. */
function fieldsOf(ca: X509Certificate): { readonly subject: Buffer; readonly keyId: Buffer | undefined } {
  const fields = childrenOf(childrenOf(ca.raw)[0]);
  const [, , , , subject] = fields.filter((field) => field[0] !== Tag.EXPLICIT);
  if (subject === undefined) throw new Error("invariant: a parsed certificate has a subject");
  const extensions = childrenOf(childrenOf(fields.find((field) => field[0] === Tag.EXPLICIT + 3))[0]);
  const value = extensions
    .map(childrenOf)
    .find(([id]) => id?.equals(SUBJECT_KEY_ID))
    ?.at(-1);
  return { subject, keyId: value && contentOf(contentOf(value)) };
}
