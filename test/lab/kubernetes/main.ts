/** `make lab-kubernetes`: a Kubernetes to try the chart by hand, until Ctrl-C. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { quoted } from "../../../src/wire/shell.js";
import { REGISTRY } from "./control-plane.js";
import { Kubernetes, missingForKubernetes } from "./kubernetes.js";

/** Writes the command that gives a second terminal the operator's shell; returns its path. */
function writeShellScript({ network, operator, env, home }: Kubernetes): string {
  const settings = Object.entries({ ...env, PATH: process.env["PATH"] ?? "" }).map((each) => each.join("="));
  const enter = ["nsenter", `--target=${operator.pid}`, "--pid", "--net", "--mount", "--uts"];
  const words = [...enter, "env", `--chdir=${home}`, ...settings, "bash"].map(quoted);
  const script = join(network.directory, "shell");
  writeFileSync(script, `#!/bin/sh\nexec ${words.join(" ")} "$@"\n`, { mode: 0o755 });
  return script;
}

const why = missingForKubernetes();
if (why !== null) {
  console.error(why);
  process.exit(2);
}
console.log("Building the package, and starting Kubernetes...");
const lab = await Kubernetes.create();
let ending: Promise<void> | undefined;
const end = (code: number) =>
  (ending ??= lab.close(process.env["LAB_KEEP"] === "1").then(() => process.exit(code)));
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => void end(0));
try {
  await lab.start();
  console.log(`Kubernetes is up, with the nodes n1, n2 and n3 and the registry ${REGISTRY}. In a second terminal, as root:

  ${writeShellScript(lab)}    # or with -c 'COMMANDS'

That shell has kubectl, helm, podman and holdfast. Follow docs/operating/coordinators.md there.
Ctrl-C, or kill ${process.pid}, ends the lab and deletes its files.`);
} catch (error) {
  if (ending === undefined) console.error((error as Error).message);
  await end(1);
}
