import { readFileSync } from "node:fs";
import { mount } from "../../test/kernel/client.js";
import { VIRTUAL_IP } from "../../test/lab/addresses.js";
import { Guest, guestPrograms } from "../../test/lab/guest/guest.js";
import type { Lab } from "../../test/lab/lab.js";
import { figure, table } from "../markdown.js";
import { throughKill } from "./clusters.js";
import { GuestProgram, PERL } from "./guest-program.js";
import { type Report, spread } from "../results.js";
import { onStorage } from "./storage.js";
import { say, secondsSince } from "./waiting.js";

export const CIFS_PROGRAMS = { ...guestPrograms("uml"), ...PERL, "mount.cifs": "cifs-utils" };
const FILES = 1_000;

/** Keeps its files open. Writes each line of input to each of them, with an fsync, and prints the errors. It repeats no call. */
const HOLDER = String.raw`
  my ($directory, $count) = @ARGV;
  mkdir $directory or die "mkdir: $!";
  my @files = map { sysopen(my $file, "$directory/$_", O_RDWR | O_CREAT) or die "open: $!"; $file } 1 .. $count;
  while (my $line = <STDIN>) {
    my @errors;
    for my $file (@files) {
      sysseek($file, 0, 0) or push @errors, "lseek: $!";
      syswrite($file, $line) or push @errors, "write: $!";
      $file->sync or push @errors, "fsync: $!";
    }
    print join(";", @errors), "\n";
  }`;

/** One use of all files. */
interface Pass {
  readonly seconds: number;
  readonly errors: readonly string[];
  /** Those that lack the line on the storage. */
  readonly wrongFiles: number;
}

function rowOf(what: string, passes: readonly Pass[]): string[] {
  const errors = passes.flatMap((pass) => pass.errors);
  return [
    what,
    spread(
      passes.map((pass) => pass.seconds),
      "s",
    ),
    errors.length === 0 ? "0" : `${errors.length} (${[...new Set(errors)].join("; ")})`,
    String(passes.reduce((sum, pass) => sum + pass.wrongFiles, 0)),
  ];
}

/** A program with many open files on a Linux mount of the virtual IP, through a kill. */
export async function kernelReclaim(lab: Lab, kills: number): Promise<Report> {
  const guest = await Guest.start(lab.network, { kernel: "uml" });
  const release = (await guest.must(["uname", "-r"])).split(".", 2).join(".");
  await mount(guest, VIRTUAL_IP, "/demo");
  const program = new GuestProgram(guest, HOLDER, "/demo/mounted", String(FILES));
  let passes = 0;
  const useAll = async (beganMs: number): Promise<Pass> => {
    const line = String(passes++).padStart(7);
    const errors = (await program.ask(line)).split(";").filter((error) => error !== "");
    const seconds = secondsSince(beganMs);
    const texts = Array.from({ length: FILES }, (_, i) =>
      readFileSync(onStorage(lab, `demo/mounted/${i + 1}`), "utf8"),
    );
    return { seconds, errors, wrongFiles: texts.filter((text) => text !== `${line}\n`).length };
  };
  // The first pass waits for the opens.
  await useAll(performance.now());
  say("reclaim by a mount: the files are open");
  const values = { calm: [] as Pass[], killed: [] as Pass[] };
  while (values.calm.length < kills) values.calm.push(await useAll(performance.now()));
  for (let kill = 0; kill < kills; kill++) {
    values.killed.push(await throughKill(lab, useAll));
    say(`reclaim by a mount: kill ${kill + 1} of ${kills}`);
  }
  await guest.host.powerOff();
  const head = [
    `Linux ${release} mount, ${figure(FILES)} open files`,
    "until each is written and fsynced",
    "failed calls",
    "files without the write",
  ];
  return {
    paragraphs: [table(head, [rowOf("without a fault", values.calm), rowOf("from a kill", values.killed)])],
    values,
  };
}
