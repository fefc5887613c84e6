import type { RaftMember } from "../../src/raft/index.js";
import type { ReplicaConfig, ReplicaStorage } from "../../src/replica/deps.js";
import { replicaDefaults } from "../../src/replica/index.js";
import { Member } from "../../src/replica/member.js";
import { driver } from "../../src/replica/replica.js";
import { TermStarts } from "../../src/replica/term-starts.js";
import { nullLog, nullMeter, type Runtime } from "../../src/runtime/index.js";
import { NEWEST_LEVEL, type StateMachine } from "../../src/state/index.js";
import { Prng } from "../../src/testing/sim/prng.js";
import type { Transport } from "../../src/transport/api.js";
import { conf } from "./cluster.js";

/** What a test gives a bare member; it may ask for no more than that. */
export interface BareParts {
  readonly config?: Partial<ReplicaConfig>;
  readonly runtime?: Partial<Runtime>;
  readonly raft?: Partial<RaftMember>;
  readonly machine?: Partial<StateMachine>;
  readonly storage?: Partial<ReplicaStorage>;
  readonly transport?: Partial<Transport>;
  /** The last entry that is applied. */
  readonly applied?: number;
}

/** A member without a cluster around it: its turns are not taken, time stands still, and it leads nobody. */
export function bareMember(parts: BareParts = {}): Member {
  const runtime: Runtime = {
    clock: { monotonicMs: () => 0, wallMs: () => 0 },
    scheduler: { after: () => ({ cancel: () => {} }), soon: () => {} },
    random: Prng.fromSeed(1),
    log: nullLog,
    meter: nullMeter,
    ...parts.runtime,
  };
  const machine = (parts.machine ?? {
    cluster: () => ({ level: NEWEST_LEVEL }),
    members: () => [],
  }) as StateMachine;
  const identity = { raftId: 1, name: "n1", clusterId: "test", initialMembers: [], shares: [] };
  return new Member(
    {
      runtime,
      config: { ...replicaDefaults, ...identity, ...parts.config },
      storage: (parts.storage ?? {}) as ReplicaStorage,
      createTransport: () => ({ setPeers: () => {}, ...parts.transport }) as Transport,
      createStateMachine: () => machine,
      diskLow: () => false,
      onFatal: (reason) => {
        throw new Error(reason);
      },
      onExpelled: (rejection) => {
        throw rejection;
      },
    },
    {
      raft: (parts.raft ?? {}) as RaftMember,
      machine,
      position: { index: parts.applied ?? 0, term: 0, confState: conf(), confIndex: 0 },
      terms: new TermStarts(),
      cutIndex: 0,
    },
    driver,
  );
}
