/** Runs one of the programs in clients.ts. The first message names it, and each later one a method. A failure ends the process. */
import { CLIENTS } from "./clients.js";

type Methods = Record<string, (...parameters: unknown[]) => unknown>;

let methods = CLIENTS as unknown as Methods;
process.on("disconnect", () => process.exit(1));
process.on("message", ([id, name, parameters]: [number, string, unknown[]]) => {
  void Promise.resolve(methods[name]?.(...parameters)).then((result) => {
    if (id === 0) methods = result as Methods;
    process.send?.([id, id === 0 ? null : result]);
  });
});
