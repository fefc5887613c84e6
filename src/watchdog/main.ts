import { startWatchdog } from "./watchdog.js";

// `holdfast-companion FOLDER`, FOLDER being the data directory of a node of this host. It runs beside the node, not below it: what ends the
// node must not end it.
const say = (line: string): void => void process.stderr.write(`${line}\n`);
// Its log may lie on a full disk, or have lost its reader.
process.stderr.on("error", () => undefined);
const directory = process.argv[2];
if (directory === undefined || directory.startsWith("-")) {
  say("holdfast-companion: name the data directory of a node. Next: holdfast-companion /var/lib/holdfast");
  process.exitCode = 2;
} else {
  const reports = new Set<Promise<void>>();
  const stop = async (): Promise<void> => {
    while (reports.size > 0) await Promise.all(reports);
    // Not by closing the node's connection, which would pass for the node's end.
    process.exit(0);
  };
  // The kernel gives a container's first process only the signals that it handles.
  for (const signal of ["SIGTERM", "SIGINT"] as const) process.on(signal, () => void stop());
  startWatchdog(directory, say, reports).then(
    () => say(`waits for the end of the node in ${directory}`),
    (error: unknown) => {
      say(`holdfast-companion: ${String(error)}. Next: make ${directory} writable for this user`);
      process.exitCode = 73;
    },
  );
}
