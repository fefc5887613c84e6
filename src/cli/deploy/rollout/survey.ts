/** What `deploy` finds on a host, before it changes anything. */
import { parse } from "yaml";
import { checkConfig, type NodeConfig } from "../../../node/config.js";
import { HOST_CONTEXT } from "../../context-file.js";
import { ETC, FENCE_KEYRING, TLS, UNITS } from "../bundle.js";
import { CONFIG, KEEPALIVED, unitFile } from "../installed-files.js";
import type { Plan, PlannedHost } from "../plan.js";
import { lineOf } from "../template.js";
import { AWAIT_STEP } from "./exclusion.js";
import { BLOCKERS } from "./scripts.js";
import { type Shell, succeed, word } from "./shell.js";

export interface Facts {
  /** Of the host's `holdfast`; empty without one. */
  readonly build: string;
  /** That program came from the Debian package. */
  readonly isPackaged: boolean;
  /** As dpkg names it; empty on a host without apt. */
  readonly architecture: string;
  /** Debian's packages whose programs the host lacks, of those in PROGRAMS. */
  readonly missing: readonly string[];
  /** The service user; empty unless the node is installed. */
  readonly user: string;
  /** Also between the runs of a node that keeps restarting. */
  readonly isRunning: boolean;
  /** Null without a configuration that this program understands. */
  readonly config: NodeConfig | null;
  /** Why this program rejects the host's configuration; empty if it does not, or if there is none. */
  readonly configProblem: string;
  /** The CA's certificate; empty without one. */
  readonly ca: string;
  /** Its data directory is that of a node. */
  readonly hasData: boolean;
  /** The processes that would block an upgrade of the package, in words. */
  readonly blockers: readonly string[];
  readonly keepalivedConf: string;
  readonly isMounted: boolean;
  readonly isInFstab: boolean;
  readonly hasCephConf: boolean;
  /** The key with which the host mounts. */
  readonly hasCephKey: boolean;
  readonly hasFenceKey: boolean;
}

/** Debian's packages that a host may need, each with a program by which it is found. */
const PROGRAMS = {
  keepalived: "keepalived",
  curl: "curl",
  nftables: "nft",
  iproute2: "ss",
  "ceph-common": "ceph",
  "ceph-fuse": "ceph-fuse",
} as const;
export type DebianPackage = keyof typeof PROGRAMS;

export const CEPH_CONF = "/etc/ceph/ceph.conf";
export const cephKeyring = ({ name }: PlannedHost): string => `/etc/ceph/ceph.client.${name}.keyring`;

/** The mount table is read as text, since a look at the storage itself may hang. */
const surveyScript = (host: PlannedHost, data: string) => `
${BLOCKERS}
fact() { name=$1; shift; printf '%s\\0%s\\0' "$name" "$("$@" 2>/dev/null)"; }
holds() { name=$1; shift; ! "$@" >/dev/null 2>&1 || printf '%s\\0yes\\0' "$name"; }
[ "$(id -u)" = 0 ] || { echo "the login is not root's" >&2; exit 1; }
[ -d /run/systemd/system ] || { echo "this host does not run systemd" >&2; exit 1; }
${AWAIT_STEP}
fact build holdfast --version
holds packaged test -x /usr/lib/holdfast/node
! command -v apt-get >/dev/null || fact architecture dpkg --print-architecture
for program in ${Object.values(PROGRAMS).join(" ")}; do holds "has $program" command -v $program; done
fact unit cat ${unitFile(UNITS[0])}
running() { state=$(systemctl is-active ${UNITS[0]}) || [ "$state" = activating ]; }
holds running running
fact config cat ${CONFIG}
fact ca cat ${ETC}/${TLS.ca}
holds data test -d ${word(data)}/db
fact blockers blockers
fact keepalivedConf cat ${KEEPALIVED}
fact mounts findmnt --list --json --output=TARGET,FSTYPE
fact fstab findmnt --fstab --list --json --output=TARGET,FSTYPE
holds cephConf test -e ${CEPH_CONF}
holds cephKey test -e ${word(cephKeyring(host))}
holds fenceKey test -e ${ETC}/${FENCE_KEYRING}`;

export async function survey(shell: Shell, plan: Plan, host: PlannedHost, data: string): Promise<Facts> {
  const script = `point=${word(plan.mount)}${surveyScript(host, data)}\nfact point timeout 10 realpath -m -- "$point"`;
  const { stdout } = await succeed(shell, "look at the host over SSH", script);
  const found = new Map([...stdout.matchAll(/([^\0]*)\0([^\0]*)\0/g)].map(([, name, text]) => [name, text]));
  const text = (name: string) => found.get(name) ?? "";
  const hasStorage = (table: string) => coversMount(text(table), text("point") || plan.mount);
  return {
    build: text("build"),
    isPackaged: found.has("packaged"),
    architecture: text("architecture"),
    missing: Object.entries(PROGRAMS).flatMap(([name, program]) => (found.has(`has ${program}`) ? [] : name)),
    user: lineOf(text("unit"), "User=") ?? "",
    isRunning: found.has("running"),
    ...configIn(text("config")),
    ca: text("ca").trim(),
    hasData: found.has("data"),
    blockers: text("blockers").split("\n").filter(Boolean),
    keepalivedConf: text("keepalivedConf"),
    isMounted: hasStorage("mounts"),
    isInFstab: hasStorage("fstab"),
    hasCephConf: found.has("cephConf"),
    hasCephKey: found.has("cephKey"),
    hasFenceKey: found.has("fenceKey"),
  };
}

export type Member = Pick<NodeConfig["member"], "name" | "raftId" | "grpc">;

/** The cluster's own list, read with the host's certificate. Empty if no majority responds. */
export async function membersAt(shell: Shell): Promise<Member[]> {
  const { ok, stdout } = await shell.run(`HOLDFAST_CONTEXT=${HOST_CONTEXT} holdfast members --output=json`);
  if (!ok) return [];
  const { items } = JSON.parse(stdout) as { items: { member: string; raftId: number; address: string }[] };
  return items.map(({ member, raftId, address }) => ({ name: member, raftId, grpc: address }));
}

/** Whether a table of `findmnt` has a mount at the path, or a network file system above it. */
function coversMount(table: string, path: string): boolean {
  const { filesystems } = JSON.parse(table || '{ "filesystems": [] }') as {
    filesystems: { target: string; fstype: string }[];
  };
  return filesystems.some(({ target, fstype }) => {
    const point = target.replace(/\/$/, "");
    return (
      point === path || (point !== "" && path.startsWith(`${point}/`) && /ceph|gluster|^nfs/.test(fstype))
    );
  });
}

function configIn(text: string): Pick<Facts, "config" | "configProblem"> {
  if (text === "") return { config: null, configProblem: "" };
  try {
    return { config: checkConfig(parse(text, { prettyErrors: false }), ETC), configProblem: "" };
  } catch (error) {
    return { config: null, configProblem: (error as Error).message.replace(/^.*?configuration: /, "") };
  }
}
