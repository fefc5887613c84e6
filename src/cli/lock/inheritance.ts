// What a command inherits from flock(1), and what Node.js would keep from it: descriptors, nohup, and bytes that are not UTF-8.
import { isUtf8 } from "node:buffer";
import { constants, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { isatty } from "node:tty";

export interface Launch {
  readonly words: readonly string[];
  readonly env: NodeJS.ProcessEnv;
}

/**
 * The descriptors above 2 that this process was started with. Call it before the process opens a file or a socket. Node.js marks them
 * close-on-exec like its own, so its own are known by their kind: event queues, and pipes of which it has both ends.
 */
export function inheritedDescriptors(): number[] {
  const open = readdirSync("/proc/self/fd").flatMap((name) => {
    try {
      const flags = /^flags:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${name}`, "latin1"))?.[1] ?? "";
      const writes = (Number.parseInt(flags, 8) & constants.O_WRONLY) !== 0;
      return [{ fd: Number(name), target: readlinkSync(`/proc/self/fd/${name}`), writes }];
    } catch {
      // The descriptor of the listing itself is closed by now.
      return [];
    }
  });
  const isOwn = ({ target, writes }: (typeof open)[number]) =>
    target.startsWith("anon_inode:") ||
    (target.startsWith("pipe:") && open.some((other) => other.target === target && other.writes !== writes));
  return open.filter((each) => each.fd > 2 && !isOwn(each)).map(({ fd }) => fd);
}

/** Node.js forgets at its start that SIGHUP was ignored. What remains of nohup(1) is that no standard stream is a terminal. */
export function isUnderNohup(): boolean {
  return ![0, 1, 2].some((fd) => isatty(fd));
}

/**
 * Node.js reads and passes arguments and variables as UTF-8. If one is not, a shell gets it with escapes, restores it, and becomes the
 * command. The last `typed` of the words are the last arguments of this process.
 */
export function withOriginalBytes(launch: Launch, typed: number): Launch {
  const originals = stringsOf("cmdline").slice(-typed);
  const variables = stringsOf("environ").flatMap((bytes) => {
    const name = /^([A-Za-z_]\w*)=/.exec(bytes.toString("latin1"))?.[1];
    const value = bytes.subarray((name?.length ?? 0) + 1);
    const isPassedOn = name !== undefined && launch.env[name] === value.toString();
    return isPassedOn && !isUtf8(value) ? [[name, escaped(value)] as const] : [];
  });
  if (variables.length === 0 && originals.every((bytes) => isUtf8(bytes))) return launch;
  const words = [...launch.words.slice(0, -typed).map((word) => Buffer.from(word)), ...originals];
  // The x keeps the shell from dropping newlines at the end.
  const restore = (name: string) => `${name}=$(printf %bx "$${name}"); ${name}=\${${name}%x}`;
  const script = [
    ...variables.map(([name]) => restore(name)),
    "for HOLDFAST_WORD do",
    `  case $HOLDFAST_WORD in *\\\\*) ${restore("HOLDFAST_WORD")} ;; esac`,
    '  shift; set -- "$@" "$HOLDFAST_WORD"',
    "done",
    'exec "$@"',
  ];
  return {
    words: ["/bin/sh", "-c", script.join("\n"), "holdfast", ...words.map(escaped)],
    env: { ...launch.env, ...Object.fromEntries(variables) },
  };
}

function stringsOf(file: "cmdline" | "environ"): Buffer[] {
  const strings = readFileSync(`/proc/self/${file}`, "latin1").split("\0").slice(0, -1);
  return strings.map((each) => Buffer.from(each, "latin1"));
}

/** As the %b of printf(1) reads it. */
function escaped(bytes: Buffer): string {
  return bytes.toString("latin1").replace(/[\\\x80-\xff]/g, (byte) => `\\0${byte.charCodeAt(0).toString(8)}`);
}
