/** The other thread of `WriteThread`. */
import { constants } from "node:os";
import { workerData } from "node:worker_threads";
import { realFiles, writeAll } from "./files.js";
import { COUNT_AT, Field, NOT_COUNTED, RECORD_AT, State } from "./write-thread.js";

const memory = new Uint8Array(workerData as SharedArrayBuffer);
const fields = new Int32Array(memory.buffer, 0, COUNT_AT / 4);
const field = (index: number) => Atomics.load(fields, index);

/** Returns zero, or minus the errno. */
function write(file: number, from: number, length: number, at: number): number {
  try {
    writeAll(realFiles, file, memory.subarray(from, from + length), at);
    return 0;
  } catch (error) {
    return (error as NodeJS.ErrnoException).errno ?? -constants.errno.EIO;
  }
}

for (;;) {
  Atomics.store(fields, Field.state, State.idle);
  Atomics.notify(fields, Field.state);
  while (field(Field.state) === State.idle) Atomics.wait(fields, Field.state, State.idle);
  let errno = write(field(Field.file), RECORD_AT, field(Field.length), field(Field.at));
  if (errno === 0 && write(field(Field.countFile), COUNT_AT, field(Field.countLength), 0) !== 0)
    errno = NOT_COUNTED;
  Atomics.store(fields, Field.errno, errno);
}
