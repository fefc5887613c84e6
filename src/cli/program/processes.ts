import type { Command } from "commander";
import { requireNodeParts } from "../node-parts.js";
import { action, collect, count } from "./action.js";
import { addCommand } from "./help.js";

const NODE_EXIT_TABLE = `Exit codes of a node: 0 stopped gracefully, 1 failed, 2 invalid flag or
configuration, 66 data directory corrupt, another node's or of a newer version,
67 data directory in use, 69 address in use or not this host's, 70 invariant
violated, 73 data directory not writable, 74 disk failure.`;

/** `up`, `demo`, `node`: what runs nodes. */
export function addProcesses(program: Command): void {
  addCommand(program, "up", {
    group: "Try",
    does: "Start a three-node cluster on this host; Ctrl-C stops it",
    examples: [
      "holdfast up",
      "holdfast up --share photos=./photos",
      "holdfast up --base-port 8401 --data /tmp/holdfast",
    ],
  })
    .option(
      "--base-port <port>",
      "first gRPC port; HTTP, SMB, WebDAV and the console use the ports 100, 200, 300 and 400 above",
      "7401",
    )
    .option("--data <directory>", "directory for the nodes' data and the demo share", "data")
    .option(
      "--share <name=directory>",
      "serve this directory in place of the demo share; may be repeated",
      collect,
    )
    .option("--adopt", "take over directories from a cluster that is stopped for good")
    .option("--nfs", "also serve NFS to this host, as the user demo, at the ports 500 above")
    .option("--restart", "restart a node that dies")
    .action(
      action<
        [
          {
            basePort: string;
            data: string;
            restart?: boolean;
            share?: string[];
            adopt?: boolean;
            nfs?: boolean;
          },
        ]
      >(async (context, o) => {
        const basePort = count(o.basePort, "--base-port", 7401);
        const { up } = await import("../commands/up.js");
        return up(context, {
          basePort,
          data: o.data,
          restart: o.restart ?? false,
          shares: o.share ?? [],
          adopt: o.adopt ?? false,
          nfs: o.nfs ?? false,
        });
      }),
    );
  addCommand(program, "console", {
    group: "Inspect",
    does: "Open the web console: nodes, open files, locks and shares; Ctrl-C stops it",
    examples: ["holdfast console"],
    globals: "cluster",
  })
    .option("--port <port>", "port on 127.0.0.1; 0 picks a free one", "0")
    .option("--no-browser", "only print the address")
    .action(
      action<[{ port: string; browser: boolean }]>(async (context, o) => {
        const port = count(o.port, "--port", 7800);
        return (await import("../commands/console.js")).openConsole(context, port, o.browser);
      }),
    );
  addCommand(program, "demo", {
    group: "Try",
    does: "Run a failover demonstration on a temporary cluster, and verify each step",
    examples: ["holdfast demo"],
  }).action(action(async (context) => (await import("../commands/demo.js")).demo(context)));
  addCommand(program, "node", {
    group: "Maintain",
    does: "Run one node in the foreground; SIGTERM stops it gracefully",
    examples: ["holdfast node --config node.yaml", "holdfast node --config node.yaml --check"],
    notes: NODE_EXIT_TABLE,
  })
    .option("--config <file>", "configuration file (YAML)")
    .option("--set <path=value>", "override a setting, such as options.leaseMs=2000", collect)
    .option("--check", "validate the configuration and exit")
    .action(async (o: { config?: string; set?: string[]; check?: boolean }) => {
      requireNodeParts();
      // Loaded only here: the rest of the command line needs neither database nor server.
      const { checkNode, runNode } = await import("../../node/main.js");
      const sources = {
        ...(o.config === undefined ? {} : { file: o.config }),
        env: process.env,
        settings: o.set ?? [],
      };
      const code = o.check ? checkNode(sources) : await runNode(sources);
      // Everything is stopped and flushed; a channel to a parent would keep the process.
      process.exit(code);
    });
}
