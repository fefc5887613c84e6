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
  startWatchdog(directory, say).then(
    () => say(`waits for the end of the node in ${directory}`),
    (error: unknown) => {
      say(`holdfast-companion: ${String(error)}. Next: make ${directory} writable for this user`);
      process.exitCode = 73;
    },
  );
}
