import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { Authority, type Issued } from "../certs/authority.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { printable } from "../../wire/format.js";
import { type Column, printResponse, printListing } from "../output.js";
import { usageError } from "../usage-error.js";
import { quoted } from "../../wire/shell.js";

/** Where the certificates lie, and how long a new one is good for. */
export interface CertsOptions {
  readonly folder: string;
  readonly days: number;
}

const DAY_MS = 86_400_000;
/** What a node is told of in time: see the warnings of `status`. */
const SOON_DAYS = 14;
/** RFC 5280 */
const NAME_MAX = 64;

const daysLeft = ({ until }: Issued) => Math.floor((until.getTime() - Date.now()) / DAY_MS);

const COLUMNS: readonly Column<Issued>[] = [
  { title: "NAME", show: ({ name }) => name },
  { title: "UNTIL", show: ({ until }) => until.toISOString().slice(0, 10) },
  { title: "DAYS LEFT", right: true, show: (each) => String(daysLeft(each)) },
  { title: "HOSTS", text: true, show: ({ hosts }) => hosts.join(" ") },
];

/** `holdfast certs authority`. */
export async function makeAuthority(context: CliContext, options: CertsOptions): Promise<number> {
  return issued(context, new Authority(options.folder).create(options.days), [
    "keep ca.key where only you can read it, off the nodes",
    "holdfast certs node NAME HOST, for each node",
  ]);
}

/** `holdfast certs node`. */
export async function certifyNode(
  context: CliContext,
  name: string,
  hosts: readonly string[],
  options: CertsOptions,
): Promise<number> {
  const wrong = hosts.find((host) => !/^([A-Za-z0-9._-]+|[0-9a-fA-F:.]+)$/.test(host));
  if (wrong !== undefined)
    throw usageError(`${wrong} is not a host name or address`, "give names or addresses, without a port");
  const authority = new Authority(options.folder);
  if (hosts.length === 0 && !authority.list().some((each) => each.name === name))
    throw usageError(
      `${name} needs the host under which others reach it`,
      `holdfast certs node ${quoted(name)} HOST`,
    );
  return issued(context, authority.issue(fit(name), hosts, options.days), [
    `copy ca.crt, ${name}.crt and ${name}.key to its host, and name them in its configuration: tls: { ca, cert, key }`,
  ]);
}

/** `holdfast certs operator` and `certs user`. */
export async function certifyClient(
  context: CliContext,
  name: string,
  operator: boolean,
  options: CertsOptions,
): Promise<number> {
  const isRenewal = existsSync(resolve(options.folder, `${fit(name)}.key`));
  const certificate = new Authority(options.folder).issueToClient(fit(name), options.days);
  if (isRenewal && !operator)
    context.say(`${name} exists, and is renewed: it keeps its key, and an operator's rights if it has them`);
  const at = (file: string) => quoted(resolve(options.folder, file));
  return issued(context, certificate, [
    ...(operator ? [`add ${name} to tls.operators in the configuration of every node`] : []),
    `HOLDFAST_TLS_CA=${at("ca.crt")} HOLDFAST_TLS_CERT=${at(`${name}.crt`)} HOLDFAST_TLS_KEY=${at(`${name}.key`)} holdfast status`,
  ]);
}

/** `holdfast certs group`. */
export async function certifyGroup(
  context: CliContext,
  name: string,
  options: CertsOptions,
): Promise<number> {
  return issued(context, new Authority(options.folder).issueToClient(fit(name), options.days), [
    `give ca.crt, ${name}.crt and ${name}.key to each server of the group ${name}, as the option tls of connectKeys`,
  ]);
}

/** `holdfast certs`: what there is, and until when; exit code 3 where something ends soon. */
export async function listCertificates(context: CliContext, { folder }: CertsOptions): Promise<number> {
  const rows = new Authority(folder).list();
  const shown = rows.map((row) => ({ ...row, daysLeft: daysLeft(row) }));
  printListing(context, { kind: "CertificateList", columns: COLUMNS, rows: shown });
  const soon = shown.filter((row) => row.daysLeft < SOON_DAYS).map(({ name }) => name);
  if (soon.length === 0) return EXIT.ok;
  context.say(`${soon.join(", ")}: less than ${SOON_DAYS} days. Next: the command that made it renews it`);
  return EXIT.degraded;
}

function fit(name: string): string {
  if (/^[A-Za-z0-9][A-Za-z0-9._@-]*$/.test(name) && name.length <= NAME_MAX) return name;
  throw usageError(
    `${printable(name)} cannot be the name of a certificate`,
    `use letters, digits and . _ @ -, at most ${NAME_MAX}`,
  );
}

function issued(context: CliContext, certificate: Issued, next: readonly string[]): number {
  printResponse(
    context,
    { kind: "Certificate", ...certificate, next },
    [
      `${certificate.file}, good until ${certificate.until.toISOString().slice(0, 10)}`,
      ...next.map((each) => `Next: ${each}`),
    ].join("\n"),
  );
  return EXIT.ok;
}
