/** The programs of release 0.4.0 that need a cluster. */
import { execFile } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "./declarations.js";

const PROGRAMS = join(ROOT, "test", "compat", "programs");

/** What they print with the package of their own release. */
export const PRINTED_BY_KEYS = `versions 1
old version PRECONDITION_FAILED
peer NOT_OWNER two
restart two true
old epoch STALE_EPOCH
released null
`;
export const PRINTED_BY_LOCKS = `next holder 7
held 124
shared 0
missing 127
`;

/** Runs one of them in a project that has installed the package in `program`. `name` keeps two runs apart. */
export async function printedWith(
  program: string,
  name: string,
  endpoints: string,
  which: "keys" | "locks",
): Promise<string> {
  const project = mkdtempSync(join(tmpdir(), "holdfast-compat-"));
  const bin = join(project, "node_modules", ".bin");
  const env = {
    ...process.env,
    HOLDFAST_ENDPOINTS: endpoints,
    PATH: `${bin}${delimiter}${process.env["PATH"]}`,
  };
  const run = async (file: string, ...args: string[]) =>
    (await promisify(execFile)(file, [...args, name], { cwd: project, env })).stdout;
  try {
    mkdirSync(bin, { recursive: true });
    symlinkSync(program, join(project, "node_modules", "holdfast"));
    symlinkSync(join(program, "bin", "holdfast.js"), join(bin, "holdfast"));
    cpSync(join(PROGRAMS, "50921f8e-keys.mjs"), join(project, "keys.mjs"));
    return await (which === "keys"
      ? run(process.execPath, "keys.mjs")
      : run("sh", join(PROGRAMS, "50921f8e-lock.sh")));
  } finally {
    rmSync(project, { recursive: true });
  }
}
