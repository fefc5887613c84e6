import assert from "node:assert/strict";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import {
  CommandRecorder,
  fileServerConformance,
  type FileServerUnderTest,
  type RunningServer,
  type StopPoint,
} from "../../src/testing/index.js";
import { freePorts, TestCluster } from "./cluster.js";
import { Supervised } from "./supervised.js";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));

type Edit = readonly [from: string, to: string];

/** A file server as the kit runs it. */
interface Example {
  readonly source: string;
  readonly stops: Record<StopPoint, readonly Edit[]>;
  args(name: string, incarnation: number, port: number, directory: string, endpoints: string): string[];
}

/** An edit of the compiled example; the text must be there, or the test would test nothing. */
function edited(source: string, from: string, to: string): string {
  assert.ok(source.includes(from), `the example no longer holds: ${from}`);
  return source.replace(from, to);
}

/**
 * Once, in what it does for its own answer. What it does when it goes on is what the kit looks at: it does not end before,
 * because it was declared down.
 */
const STOP = `if (globalThis.answers) {
      globalThis.answers = false;
      process.exit = () => undefined;
      process.kill(process.pid, "SIGSTOP");
    }`;
const RESPONSES: readonly Edit[] = [
  ["const record = await own(key);", "globalThis.answers = false;\n    const record = await own(key);"],
  ["return perform(record, begun", "globalThis.answers = true;\n    return perform(record, begun"],
];

/** It stops just before its first look at the lease, or just after the effect. */
const WITH_PROTOS: Example = {
  source: readFileSync(join(ROOT, "dist/examples/kv-file-server.js"), "utf8"),
  stops: {
    announced: [
      ["mustHoldLease();\n    const file =", `${STOP}\n    mustHoldLease();\n    const file =`],
      ...RESPONSES,
    ],
    performed: [["const state = Buffer.from(", `${STOP}\n    const state = Buffer.from(`], ...RESPONSES],
  },
  args: (name, incarnation, port, directory, endpoints) => [
    name,
    String(incarnation),
    String(port),
    directory,
    endpoints,
  ],
};

/** Its own request's write stops it, and not one that resolves an effect. */
const inEffect = (body: string): Edit[] => [
  ["effect: write", `effect: async (intent, context) => { globalThis.answers ??= true; ${body} }`],
];

const WITH_LIBRARY: Example = {
  source: edited(
    readFileSync(join(ROOT, "examples/counter-server.mjs"), "utf8"),
    'process.env["HOLDFAST_ENDPOINTS"]',
    "process.argv[5]",
  )
    .replace("holdfast/client", join(ROOT, "dist/src/bundle/client.js"))
    // The kit's cases wait for many leases, and share one cluster.
    .replace("leaseMs: 3_000", "leaseMs: 1_000")
    .replace('group: "counters"', "group: directory"),
  stops: {
    announced: inEffect(`${STOP} return write(intent, context);`),
    performed: inEffect(`const response = await write(intent, context); ${STOP} return response;`),
  },
  args: (name, _incarnation, port, directory, endpoints) => [name, String(port), directory, endpoints],
};

/** The counter on `own`: the key's state has the latest request with its value, and a write of that value may be repeated. */
const TO_OWN: readonly Edit[] = [
  ["  resolve: write,\n", ""],
  [
    'return keys.once(`counters/${client}`, Number(query.get("request")), { intent, effect: write });',
    `return keys.own(\`counters/\${client}\`, (key) => {
      const count = async () => {
        const request = Number(query.get("request"));
        const last = key.state.length > 0 ? JSON.parse(Buffer.from(key.state)) : { request: 0, value: 0 };
        key.checkLease();
        if (request === last.request) return last;
        globalThis.answers ??= true;
        /* announced */
        const { value } = await write({ file, value: last.value + 1 }, key);
        /* performed */
        await key.store(Buffer.from(JSON.stringify({ request, value })));
        return { value };
      };
      return (globalThis.turn = Promise.resolve(globalThis.turn).then(count, count));
    });`,
  ],
];

const ON_OWN: Example = {
  ...WITH_LIBRARY,
  source: TO_OWN.reduce((text, edit) => edited(text, ...edit), WITH_LIBRARY.source),
  stops: { announced: [["/* announced */", STOP]], performed: [["/* performed */", STOP]] },
};

/** The example with one thing wrong each, and the case that must notice. */
const BROKEN: readonly { what: string; from: string; to: string; noticedBy: RegExp }[] = [
  {
    what: "forgets its answers",
    from: "if (last.request === request)",
    to: "if (false)",
    noticedBy: /repeat gets the first answer/,
  },
  {
    what: "skips the resolution",
    from: "for (const effect of effects ?? [])",
    to: "for (const effect of [])",
    noticedBy: /done and not recorded/,
  },
  {
    what: "never looks at its lease",
    from: "if (performance.now() >= leaseUntil)",
    to: "if (false)",
    noticedBy: /paused beyond its lease/,
  },
  {
    what: "passes over the refusal of an epoch that is over",
    from: `await command("storeKey", { key: record.key, epoch: record.epoch, state });
    await command("finishEffect", { effectId: effect.id }).catch((error) => {
        if (error.code !== "NO_CHANGE")
            throw error;
    });
    mustHoldLease();`,
    to: `await command("storeKey", { key: record.key, epoch: record.epoch, state }).catch(() => null);
    await command("finishEffect", { effectId: effect.id }).catch(() => null);`,
    noticedBy: /epoch is over/,
  },
  {
    what: "leaves its sequence numbers out",
    from: "sequence: ++commands",
    to: "sequence: 0",
    noticedBy: /late copies/,
  },
  {
    what: "does not say that it hands keys over",
    from: "handsOverKeys: true",
    to: "handsOverKeys: false",
    noticedBy: /planned transfer/,
  },
];

/** The example, or an edited copy of it beside the original, as a subject of the kit. */
class Subject implements FileServerUnderTest {
  readonly #cluster: TestCluster;
  readonly #example: Example;
  readonly #recorder: CommandRecorder | null;
  readonly #directory: string;
  readonly #tag: string;
  readonly #servers: Supervised[] = [];
  readonly #copies: string;
  #starts = 0;

  constructor(cluster: TestCluster, tag: string, example: Example, recorder: CommandRecorder | null) {
    this.#cluster = cluster;
    this.#example = example;
    this.#recorder = recorder;
    this.#tag = tag;
    this.#directory = join(cluster.folder, tag);
    mkdirSync(this.#directory);
    // The edited copies stand outside the checkout, which the service user cannot write to.
    this.#copies = join(cluster.folder, `${tag}-copies`);
    mkdirSync(this.#copies);
    symlinkSync(
      fileURLToPath(new URL("../../../node_modules", import.meta.url)),
      join(this.#copies, "node_modules"),
    );
  }

  async start(name: string, incarnation: number, stopAt: StopPoint | null): Promise<RunningServer> {
    const edits = stopAt === null ? [] : this.#example.stops[stopAt];
    const source = edits.reduce((text, edit) => edited(text, ...edit), this.#example.source);
    const file = join(this.#copies, `server-${this.#starts++}.mjs`);
    writeFileSync(file, source);
    const [port] = (await freePorts(1)) as [number];
    const me = `${this.#tag}-${name}`;
    const endpoints = this.#recorder?.address ?? this.#cluster.endpoints;
    const server = new Supervised(incarnation, (actual) => [
      file,
      ...this.#example.args(me, actual, port, this.#directory, endpoints),
    ]);
    this.#servers.push(server);
    await server.ready();
    return new Instance(server, port, this.#tag);
  }

  stored(): Promise<number> {
    return Promise.resolve(Number(readFileSync(join(this.#directory, `${this.#tag}.hits`), "utf8")));
  }

  async resendCommands(): Promise<void> {
    const copies = (await this.#recorder?.resend()) ?? 0;
    if (copies < 6) throw new Error(`only ${copies} commands were recorded`);
  }

  async transfer(from: string, to: string): Promise<boolean> {
    const { code } = await this.#cluster.cli(
      "transfer",
      "--node",
      `${this.#tag}-${from}`,
      "--to",
      `${this.#tag}-${to}`,
    );
    return code === 0;
  }

  async close(): Promise<void> {
    this.#recorder?.close();
    for (const server of this.#servers) await server.kill();
  }
}

class Instance implements RunningServer {
  readonly #server: Supervised;
  readonly #url: string;

  constructor(server: Supervised, port: number, client: string) {
    this.#server = server;
    this.#url = `http://127.0.0.1:${port}/add?client=${client}&name=hits&by=1&request=`;
  }

  async add(request: number, waitMs: number): Promise<number | null> {
    try {
      const response = await fetch(this.#url + request, {
        method: "POST",
        signal: AbortSignal.timeout(waitMs),
      });
      if (response.ok) return ((await response.json()) as { value: number }).value;
    } catch {
      // Gone or silent: no response is what this interface calls null.
    }
    await new Promise((resolve) => setTimeout(resolve, 100));
    return null;
  }

  kill(): Promise<void> {
    return this.#server.kill();
  }

  stopped(): Promise<void> {
    return this.#server.stopped();
  }

  resume(): void {
    this.#server.resume();
  }
}

describe("the kit for file servers that are not ours", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  let number = 0;
  before(async () => {
    cluster = await TestCluster.start();
  });
  after(() => cluster?.destroy());

  // A stall that costs a server its lease where it was to stop leaves nothing to be found out.
  const run = async (example: Example, name: RegExp): Promise<void> => {
    const found = fileServerConformance.find((each) => name.test(each.name));
    assert.ok(found, `the kit has no case like ${name}`);
    const [first = ""] = cluster.endpoints.split(",");
    const recorder = found.needs === "resendCommands" ? await CommandRecorder.start(first) : null;
    const subject = new Subject(cluster, `kit${number++}`, example, recorder);
    try {
      await found.run(subject);
    } finally {
      await subject.close();
    }
  };

  for (const [uses, example] of [
    ["the .proto files", WITH_PROTOS],
    ["the library", WITH_LIBRARY],
    ["own", ON_OWN],
  ] as const)
    describe(`finds nothing wrong with the example that uses ${uses}`, () => {
      for (const { name } of fileServerConformance)
        it(name, () => cluster.undisturbed(() => run(example, new RegExp(`^${name}$`))));
    });

  describe("finds it out when the example", () => {
    for (const { what, from, to, noticedBy } of BROKEN)
      it(what, () =>
        cluster.undisturbed(() =>
          assert.rejects(
            run({ ...WITH_PROTOS, source: edited(WITH_PROTOS.source, from, to) }, noticedBy),
            assert.AssertionError,
          ),
        ),
      );
  });
});
