import type { Command } from "commander";
import type { RunOptions } from "../run/settings.js";
import { action } from "./action.js";
import { addCommand } from "./help.js";

const HELP = `The app listens at 127.0.0.1:$PORT, for HTTP/1.1, WebSockets or HTTP/2. Without
--key it runs at one server of the group, and all bring their requests there.
With --key it runs at every server, and each key is served by one.

The app is frozen before its server's lease can end, and killed if that is lost.
The command ends with its app, so have a service manager start it again.

Exit codes: the app's own; 1 the app hung; 4 the cluster is unavailable, or the
lease was lost; 5 a port is in use, or the group runs with other flags; 124 the
app did not listen; 126 and 127 the app cannot be run.`;

/** `run`. */
export function addRun(program: Command): void {
  addCommand(program, "run [command...]", {
    group: "Files and users",
    does: "Run an unchanged server with failover",
    examples: [
      "holdfast run --group wiki --listen 10.0.0.1:8800 -- ./wiki",
      "holdfast run --group rooms --listen 10.0.0.1:8800 --key 'path:/rooms/{id}' --release 'POST /release/{id}' -- python app.py",
    ],
    globals: "cluster",
    notes: HELP,
  })
    .usage("--group <name> --listen <host:port> [options] -- <command> [arguments...]")
    .requiredOption("--group <name>", "the group of servers that run this app")
    .requiredOption("--listen <host:port>", "where clients and peers reach this server")
    .option("--advertise <host:port>", "where peers reach it, if not at --listen")
    .option("--name <name>", "this server's name (default: its host's name and its port)")
    .option("--port <port>", "where the app listens on 127.0.0.1 (default: a free one, given in $PORT)")
    .option(
      "--key <source>",
      "where a request has its key: path:/rooms/{id}, header:NAME, query:NAME or cookie:NAME",
    )
    .option("--release <call>", "the request by which the app drops a key (default: it is restarted)")
    .option("--state", "keep each key's Holdfast-State header in the cluster")
    .option("--idempotent", "give a repeated Idempotency-Key the stored response, for a day")
    .option("--lease <duration>", "how long this server may be silent before its keys move", "3s")
    .option(
      "--grace <duration>",
      "how long the app has for a release call, and from SIGTERM to SIGKILL",
      "5s",
    )
    .option("--hang <duration>", "kill an app that responds to nothing for so long", "30s")
    .option("--start-timeout <duration>", "how long the app may take until it listens", "60s")
    .option("--metrics <host:port>", "serve /metrics and /readyz there")
    .option("--insecure", "without TLS, forward requests in plain text beyond loopback")
    .action(
      action<[string[], RunOptions]>(async (context, words, options) =>
        (await import("../commands/run.js")).runApp(context, words, options),
      ),
    );
}
