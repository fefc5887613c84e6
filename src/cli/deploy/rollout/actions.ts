/** Turns each step into its line of the plan, and into the script that takes it. */
import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { build, version } from "../../../runtime/version.js";
import type { CliContext } from "../../context.js";
import { shown } from "../../local-directory.js";
import { usageError } from "../../usage-error.js";
import { FENCE_KEYRING } from "../bundle.js";
import type { Change } from "../changes.js";
import type { ClusterDirectory } from "../cluster-directory.js";
import type { InstallPreview } from "../install.js";
import type { Plan } from "../plan.js";
import { unfit } from "../this-host.js";
import type { CephAdmin } from "./ceph-admin.js";
import { asStep } from "./exclusion.js";
import * as scripts from "./scripts.js";
import { type HostShell, ScriptFailure, succeed } from "./shell.js";
import { CEPH_CONF, cephKeyring } from "./survey.js";
import type { Step, Target } from "./visits.js";

/** The flags of `deploy` that say how a step is taken. */
export interface StepOptions {
  readonly package?: string;
  readonly cephFs?: string;
  readonly user?: string;
  readonly overwrite?: boolean;
  readonly replaceCa?: boolean;
  readonly tuneStorage?: boolean;
}

export interface Action extends Change {
  /** Lines of the plan below its text. */
  readonly details?: readonly string[];
}

export class Actions {
  /** Only in memory: each host keeps its own copy. */
  #fenceKey: string | undefined;

  constructor(
    private readonly context: CliContext,
    private readonly directory: ClusterDirectory,
    private readonly plan: Plan,
    private readonly shellOf: (host: string) => HostShell,
    private readonly options: StepOptions,
  ) {}

  /** What `install` would do. It changes nothing on the host. */
  async preview(target: Target): Promise<InstallPreview> {
    const script = this.#install(target, "--dry-run", "--output=json");
    const { stdout } = await succeed(this.shellOf(target.host.name), "check the bundle", script);
    return JSON.parse(stdout) as InstallPreview;
  }

  /** Throws if the step needs something that is not at hand, so that this is known before any host changes. */
  of(target: Target, step: Step, admin: CephAdmin | undefined): Action {
    const { host, facts } = target;
    const onHost = (text: string, script: () => string | Promise<string>): Action => ({
      text,
      apply: async () => this.#run(host.name, text, await script()),
    });
    const needAdmin = () => admin ?? lacksAdmin(target);
    switch (step.kind) {
      case "package":
        return this.#package(target);
      case "programs":
        return onHost(`install ${step.packages.join(", ")}`, () => scripts.installPrograms(step.packages));
      case "cephConf": {
        const ceph = needAdmin();
        return onHost(`write ${CEPH_CONF}`, async () =>
          scripts.writeFile(CEPH_CONF, await ceph.minimalConf(), "644"),
        );
      }
      case "cephKey": {
        const ceph = needAdmin();
        const fileSystem = ceph.fileSystem(this.options.cephFs);
        return onHost(`get or create the host's Ceph key, for the file system ${fileSystem}`, async () =>
          scripts.writeFile(cephKeyring(host), await ceph.mountKey(host.name, fileSystem), "600"),
        );
      }
      case "fstab": {
        const { cephFs } = this.options;
        const options = `ceph.id=${host.name},${cephFs ? `ceph.client_fs=${cephFs},` : ""}_netdev,nofail`;
        const line = `none ${this.plan.mount} fuse.ceph ${options} 0 0`;
        return onHost(`add ${this.plan.mount} to /etc/fstab`, () => scripts.addToFstab(line));
      }
      case "mount":
        return onHost(`mount ${this.plan.mount}`, () => scripts.mount(this.plan.mount));
      case "fenceKey": {
        const settings = target.config.fence.ceph;
        // Without an admin key here, `install` looks for one in the host's own ways, and says what to do.
        const apply = async () => void (this.#fenceKey ??= settings && (await admin?.fenceKey(settings)));
        return { text: "get or create the fence's Ceph key", apply };
      }
      case "certificate":
        return { text: "renew the certificate", apply: () => this.directory.certify(this.plan, host) };
      case "stopKeepalived": {
        const apply = async () => {
          for (const name of step.hosts) await this.#run(name, "stop keepalived", scripts.STOP_KEEPALIVED);
        };
        return {
          text: `stop keepalived on ${step.hosts.join(", ")}, until they have the new VRRP settings`,
          apply,
        };
      }
      case "install": {
        const { preview } = target;
        const text = `install the bundle${target.hasOtherCa ? " with another CA" : ""}${facts.isRunning ? restartOf(preview) : ", and start the node"}`;
        const details = facts.user === "" || !preview ? [] : [...preview.differences, ...preview.changes];
        return { ...onHost("install the bundle", () => this.#install(target)), text, details };
      }
      case "peers":
        return onHost("give keepalived its new peers", () => scripts.writeVrrpPeers(step.conf));
      case "registerLease":
        return onHost(
          "restart the node, so that it keeps its lease during the change",
          () => scripts.RESTART_NODE,
        );
      case "restart":
        return onHost("restart the node, which runs with older files", () => scripts.RESTART_NODE);
    }
  }

  #package({ host, facts }: Target): Action {
    const file = this.#packageFor(facts.architecture);
    const change = facts.build === "" ? "" : ` over ${facts.build}`;
    const text = `install ${shown(file)}${change}${facts.isRunning ? ", and restart the node" : ""}`;
    const apply = async () => {
      const { ok, stderr } = await this.shellOf(host.name).sendPackage(file);
      if (!ok) throw new ScriptFailure(host.name, "receive the package", stderr);
      await this.#run(host.name, "install the package", scripts.installPackage(build, facts.isRunning));
    };
    return { text, apply };
  }

  #packageFor(architecture: string): string {
    const name = `holdfast_${version.replace("-", "~")}_${architecture}.deb`;
    const given = this.options.package;
    const places = given === undefined ? [name, join(dirname(this.directory.path), name)] : [given];
    const file = places.find((place) => existsSync(place));
    if (file !== undefined) return resolve(file);
    throw usageError(
      `the hosts need the package, and there is no ${given ?? `${name} here`}`,
      "name it with --package; make deb builds it",
    );
  }

  #install({ host, facts }: Target, ...more: string[]): string {
    const { user = facts.user, overwrite, replaceCa, tuneStorage } = this.options;
    const files = this.directory.bundleContent(this.plan, host);
    if (this.#fenceKey !== undefined && !facts.hasFenceKey) files.set(FENCE_KEYRING, this.#fenceKey);
    return scripts.installBundle(files, [
      ...(user === "" ? [] : [`--user=${user}`]),
      ...(overwrite ? ["--overwrite"] : []),
      ...(replaceCa ? ["--replace-ca"] : []),
      ...(tuneStorage ? ["--tune-storage"] : []),
      ...more,
    ]);
  }

  async #run(host: string, task: string, script: string): Promise<void> {
    const { stderr } = await succeed(this.shellOf(host), task, asStep(script));
    sayFor(this.context, host, stderr);
  }
}

/** Passes a machine's messages on, each line with its name. */
export function sayFor(context: CliContext, machine: string, said: string): void {
  for (const line of said.split(/\r?\n/)) if (line.trim() !== "") context.say(`${machine}: ${line}`);
}

function restartOf(preview: InstallPreview | undefined): string {
  if (preview === undefined) return ", and restart the node if its configuration or unit changes";
  return preview.restartsNode ? ", and restart the node" : ", without a restart";
}

function lacksAdmin({ host }: Target): never {
  throw unfit(
    `${host.name} needs ${CEPH_CONF} and ${cephKeyring(host)}, and ceph has the admin key neither on this machine nor on a host`,
    "name a machine that has it, as in --ceph-admin root@mon1, or put both files on each host",
  );
}
