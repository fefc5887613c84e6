import type { Applied, ApplyContext, StateMachine } from "../../../src/state/api.js";
import { type Command } from "../../../src/wire/decoded.js";
import type { v1 } from "../../../src/wire/index.js";
import { limits } from "../../../src/wire/limits.js";
import { AppendRule } from "./append-rule.js";
import { CreateRule } from "./create-rule.js";
import { DelegationRule } from "./delegation-rule.js";
import { DirectoryRule } from "./directory-rule.js";
import { ExpiryRule } from "./expiry-rule.js";
import { FenceRule } from "./fence-rule.js";
import { LeaseRule } from "./lease-rule.js";
import { LockRule } from "./lock-rule.js";
import { OpenRule } from "./open-rule.js";
import { PosixLockRule, PosixOpenRule, PosixSessionRule } from "./posix-rules.js";
import { RemovalRule } from "./removal-rule.js";
import { ReplyRule } from "./reply-rule.js";
import { type Entry, type Finish, type Rule } from "./rule.js";
import { NameRule, PrincipalRule, TakeoverRule } from "./takeover-rule.js";

/**
 * A sequential model of sessions, handles, locks and leases as oracle of a whole cluster under faults: it follows the log
 * from entry to entry, wherever each is applied first, and asks of every answer whether it was allowed. What the state
 * machine must not forget (answers given, guids seen, promises made) the oracle remembers by itself.
 */
export class LogOracle {
  private readonly rules: Rule[];
  private index = 0;

  /** `fail` takes the first finding of each command. */
  constructor(
    private readonly fail: (error: unknown) => void,
    rules: readonly Rule[] = allRules(),
  ) {
    this.rules = [...rules];
  }

  /** From now on this one looks at every entry too. */
  add(rule: Rule): void {
    this.rules.push(rule);
  }

  /** Lets the oracle see what this machine applies. */
  follow(machine: StateMachine): StateMachine {
    const apply = machine.apply.bind(machine);
    machine.apply = (command, context) => this.apply(machine, apply, command, context);
    return machine;
  }

  private apply(
    machine: StateMachine,
    apply: StateMachine["apply"],
    command: Command,
    context: ApplyContext,
  ): Applied {
    if (context.index <= this.index) return apply(command, context);
    this.index = context.index;
    const { batch } = command;
    const fits =
      batch && batch.commands.length <= limits.batchCommandsMax && !batch.commands.some((one) => one.batch);
    if (!fits || batch.firstGuards) return this.judge(machine, apply, command, context);
    // One by one, so that each is judged by the state that it meets. The other members apply the entry whole, and must agree.
    const all = batch.commands.map((one) => this.judge(machine, apply, one, context));
    return {
      result: { batch: { results: all.map(({ result }) => result) }, revision: context.index },
      events: all.flatMap(({ events }) => events).map((event, ordinal) => ({ ...event, ordinal })),
    };
  }

  private judge(
    machine: StateMachine,
    apply: StateMachine["apply"],
    command: Command,
    context: ApplyContext,
  ): Applied {
    const timeMs = Math.max(machine.cluster().clusterTimeMs, context.clusterTimeMs);
    // Commands of a guarded batch are judged by the state before all of them; only a client's return changes it for the others.
    const inner = command.batch?.commands ?? [command];
    const finishes = inner.map((one, i) =>
      this.begin({
        index: context.index,
        timeMs,
        name: nameOf(one),
        command: one,
        comesBack: inner.slice(0, i).some(({ connectSession }) => connectSession),
        view: machine,
      }),
    );
    const applied = apply(command, context);
    try {
      finishes.forEach((finish, i) => {
        const result = command.batch ? (applied.result.batch?.results?.[i] ?? {}) : applied.result;
        finish({ result, events: i === 0 ? applied.events : [] });
      });
    } catch (error) {
      this.fail(error);
    }
    return applied;
  }

  private begin(entry: Entry): Finish {
    const finishes = this.rules.map((rule) => rule.begin(entry));
    return (applied) => {
      for (const finish of finishes) finish?.(applied);
    };
  }
}

function nameOf(command: v1.ICommand): string {
  return Object.keys(command).find((field) => command[field as keyof v1.ICommand]) ?? "";
}

/** Every rule there is, with nothing seen yet. */
export function allRules(): Rule[] {
  return [
    new FenceRule(),
    new ReplyRule(),
    new CreateRule(),
    new LockRule(),
    new AppendRule(),
    new OpenRule(),
    new PosixSessionRule(),
    new PosixOpenRule(),
    new PosixLockRule(),
    new LeaseRule(),
    new DirectoryRule(),
    new DelegationRule(),
    new ExpiryRule(),
    new TakeoverRule(),
    new PrincipalRule(),
    new NameRule(),
    new RemovalRule(),
  ];
}
