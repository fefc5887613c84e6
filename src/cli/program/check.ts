import type { Command } from "commander";
import type { CheckOptions } from "../commands/check.js";
import { action, count } from "./action.js";
import { addCommand } from "./help.js";

/** `debug bundle`. */
export function addDebug(program: Command): void {
  const debug = addCommand(program, "debug", {
    group: "Recover",
    does: "Collect diagnostics",
    globals: "cluster+output",
  });
  addCommand(debug, "bundle <file>", {
    does: "Collect a support bundle (tar.gz): state, events, metrics and logs, no secrets",
    examples: ["holdfast debug bundle support.tar.gz --config node.yaml"],
  })
    .option("--config <file>", "configuration of this host's node, to include its logs")
    .action(
      action<[string, { config?: string }]>(async (context, file, o) =>
        (await import("../commands/bundle.js")).debugBundle(context, file, o),
      ),
    );
}

/** `check`: a host, or a running cluster, measured. */
export function addCheck(program: Command): void {
  const check = addCommand(program, "check", {
    group: "Inspect",
    does: "Check a host before its first start, or measure failover",
    globals: "output",
  });
  addCommand(check, "host", {
    does: "Check a host's disk, ports, clock, shares and connections to its peers",
    examples: ["holdfast check host --config node.yaml"],
  })
    .requiredOption("--config <file>", "configuration of the node, which must be stopped")
    .action(
      action<[{ config: string }]>(async (context, o) =>
        (await import("../commands/check-host.js")).checkHost(context, o),
      ),
    );
  addCommand(check, "failover", {
    does: "Move leadership and a probe session, and measure the pause that a client sees",
    examples: ["holdfast check failover --share demo --runs 10"],
    globals: "cluster+output",
  })
    .option("--share <name>", "share for the probe file", "demo")
    .option("--runs <n>", "runs of each kind", "5")
    .option("--in-flight <n>", "calls in flight: the probe's own, and concurrent writes", "1")
    .option(
      "--budget <duration>",
      "longest pause allowed; a longer one ends the check with exit code 1",
      "5s",
    )
    .option("--kill-leader", "also kill -9 the leader; requires --data")
    .option(
      "--kill-owner",
      "also kill -9 the node that owns the probe (with --kill-leader, also a node that is both); requires --data",
    )
    .option("--restart-owner", "also stop the probe's owner gracefully; requires --data")
    .option("--data <directory>", "parent of the local nodes' data directories, with their pid files")
    .option("--yes", "do not ask for confirmation")
    .action(
      action<[Omit<CheckOptions, "runs" | "inFlight"> & { runs: string; inFlight: string }]>(
        async (context, o) =>
          (await import("../commands/check.js")).checkFailover(context, {
            ...o,
            runs: count(o.runs, "--runs"),
            inFlight: count(o.inFlight, "--in-flight"),
          }),
      ),
    );
}
