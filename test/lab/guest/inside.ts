import assert from "node:assert/strict";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { ADDRESSES } from "../addresses.js";
import { cephStorage } from "../ceph.js";
import type { Host } from "../host.js";
import { missingPrograms, STORAGE_PROGRAMS } from "../needs.js";
import { joinNetwork } from "../namespaces.js";
import { CHECKOUT, Network } from "../network.js";
import { IN_GUEST } from "../processes.js";
import { Guest, guestPrograms } from "./guest.js";
import type { KernelKind } from "./kernels.js";

/** For three nodes, their clients and all their files. */
const MEMORY_MB = 3072;
const SUITE_WITHIN_MS = 11 * 60_000;

/** A guest that is to hold a whole lab, and the host beside it that this process is on. */
export interface GuestSite {
  readonly network: Network;
  readonly terminal: Host;
  readonly guest: Guest;
}

/** What a lab in a guest can mount. */
type GuestStorage = "nfs" | "ceph";

export async function startGuestSite(kernel: KernelKind, storage: GuestStorage = "nfs"): Promise<GuestSite> {
  const network = await Network.create();
  try {
    const terminal = await network.add("terminal", "10.77.0.8");
    joinNetwork(terminal.pid);
    // Ceph's servers are too heavy for the guest. It finds their /etc/ceph, as every host does.
    if (storage === "ceph") await cephStorage(network).start(await network.add("storage", ADDRESSES.storage));
    return { network, terminal, guest: await Guest.start(network, { kernel, memoryMb: MEMORY_MB }) };
  } catch (error) {
    await network.close();
    throw error;
  }
}

/** Runs a script of the checkout with Node.js in the guest and passes its output on. Returns its exit code. */
export async function runInside(
  { network, guest }: GuestSite,
  script: string,
  args: readonly string[] = [],
  env: Readonly<Record<string, string>> = {},
): Promise<number | null> {
  const command = ["sh", "-c", 'exec "$@" 2>&1', "sh", network.node, relative(CHECKOUT, script), ...args];
  const options = { cwd: network.checkout, env: { ...env, LAB_GUEST: "1" }, timeoutMs: Infinity };
  const { stdio, result } = guest.spawn(command, options);
  stdio.on("data", (text: string) => process.stdout.write(text));
  return (await result).code;
}

/**
 * A `describe` whose tests need a kernel of their own. Outside a guest it is one test, which boots a guest and runs the suite
 * of this title from `file` (pass `import.meta.url`) in it. No test may fail or be skipped there.
 */
export function describeInGuest(
  title: string,
  options: { readonly file: string; readonly kernel: KernelKind; readonly storage: GuestStorage },
  body: (this: Mocha.Suite) => void,
): void {
  if (IN_GUEST) return void describe(title, body);
  describe(title, function () {
    this.timeout(SUITE_WITHIN_MS);
    let site: GuestSite | undefined;
    after(() => site?.network.close());

    it("passes in a guest", async function () {
      const why = missingPrograms({ ...guestPrograms(options.kernel), ...STORAGE_PROGRAMS[options.storage] });
      if (why !== null) {
        console.log(`      SKIPPED: ${why}`);
        this.skip();
      }
      site = await startGuestSite(options.kernel, options.storage);
      const mocha = join(CHECKOUT, "node_modules", "mocha", "bin", "mocha.js");
      const flags = ["--no-config", "--exit", "--forbid-pending", "--fail-zero", "--fgrep", title];
      const code = await runInside(site, mocha, [...flags, relative(CHECKOUT, fileURLToPath(options.file))]);
      assert.equal(
        code,
        0,
        `the suite failed in the guest, whose console ends with:\n${site.guest.console()}`,
      );
    });
  });
}
