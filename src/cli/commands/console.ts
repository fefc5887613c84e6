import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { PrintedAddress } from "../../console/entry.js";
import { ConsoleServer } from "../../console/server.js";
import { openOperatorSession, openSession } from "../connect.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { requestedBy } from "./schedule.js";

/** A console of this process, for browsers that have its address. */
export interface LoopbackConsole {
  /** To open, with its key. */
  readonly address: string;
  close(): Promise<void>;
}

/** Serves the console on loopback with the rights of this command. Port 0: any that is free. */
export async function consoleOnLoopback(context: CliContext, port: number): Promise<LoopbackConsole> {
  // An upload may take as long as it takes.
  const http = createServer({ requestTimeout: 0 });
  http.listen(port, "127.0.0.1");
  await once(http, "listening");
  const entry = new PrintedAddress((http.address() as AddressInfo).port, requestedBy());
  const console = new ConsoleServer({
    context,
    entry,
    openSession: (_person, _address, asOperator) =>
      (asOperator ? openOperatorSession : openSession)(context, {
        clientName: "console",
        deadlineMs: context.fileTimeoutMs,
      }),
  });
  http.on("request", console.serve);
  return {
    address: entry.address,
    async close() {
      http.close();
      http.closeAllConnections();
      await console.close();
    },
  };
}

/** `holdfast console`: the cluster in a browser, with this command's own rights, until Ctrl-C. */
export async function openConsole(context: CliContext, port: number, browser: boolean): Promise<number> {
  const page = await consoleOnLoopback(context, port);
  context.out(page.address);
  context.say("Open this address in a browser on this host. Ctrl-C stops the console.");
  if (browser) open(page.address);
  await new Promise<void>((resolve) => {
    process.once("SIGINT", resolve);
    process.once("SIGTERM", resolve);
  });
  await page.close();
  return EXIT.ok;
}

/** With what the system opens addresses; where it has nothing the printed one has to do. */
function open(address: string): void {
  const command = { darwin: "open", win32: "explorer" }[process.platform as string] ?? "xdg-open";
  const opener = spawn(command, [address], { stdio: "ignore", detached: true });
  opener.on("error", () => {});
  opener.unref();
}
