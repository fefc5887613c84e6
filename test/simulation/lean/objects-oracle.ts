import type { ObjectKey } from "../../../src/client/index.js";
import { Violation } from "../../../src/testing/sim/index.js";
import type { GroupProgram } from "./group-program.js";
import { note } from "./node.js";
import { passes } from "./owners-oracle.js";
import type { LeanWorld } from "./world.js";

/** A call on a register. Each write has a serial number of its own, and replaces the value that it has seen. */
export interface RegisterCall {
  readonly callUs: number;
  /** Infinity: it has failed, and may have taken effect. */
  returnUs: number;
  /** Zero for a read. */
  readonly written: number;
  seen: number;
}

interface Stay {
  readonly program: GroupProgram;
  readonly key: ObjectKey;
  /** `open` has returned, and `close` was not called yet. */
  isOpen: boolean;
}

/** What has to hold of objects, however carelessly programs use them. */
export class ObjectsOracle {
  /** The faults are over, and the programs make no more mistakes. */
  isCalm = false;
  private readonly stays = new Map<string, Stay[]>();
  private readonly histories = new Map<string, RegisterCall[]>();

  constructor(private readonly world: LeanWorld) {}

  fail(checker: string, text: string): void {
    this.world.follow(Promise.reject(new Violation(checker, text)));
  }

  /** An object opens, or a task begins. A task that has ended by itself begins again under the same key. */
  opens(program: GroupProgram, key: ObjectKey, isTask = false): Stay {
    note(this.world.sim, `${program.name} opens ${key.key} at epoch ${key.epoch}`);
    const others = (this.stays.get(key.key) ?? []).filter((each) => each.program.process.alive);
    for (const other of others) {
      if (isTask && other.key === key) continue;
      const both = `${program.name} opens ${key.key}, and the object at ${other.program.name}`;
      if (passes(other.key)) this.fail("one object", `${both} passes its check`);
      // A paused process runs no code.
      if (other.isOpen && !other.program.isPaused) this.fail("one object", `${both} is not closed`);
      if (other.program !== program) this.world.sim.tally.situation("object followed its key");
    }
    const stay = { program, key, isOpen: false };
    this.stays.set(key.key, [...others.slice(-10), stay]);
    return stay;
  }

  begins(key: string, written = 0): RegisterCall {
    const call = { callUs: this.world.sim.nowUs, returnUs: Infinity, written, seen: -1 };
    const history = this.histories.get(key) ?? [];
    this.histories.set(key, history);
    history.push(call);
    return call;
  }

  /** Each write names the one before it, so the last value gives the only order in which the history can be linearized. */
  check(key: string, last: number): void {
    const history = this.histories.get(key) ?? [];
    const fail = (text: string) => new Violation("objects are linearizable", `${key}: ${text}`);
    const values = [last];
    for (let value = last; value !== 0; values.unshift(value)) {
      const write = history.find(({ written }) => written === value);
      if (write === undefined) throw fail(`nobody has written ${value}`);
      value = write.seen;
    }
    const placed = history.flatMap((call) => {
      const at = values.indexOf(call.written || call.seen);
      if (at < 0 && call.returnUs !== Infinity)
        throw fail(`a result rests on ${call.written || call.seen}, which is undone`);
      return at < 0 ? [] : { ...call, place: 2 * at + Number(call.written === 0) };
    });
    for (const later of placed)
      if (
        later.returnUs !== Infinity &&
        placed.some((each) => each.returnUs < later.callUs && each.place > later.place)
      )
        throw fail(`the call at ${later.callUs} µs has seen ${later.seen}, which was replaced before`);
  }
}
