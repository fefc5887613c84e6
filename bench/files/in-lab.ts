import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { script } from "../../test/kernel/client.js";
import { PORTS } from "../../test/lab/addresses.js";
import { Guest, guestPrograms } from "../../test/lab/guest/guest.js";
import type { Host } from "../../test/lab/host.js";
import { Lab, missing, PASSWORD, USERS } from "../../test/lab/lab.js";
import { until } from "../../test/until.js";
import { comparison, type Rounds } from "./figures.js";
import { configureSamba } from "./samba.js";
import { type SmbPlace, WindowsClient } from "./windows-client.js";
import { TARGET_NAMES, type Targets } from "./windows.js";

export const SHARES = [{ name: "demo" }, { name: "office", continuouslyAvailable: false }];
const SAMBA_PORT = 4455;
const SAMBA_WITHIN_MS = 30_000;

/** A share of the lab's nodes. */
export function holdfastAt(host: string, share = "demo"): SmbPlace {
  return { host, port: PORTS.smb, share, user: USERS[0], password: PASSWORD };
}

/** Starts one Samba server with durable handles. It shares the directory `samba` of the host's mount. */
export async function startSambaOn(lab: Lab, host: Host): Promise<SmbPlace> {
  const path = join(lab.mountPoint, "samba");
  mkdirSync(host.path(path));
  const { config, durable } = configureSamba(join(lab.directory, "samba"), host.address, SAMBA_PORT, path);
  host.daemon("smbd", ["smbd", "--foreground", "--no-process-group", "-s", config]);
  await until("Samba serves", SAMBA_WITHIN_MS, async () => {
    (await WindowsClient.connect(durable)).end();
    return true;
  });
  return durable;
}

/** Runs `measure` in a lab whose leader has a Samba server beside it, on the same disk. Null: there can be no such lab here. */
async function inLab(
  measure: (lab: Lab, targets: Targets) => Promise<string[][]>,
): Promise<string[][] | null> {
  const why = missing(
    { storage: "local" },
    { smbd: "samba", ...guestPrograms("uml"), "mount.cifs": "cifs-utils" },
  );
  if (why !== null) {
    console.log(`not measured: ${why}`);
    return null;
  }
  const lab = await Lab.start({ storage: "local", shares: SHARES });
  try {
    const { host } = await lab.leader();
    const samba = await startSambaOn(lab, host);
    const ours = (share: string) => holdfastAt(host.address, share);
    return await measure(lab, [samba, ours("demo"), ours("office")]);
  } finally {
    await lab.close();
  }
}

const COMMANDS = {
  "`tar x`": "tar xf /tree.tar --no-same-owner",
  "`find`": "find tree -type f >/found",
  "`rm -r`": "rm -r tree",
};

/** Linux's SMB client in a guest, on a tree of 3 KB files, 30 to a directory. */
export function kernelRows(rounds: Rounds, files: number): Promise<string[][] | null> {
  return inLab(async (lab, targets) => {
    const guest = await Guest.start(lab.network, { kernel: "uml" });
    await script(
      guest,
      `for ((i = 0; i < ${files}; i++)); do
         ((i % 30)) || mkdir -p tree/d$((i / 30))
         printf '%3000d' $i >tree/d$((i / 30))/f$i
       done
       tar cf tree.tar tree`,
    );
    for (const [at, { host, port, share, user, password }] of targets.entries()) {
      const options = `username=${user},port=${port},vers=3.1.1,sign,hard,nosharesock${share === "demo" ? ",persistenthandles" : ""}`;
      await guest.must(["mkdir", `/mount-${at}`]);
      await guest.must(["mount", "-t", "cifs", `//${host}/${share}`, `/mount-${at}`, "-o", options], {
        env: { PASSWD: password },
      });
    }
    const steps = Object.entries(COMMANDS).map(([work, command]) => {
      const check = command.startsWith("find") ? `test "$(wc -l </found)" = ${files}` : "";
      const timed = `sync; echo 2 >/proc/sys/vm/drop_caches; from=$EPOCHREALTIME; ${command}; echo $from $EPOCHREALTIME; ${check}`;
      const on = (at: 0 | 1 | 2) =>
        rounds.add(TARGET_NAMES[at], work, files, "files", async () => {
          const [from = 0, to = 0] = (await script(guest, timed, `/mount-${at}`)).split(" ").map(Number);
          return { seconds: to - from, cpuSeconds: Number.NaN, memoryMb: Number.NaN };
        });
      return [on(0), on(1), on(2)] as const;
    });
    await rounds.warmUp(steps.flat());
    await rounds.inTurns(steps.flat());
    return steps.map((series) => comparison(series[0].work, ...series));
  });
}
