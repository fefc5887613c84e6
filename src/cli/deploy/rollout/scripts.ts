/** The scripts that change a host. They are the manual's steps by hand; `holdfast install` does the rest. */
import { posix } from "node:path";
import { JOURNAL, UNITS } from "../bundle.js";
import { CHECKSUMS, KEEPALIVED, KEEPALIVED_UNIT } from "../installed-files.js";
import { PACKAGE_DIRECTORY, PACKAGE_FILE, word, writeTo } from "./shell.js";

const [NODE_UNIT, WATCHDOG_UNIT] = UNITS;

/** systemctl does not say why a service has not started. */
const OR_JOURNAL = `|| { ${JOURNAL.join(" ")} >&2; exit 1; }`;

/** dpkg's messages are on apt's standard output. needrestart would restart other services, such as Ceph's. */
const APT = `apt() {
  log=$(DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get --yes --quiet --no-install-recommends --no-remove \\
    -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confold "$@" 2>&1) && return
  printf '%s\\n' "$log" | tail -n 12 >&2
  return 1
}`;

/** The lists may be missing or old. A source that fails is no reason to stop, as long as the packages are found. */
const UPDATE = "apt update || true";

export const installPrograms = (packages: readonly string[]): string =>
  [APT, UPDATE, `apt install ${packages.map(word).join(" ")}`].join("\n");

/**
 * Defines `blockers`, which prints the processes for which the package would reject its upgrade once the units have stopped. A node
 * that systemd does not know by its control group is known by its command line, and so are its children.
 */
export const BLOCKERS = `blockers() {
  runtime=/usr/lib/holdfast/node
  for exe in $(find /proc/[0-9]*/exe -maxdepth 0 -lname $runtime 2>/dev/null); do
    process=\${exe%/exe}
    [ "$exe" -ef $runtime ] || continue
    ! grep -qsE '/holdfast(-companion|-backup)?[.]service$' $process/cgroup || continue
    parent=/proc/$(sed -n 's/^PPid:\\s*//p' $process/status 2>/dev/null || true)
    ! cat $process/cmdline $parent/cmdline 2>/dev/null | tr '\\0' ' ' | grep -qE 'holdfast[.]js node --config /etc/|holdfast-companion[.]js ' || continue
    # The later arguments may be passwords.
    echo "process \${process#/proc/} ($(tr '\\0' '\\n' <$process/cmdline | sed -n '2s|.*/||; 2,3p' | paste -s -d ' '))"
  done
}`;

/** Installs the package that was copied. The node stops only once apt has all it needs, and runs again however apt ends. */
export function installPackage(build: string, isRunning: boolean): string {
  const fetch = `apt install --reinstall --download-only ${PACKAGE_FILE}`;
  const clean = `rm -rf ${PACKAGE_DIRECTORY}`;
  return `${APT}
trap '${clean}' EXIT
id=$(dpkg-deb --fsys-tarfile ${PACKAGE_FILE} | tar -xO ./usr/lib/holdfast/dist/src/build-id)
if [ "$id" != ${word(build.replace(/.*\+/, ""))} ]; then
  echo "the package has the build $id, and the command that deploys it is "${word(build)}". Next: install that package on your own machine too, or name another with --package" >&2
  exit 1
fi
${fetch} 2>/dev/null || { ${UPDATE}; ${fetch}; }
${BLOCKERS}
[ -z "$(blockers)" ] || sleep 5
found=$(blockers)
[ -z "$found" ] || { echo "$found runs from the package, which blocks its upgrade. Next: let it end" >&2; exit 1; }
${isRunning ? `trap '${clean}; systemctl start ${NODE_UNIT} ${WATCHDOG_UNIT} ${OR_JOURNAL}' EXIT` : ""}
for unit in ${NODE_UNIT} ${WATCHDOG_UNIT}; do [ ! -e /etc/systemd/system/$unit ] || systemctl stop $unit; done
apt install --reinstall ${PACKAGE_FILE}`;
}

/** Each file appears whole or not at all, since the next run takes one that exists for done. */
export function writeFile(path: string, content: string, mode: "600" | "644"): string {
  const next = word(`${path}.new`);
  return `(umask 022; mkdir -p ${word(posix.dirname(path))})
umask 077
${writeTo(next, content)}
chmod ${mode} ${next}
mv ${next} ${word(path)}`;
}

/** The file's last line may lack its end. */
export const addToFstab = (line: string): string =>
  `[ -z "$(tail -c 1 /etc/fstab 2>/dev/null)" ] || echo >>/etc/fstab
printf '%s\\n' ${word(line)} >>/etc/fstab`;

/** systemd mounts, so that a FUSE daemon does not belong to the SSH session. Ceph's mount helper exits with 0 after a failure. */
export const mount = (point: string): string => `point=${word(point)}
umask 022
mkdir -p "$point"
unit=$(systemd-escape --path --suffix=mount "$(realpath "$point")")
systemctl daemon-reload
systemctl start "$unit" && findmnt --mountpoint "$point" >/dev/null && exit
journalctl --quiet --no-pager --output=cat --lines=8 --unit="$unit" >&2 || true
printf '%s is not mounted. Next: check its line in /etc/fstab, and try mount there\\n' "$point" >&2
exit 1`;

/** Runs `holdfast install` on a bundle that exists only in the host's memory, and only meanwhile. */
export function installBundle(files: ReadonlyMap<string, string | Buffer>, flags: readonly string[]): string {
  const inBundle = (name: string) => `"$bundle"/${word(name)}`;
  return [
    "bundle=$(mktemp -d /run/holdfast-bundle.XXXXXX)",
    `trap 'rm -rf "$bundle"' EXIT`,
    ...[...files].flatMap(([name, content]) => [
      `mkdir -p ${inBundle(posix.dirname(name))}`,
      writeTo(inBundle(name), content),
    ]),
    `output=$(holdfast install "$bundle" ${flags.map(word).join(" ")})`,
    `printf '%s\\n' "$output"`,
  ].join("\n");
}

/** The file stays one that `install` has written, if it was. */
export const writeVrrpPeers = (conf: string): string => `was=$(sha256sum ${KEEPALIVED})
${writeFile(KEEPALIVED, `${conf}\n`, "644")}
! grep -qxF "$was" ${CHECKSUMS} || sha256sum ${KEEPALIVED} >>${CHECKSUMS}
! systemctl is-active --quiet ${KEEPALIVED_UNIT} || systemctl reload ${KEEPALIVED_UNIT}`;

/** Prints nothing about a node that has run without a break since its start. */
export const JOURNAL_OF_TROUBLE = `systemctl is-active --quiet ${NODE_UNIT} && [ "$(systemctl show --value --property=NRestarts ${NODE_UNIT})" = 0 ] || ${JOURNAL.join(" ")}`;

export const RESTART_NODE = `systemctl restart ${NODE_UNIT} ${OR_JOURNAL}`;
export const STOP_KEEPALIVED = "systemctl stop keepalived.service";
