import { existsSync } from "node:fs";
import { join } from "node:path";
import { stringify } from "yaml";
import { printable } from "../../wire/format.js";
import { Authority } from "../certs/authority.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { usageError } from "../usage-error.js";
import type { CertsOptions } from "./certs.js";

export interface SecretsFlags {
  readonly namespace: string;
  readonly clusterDomain: string;
  readonly user?: readonly string[];
  readonly newCa?: boolean;
}

/** The most replicas that deploy/helm allows. The certificate names them all, so that scaling needs no new one. */
const REPLICAS_MAX = 7;

/** The end of the common name that the pods of a release share. Several releases may have one CA. */
const MEMBERS = "-members";
/** A pod's labels have the name of its StatefulSet and a hash. _helpers.tpl has the same rule. */
const RELEASE = /^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$/;
const LABEL = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;

/** `holdfast certs kubernetes`: the Secret that all pods of a release of deploy/helm share, and one for each program. */
export async function printSecrets(
  context: CliContext,
  release: string,
  options: SecretsFlags & CertsOptions & { readonly caDays: number },
): Promise<number> {
  const { namespace, clusterDomain, folder, days } = options;
  const users = (options.user ?? []).map((text) => {
    const slash = text.indexOf("/");
    return { name: text.slice(slash + 1), namespace: slash < 0 ? namespace : text.slice(0, slash) };
  });
  checkNames(release, { namespace, clusterDomain }, users);
  const authority = new Authority(folder);
  const hasCa = existsSync(join(folder, "ca.key"));
  if (options.newCa && hasCa)
    throw usageError(
      `${folder} already has a CA`,
      "leave out --new-ca to use it, or give another release its own --folder",
    );
  // A CA that came about by a wrong working directory would cut the pods off from each other and from their clients.
  if (options.newCa) authority.create(options.caDays);
  else if (!hasCa)
    throw usageError(
      `${folder} has no CA (ca.key)`,
      "name the release's directory with --folder, or add --new-ca for a new release",
    );

  const sharedName = `${release}${MEMBERS}`;
  const service = `${release}.${namespace}`;
  const pods = Array.from({ length: REPLICAS_MAX }, (_, ordinal) => `${release}-${ordinal}.${namespace}`);
  const qualified = [service, ...pods].map((name) => `${name}.svc.${clusterDomain}`);
  authority.issue(sharedName, [release, service, `${service}.svc`, ...qualified, "localhost"], days);
  for (const user of users) authority.issueToClient(user.name, days);

  const secret = (certificate: string, metadata: { name: string; namespace: string }) => ({
    apiVersion: "v1",
    kind: "Secret",
    metadata,
    type: "kubernetes.io/tls",
    stringData: authority.pemsOf(certificate),
  });
  const items = [
    secret(sharedName, { name: `${release}-tls`, namespace }),
    ...users.map((user) => secret(user.name, { ...user, name: `${release}-user-${user.name}` })),
  ];
  const list = { apiVersion: "v1", kind: "List", items };
  context.out(context.output === "json" ? JSON.stringify(list) : stringify(list).trimEnd());
  return EXIT.ok;
}

function checkNames(
  release: string,
  { namespace, clusterDomain }: Pick<SecretsFlags, "namespace" | "clusterDomain">,
  users: readonly { readonly name: string; readonly namespace: string }[],
): void {
  if (!RELEASE.test(release))
    throw usageError(
      `"${printable(release)}" cannot be the name of a release`,
      "use lower-case letters, digits and dashes, at most 52, and begin with a letter",
    );
  if (!clusterDomain.split(".").every((label) => LABEL.test(label)))
    throw usageError(
      `"${printable(clusterDomain)}" cannot be a cluster's domain`,
      "write it like cluster.local",
    );
  for (const label of [namespace, ...users.flatMap((user) => [user.name, user.namespace])])
    if (!LABEL.test(label))
      throw usageError(
        `"${printable(label)}" cannot be a name in Kubernetes`,
        "use lower-case letters, digits and dashes, at most 63",
      );
  for (const { name } of users)
    if (name === "ca" || name.endsWith(MEMBERS))
      throw usageError(`${name} is reserved for the CA or the pods of a release`, "give --user another name");
}
