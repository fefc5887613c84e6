import { execFile } from "node:child_process";
import { mkdir, mkdtemp, readFile, realpath, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { systemCallCases, tracing } from "./system-calls.js";

const run = ([program = "", ...args]: string[]) => promisify(execFile)(program, args);

describe("a small file over NFS, on a FUSE mount with modes", () => {
  before(function () {
    if (process.getuid?.() === 0) return;
    console.log("      SKIPPED: only root can mount");
    this.skip();
  });

  systemCallCases(async () => {
    const directory = await realpath(await mkdtemp(join(tmpdir(), "holdfast-strace-")));
    const [disk, share, log] = [join(directory, "disk"), join(directory, "share"), join(directory, "log")];
    try {
      await Promise.all([mkdir(disk), mkdir(share)]);
      await run(["bindfs", "-o", "attr_timeout=0,entry_timeout=0,negative_timeout=0", disk, share]);
      try {
        await run(tracing(share, log));
      } finally {
        await run(["umount", "--lazy", share]);
      }
      return { share, text: await readFile(log, "utf8") };
    } finally {
      await rm(directory, { recursive: true });
    }
  });
});
