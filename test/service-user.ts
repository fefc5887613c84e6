/**
 * Tests start nodes as deploy/holdfast.service does: as an unprivileged user. Root passes every permission check, and so hides
 * faults. No account is created; a numeric id is enough. Tests that are not root start nodes as themselves.
 */
import { execFileSync } from "node:child_process";
import { chmodSync, cpSync, mkdtempSync, readFileSync, realpathSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";

/** The uid and gid of deploy/holdfast.service and of the container. */
export const SERVICE_ID = 10_077;
export const isRoot = process.getuid?.() === 0;

/** Options of `spawn` that make the child the service user, without supplementary groups. */
export const serviceUser: { uid?: number; gid?: number } = isRoot ? { uid: SERVICE_ID, gid: SERVICE_ID } : {};

const checkout = resolve(fileURLToPath(new URL("../..", import.meta.url)));
/** Names the readable copy of the checkout, so that child processes make no second one. */
const COPY = "HOLDFAST_TEST_COPY";

/** True if any user may enter every directory above `path`, and has `bits` (of rwx) on it. */
function isPublic(path: string, bits = 0o5): boolean {
  const real = realpathSync(path);
  return (statSync(real).mode & bits) === bits && (real === "/" || isPublic(dirname(real), 0o1));
}

/** The directory for temporary files, or /tmp if the service user cannot reach that one. */
export function serviceTmpdir(): string {
  return !isRoot || isPublic(tmpdir(), 0o1) ? tmpdir() : "/tmp";
}

/** A new temporary directory that the service user owns. The caller removes it. */
export function serviceDirectory(prefix: string): string {
  const directory = mkdtempSync(join(serviceTmpdir(), prefix));
  chmodSync(directory, 0o755);
  giveToService(directory);
  return directory;
}

/** Makes the service user the owner of files or trees that the test has made. */
export function giveToService(...paths: string[]): void {
  if (isRoot) execFileSync("chown", ["-hR", `${SERVICE_ID}:${SERVICE_ID}`, ...paths]);
}

/** Where the service user finds the checkout and Node: in place, or in a copy that lasts as long as this process. */
function readable(): { checkout: string; node: string } {
  if (!isRoot || [checkout, join(checkout, "dist"), process.execPath].every((path) => isPublic(path)))
    return { checkout, node: process.execPath };
  process.env[COPY] ??= copyProgram();
  return { checkout: join(process.env[COPY], "holdfast"), node: join(process.env[COPY], "node") };
}

function copyProgram(): string {
  const copy = mkdtempSync(join(serviceTmpdir(), "holdfast-copy-"));
  process.once("exit", () => rmSync(copy, { recursive: true, force: true }));
  // `make up` has its cluster in `data`, with sockets that cannot be copied and keys that must not become public.
  const excluded = [join(checkout, ".git"), join(checkout, "data"), copy];
  const filter = (path: string) => !excluded.includes(path);
  cpSync(checkout, join(copy, "holdfast"), { recursive: true, verbatimSymlinks: true, filter });
  cpSync(process.execPath, join(copy, "node"));
  execFileSync("chmod", ["-R", "a+rX", copy]);
  return copy;
}

/** A path in the checkout as the service user can read it. Any other argument is returned unchanged. */
export function servicePath(path: string): string {
  const isInside = `${path}/`.startsWith(`${checkout}/`);
  return isInside ? join(readable().checkout, relative(checkout, path)) : path;
}

/** Program and arguments for `spawn(...serviceNode(args), { ...serviceUser })`: Node, with paths that the user can read. */
export function serviceNode(args: readonly string[]): [program: string, args: string[]] {
  return [readable().node, args.map(servicePath)];
}

/**
 * The same as one command line, to follow a command that needs root, such as `ip netns exec`. The process keeps its pid, and has
 * the one capability that the unit grants, to listen on port 445.
 */
export function serviceCommand(args: readonly string[]): string[] {
  const node = serviceNode(args).flat();
  if (!isRoot) return node;
  const ids = [`--reuid=${SERVICE_ID}`, `--regid=${SERVICE_ID}`, "--clear-groups", "--no-new-privs"];
  const capabilities = ["inh-caps", "ambient-caps", "bounding-set"].map(
    (set) => `--${set}=-all,+net_bind_service`,
  );
  return ["setpriv", ...ids, ...capabilities, ...node];
}

/** The real, effective, saved and file system uid of a running process. */
export function uidsOf(pid: number): number[] {
  const line = /^Uid:\s+(.*)$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? "";
  return line.split(/\s+/).map(Number);
}
