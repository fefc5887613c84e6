import type { Command } from "commander";
import type { CertsOptions } from "../commands/certs.js";
import type { SecretsFlags } from "../commands/secrets.js";
import { action, atLeastOne, collect } from "./action.js";
import { addCommand } from "./help.js";

const commands = () => import("../commands/certs.js");

interface Flags {
  readonly folder: string;
  readonly days?: string;
}

/** The longest validity that browsers accept for a server certificate. */
const DAYS = "397";
const AUTHORITY_DAYS = "3650";

const read = ({ folder, days = DAYS }: Flags): CertsOptions => ({ folder, days: atLeastOne(days, "--days") });

/** `certs`: for a first cluster, where there is no CA yet. */
export function addCerts(program: Command): void {
  const certs = addCommand(program, "certs", {
    group: "Maintain",
    does: "Create and list TLS certificates",
    globals: "output",
  });
  const withDirectory = (command: Command, days: string) =>
    command
      .option("--folder <directory>", "directory of the certificates", "certs")
      .option("--days <n>", "days until it expires", days);
  addCommand(
    certs,
    "list",
    {
      does: "List the certificates and when they expire",
      examples: ["holdfast certs list"],
    },
    { isDefault: true },
  )
    .option("--folder <directory>", "directory of the certificates", "certs")
    .action(
      action<[Flags]>(async (context, flags) => (await commands()).listCertificates(context, read(flags))),
    );
  withDirectory(
    addCommand(certs, "authority", {
      does: "Create the CA that signs all other certificates",
      examples: ["holdfast certs authority"],
    }),
    AUTHORITY_DAYS,
  ).action(action<[Flags]>(async (context, flags) => (await commands()).makeAuthority(context, read(flags))));
  withDirectory(
    addCommand(certs, "node <name> [hosts...]", {
      does: "Create or renew a node's certificate, for its host names and addresses",
      examples: ["holdfast certs node n1 n1.example.com 10.0.0.1"],
    }),
    DAYS,
  ).action(
    action<[string, string[], Flags]>(async (context, name, hosts, flags) =>
      (await commands()).certifyNode(context, name, hosts, read(flags)),
    ),
  );
  withDirectory(
    addCommand(certs, "group <name>", {
      does: "Create or renew the certificate that the file servers of a group share",
      examples: ["holdfast certs group billing"],
    }),
    DAYS,
  ).action(
    action<[string, Flags]>(async (context, name, flags) =>
      (await commands()).certifyGroup(context, name, read(flags)),
    ),
  );
  withDirectory(
    addCommand(certs, "kubernetes <release>", {
      does: "Create or renew the certificates of a Helm release, and print them as Secrets",
      examples: ["holdfast certs kubernetes holdfast --new-ca --user app"],
    }),
    DAYS,
  )
    .option("--namespace <name>", "namespace of the release", "default")
    .option("--cluster-domain <name>", "DNS domain of the Kubernetes cluster", "cluster.local")
    .option("--user <name>", "also a program's Secret, as NAME or NAMESPACE/NAME; repeatable", collect)
    .option("--new-ca", "create the CA first, for a new release")
    .action(
      action<[string, Flags & SecretsFlags]>(async (context, release, flags) =>
        (await import("../commands/secrets.js")).printSecrets(context, release, {
          ...flags,
          ...read(flags),
          caDays: Number(AUTHORITY_DAYS),
        }),
      ),
    );
  for (const [kind, does] of [
    ["operator", "Create or renew the certificate of an operator, who may change the cluster"],
    ["user", "Create or renew the certificate of a user or program"],
  ] as const)
    withDirectory(
      addCommand(certs, `${kind} <name>`, { does, examples: [`holdfast certs ${kind} alice`] }),
      DAYS,
    ).action(
      action<[string, Flags]>(async (context, name, flags) =>
        (await commands()).certifyClient(context, name, kind === "operator", read(flags)),
      ),
    );
}
