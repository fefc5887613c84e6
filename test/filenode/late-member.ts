import type { CoordinatorClient } from "../../src/coordinator/api.js";
import { createStateMachine } from "../../src/state/index.js";
import { LocalCoordinator } from "./local-coordinator.js";

/** A member with a state of its own. It applies the leader's log only when its node proposes or reads linearizably, or when told to. */
export class LateMember {
  private readonly own = new LocalCoordinator(createStateMachine());

  constructor(private readonly leader: LocalCoordinator) {
    this.catchUp();
  }

  get state() {
    return this.own.state;
  }

  /** False: it was not behind. */
  catchUp(): boolean {
    const records = this.leader.log.slice(this.own.revision);
    for (const record of records) this.own.replay(record);
    return records.length > 0;
  }

  client(): CoordinatorClient {
    const own = this.own.client();
    return {
      execute: async (command, _deadlineMs, take) => {
        await Promise.resolve();
        this.catchUp();
        this.leader.apply(command);
        return this.own.replay(this.leader.log[this.own.revision] as Uint8Array, take);
      },
      query: async (query) => {
        await Promise.resolve();
        if (!query.stale) this.catchUp();
        return own.query(query);
      },
      watch: (node, events) => own.watch(node, events),
    };
  }
}
