import { parentPort, workerData } from "node:worker_threads";
import { realScheduler } from "../../runtime/scheduler.js";
import { Damage, realFiles } from "./files.js";
import { type FromThread, OPENING, perform, type ToThread } from "./tables-calls.js";
import { Tables } from "./tables.js";

/** The thread on which the tables of a store are read, written and merged. */
const directory = workerData as string;
const port = parentPort;
if (port === null) throw new Error("this is the code of a thread");

const reply = (said: FromThread): void => {
  const bytes = "result" in said && said.result instanceof Uint8Array ? said.result : null;
  port.postMessage(said, bytes === null ? [] : [bytes.buffer as ArrayBuffer]);
};
const reject = (id: number, thrown: unknown): void => {
  const { message, code } = thrown as NodeJS.ErrnoException;
  reply({ id, failed: { message, code, damaged: thrown instanceof Damage } });
};

try {
  const tables = new Tables(directory, realFiles, realScheduler);
  port.on("message", ({ id, name, args }: ToThread) => {
    perform(tables, name, args).then(
      (result) => {
        reply({ id, result });
        if (name === "close") port.close();
      },
      (error: unknown) => reject(id, error),
    );
  });
  reply({ id: OPENING, result: tables.place });
} catch (error) {
  reject(OPENING, error);
}
