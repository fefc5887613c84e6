/** `make hosts COUNT=3`: empty hosts with systemd, and an operator's machine with the package, to try `deploy` by hand. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { sharedDeb } from "../package/deb.js";
import { missingPrograms } from "./needs.js";
import { SYSTEMD_PROGRAMS, SystemdLab } from "./systemd-lab.js";

/** The address of a further one would be the operator's. */
const COUNT_MAX = 8;

function shellScript({ operator, hosts }: SystemdLab): string {
  const all = [operator, ...hosts];
  return `#!/bin/sh
case \${1-} in
${all.map(({ name, pid }) => `  ${name}) pid=${pid} ;;`).join("\n")}
  *) echo "usage: on ${all.map(({ name }) => name).join("|")} [COMMANDS]" >&2; exit 2 ;;
esac
shift
exec nsenter --target=$pid --all env -i --chdir=/root HOME=/root TERM="\${TERM-}" PATH=/usr/sbin:/usr/bin bash \${1+-c "$*"}
`;
}

const count = Number(process.env["COUNT"] || 3);
const isCount = Number.isInteger(count) && count >= 1 && count <= COUNT_MAX;
const why = isCount ? missingPrograms(SYSTEMD_PROGRAMS) : `COUNT must be a number from 1 to ${COUNT_MAX}`;
if (why !== null) {
  console.error(why);
  process.exit(2);
}
// The hosts end with this process, and their files go with them.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(0));
console.log("Building the package, and booting the hosts...");
const deb = await sharedDeb();
const lab = await SystemdLab.create(count);
lab.give(deb);
const script = join(lab.network.directory, "on");
writeFileSync(script, shellScript(lab), { mode: 0o755 });
console.log(`The hosts are up: ${lab.hosts.map(({ name, address }) => `${name} ${address}`).join(", ")}.
The operator's machine has the package in /root, and root's login on each host. In a second terminal, as root:

  on=${script}
  $on operator                       # a shell there
  $on n1 journalctl -u holdfast      # commands on any host

Ctrl-C, or kill ${process.pid}, ends the hosts and deletes their files.`);
