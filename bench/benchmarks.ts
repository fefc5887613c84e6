/** The benchmarks that the manual has tables of. */

export interface Benchmark {
  readonly sections: readonly string[];
  /** Below dist/bench, with its arguments. */
  readonly command: string;
  readonly settings?: Record<string, string>;
}

const part = (command: string, only: string, sections = [only]): Benchmark => ({
  sections,
  command,
  settings: { ONLY: only },
});

export const BENCHMARKS: readonly Benchmark[] = [
  part("peers/main.js", "files,nfs,failover", ["peers-files", "peers-nfs", "peers-failover"]),
  { sections: ["peers-same-hosts"], command: "peers/main.js", settings: { ONLY: "same-hosts", KILLS: "1" } },
  part("peers/main.js", "reclaim", ["peers-reclaim", "peers-mount"]),
  { sections: ["release"], command: "release.js" },
  { sections: ["addresses"], command: "virtual-ips.js" },
  part("clients.js", "cost", ["cost", "derived"]),
  part("clients.js", "clients"),
  {
    sections: ["failover"],
    command: "failover/main.js",
    settings: { ONLY: "owner,owner-leader,restart,move", KILLS: "8", MOVES: "30" },
  },
  part("failover/main.js", "programs"),
  { sections: ["operations"], command: "main.js --levels 1,64 --seconds 1.5 --warm 4 --no-unary" },
  { sections: ["lock-rates", "go-locks", "lock-callers"], command: "locks/main.js" },
  { sections: ["capacity"], command: "capacity.js" },
  { sections: ["million"], command: "scale/main.js", settings: { ONLY: "live", REALTIME: "1" } },
  { sections: ["load"], command: "load/main.js" },
  { sections: ["keys", "go-keys"], command: "keys.js" },
  { sections: ["object-rates", "object-sizes"], command: "objects/main.js" },
  { sections: ["route-pauses", "route-rates"], command: "routing/main.js" },
  { sections: ["run-pauses", "run-rates"], command: "run/main.js" },
];
