import assert from "node:assert/strict";
import fc from "fast-check";
import { v1 } from "../../src/wire/index.js";
import { type Client, effectOf, guid, READ, World, WRITE } from "./harness.js";
import { describePrograms, sameResponse, shareModeOf, startAgain } from "./model/programs.js";
import { conflicts } from "./model/rules.js";

/**
 * A sequential model of directory delegations, which nodes of earlier versions ask for: plain lists of who has which file open, on record or known to the holder's
 * node alone. Random programs hold a directory, make files in it, open them from elsewhere and give it back, with lost connections, dead
 * nodes and restarts in between.
 */
interface ModelHandle {
  readonly id: string;
  readonly client: number;
  readonly path: string;
  readonly access: number;
  readonly share: number;
}

interface ModelHold {
  readonly client: number;
  readonly effect: v1.IEffectRecord;
  /** Open files that are not on record. */
  made: ModelHandle[];
}

const DIRECTORY = "d";
/** In the directory, and one beside it. */
const PATHS = ["d/a", "d/b", "d/c", "b"];
const CLIENTS = 3;
const NODES = ["n1", "n2"];
const { ErrorCode } = v1;

type Step =
  | { readonly op: "open" | "make"; client: number; path: number; access: number; share: number }
  | { readonly op: "close"; client: number; pick: number }
  | { readonly op: "hold" | "reconnect"; client: number }
  | { readonly op: "giveBack" | "restart" }
  | { readonly op: "kill"; node: number };

const client = fc.nat(CLIENTS - 1);
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 10,
    arbitrary: fc.record({
      op: fc.constantFrom("open" as const, "make" as const, "make" as const),
      client,
      path: fc.nat(PATHS.length - 1),
      access: fc.constantFrom(READ, WRITE, READ | WRITE),
      share: fc.constantFrom(7, 7, 3, 1, 0),
    }),
  },
  { weight: 5, arbitrary: fc.record({ op: fc.constant("close" as const), client, pick: fc.nat(20) }) },
  {
    weight: 5,
    arbitrary: fc.record({
      op: fc.constantFrom("hold" as const, "hold" as const, "reconnect" as const),
      client,
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      op: fc.constantFrom("giveBack" as const, "giveBack" as const, "restart" as const),
    }),
  },
  { weight: 1, arbitrary: fc.record({ op: fc.constant("kill" as const), node: fc.nat(NODES.length - 1) }) },
);

class Runner {
  readonly world: World;
  private readonly clients: Client[];
  private handles: ModelHandle[] = [];
  private hold: ModelHold | null = null;
  /** Numbers of the opens that wait for the directory, in their order. */
  private waiters: number[] = [];
  private opens = 0;

  constructor(Machine: typeof World) {
    this.world = new Machine({ nodes: NODES, level: 3 });
    this.world.file(DIRECTORY, true);
    this.world.file("b");
    this.clients = Array.from({ length: CLIENTS }, (_, i) => this.world.client(`c${i}`, NODES[i % 2]));
  }

  step(one: Step): void {
    switch (one.op) {
      case "hold":
        return this.take(one.client);
      case "make":
        return this.make(one);
      case "open":
        return this.open(one);
      case "close":
        return this.close(one.client, one.pick);
      case "giveBack":
        return this.giveBack();
      case "reconnect":
        return this.reconnect(one.client);
      case "kill":
        return this.kill(NODES[one.node] ?? "");
      case "restart":
        return this.world.restart();
    }
  }

  private at(number: number): Client {
    return this.clients[number] as Client;
  }

  private take(number: number): void {
    const effect = { kind: v1.EffectKind.EFFECT_HOLD, share: "ca", path: DIRECTORY };
    const result = this.world.run({ beginEffect: { fence: this.world.fence(this.at(number)), effect } });
    const inUse = this.hold !== null || this.handles.some(({ path }) => path.startsWith(`${DIRECTORY}/`));
    sameResponse(inUse ? ErrorCode.SHARING_VIOLATION : "done", result);
    if (!inUse) this.hold = { client: number, effect: effectOf(result) ?? {}, made: [] };
  }

  /** The node of the holder makes a file, and the state hears nothing. */
  private make(one: Step & { op: "open" | "make" }): void {
    const path = PATHS[one.path] ?? "";
    if (this.hold?.client !== one.client || this.world.files.has(`ca:${path}`)) return;
    this.world.file(path);
    this.hold.made.push(this.wanted(one, path));
  }

  private wanted({ client, access, share }: Step & { op: "open" | "make" }, path: string): ModelHandle {
    return { id: `h${++this.opens}`, client, path, access, share };
  }

  private open(one: Step & { op: "open" | "make" }): void {
    const path = PATHS[one.path] ?? "";
    if (!this.world.files.has(`ca:${path}`)) return;
    const wanted = this.wanted(one, path);
    const { id, access } = wanted;
    const spec = { id, path, access, shareMode: shareModeOf(one.share), disposition: v1.Disposition.OPEN };
    const command = this.world.openCommand(this.at(one.client), { ...spec, kind: v1.HandleKind.PLAIN });
    const result = this.world.run(command);
    if (this.hold !== null && path.startsWith(`${DIRECTORY}/`)) {
      sameResponse("wait", result);
      const asked = this.world.eventsOf("effect-needed").map(({ node, effect }) => [node, effect?.id]);
      assert.deepEqual(asked, [[this.hold.effect.owner, this.hold.effect.id]], "its owner is asked for it");
      this.waiters.push(result.open?.pendingId ?? 0);
      return;
    }
    const rejected = this.handles.some((other) => other.path === path && conflicts(other, wanted));
    sameResponse(rejected ? ErrorCode.SHARING_VIOLATION : "done", result);
    if (!rejected) this.handles.push(wanted);
  }

  private close(number: number, pick: number): void {
    const mine = [...this.handles, ...(this.hold?.made ?? [])].filter(({ client }) => client === number);
    const handle = mine[pick % Math.max(1, mine.length)];
    if (handle === undefined) return;
    if (this.hold?.made.includes(handle)) {
      this.hold.made = this.hold.made.filter((other) => other !== handle);
      return;
    }
    sameResponse("done", this.world.close(this.at(number), { id: guid(handle.id) }));
    this.handles = this.handles.filter((other) => other !== handle);
  }

  private giveBack(): void {
    const { hold } = this;
    if (hold === null) return;
    const { effect, made } = hold;
    const held = made.map(({ id, path, access, share }) => ({
      volatileId: 7,
      open: {
        handleId: guid(id),
        kind: v1.HandleKind.PLAIN,
        share: "ca",
        path,
        desiredAccess: access,
        shareMode: shareModeOf(share),
        observed: { exists: true, fileId: this.world.files.get(`ca:${path}`)?.id ?? "" },
      },
    }));
    this.world.ok({
      finishEffect: {
        node: effect.owner ?? "",
        nodeIncarnation: effect.ownerIncarnation ?? 0,
        effectId: effect.id ?? 0,
        held,
      },
    });
    this.handles.push(...made);
    this.free();
  }

  /** Whoever waited is told to look again: what it saw there is not what stands there. */
  private free(): void {
    this.hold = null;
    const done = this.world.eventsOf("pending-done").map(({ pendingDone }) => pendingDone ?? {});
    assert.deepEqual(
      done.map(({ pendingId }) => pendingId),
      this.waiters,
    );
    for (const { result } of done) sameResponse(ErrorCode.NOT_READY, result ?? {});
    this.waiters = [];
  }

  /** Its node gives the directory back first, and the files that were open there end like all others of the connection. */
  private reconnect(number: number): void {
    if (this.waiters.length > 0) return;
    if (this.hold?.client === number) this.giveBack();
    this.world.disconnect(this.at(number));
    this.world.connect(this.at(number));
    this.handles = this.handles.filter(({ client }) => client !== number);
  }

  /** Files that were open at the node are free, and so is the directory when its next owner has seen to it. */
  private kill(node: string): void {
    if (this.waiters.length > 0) return;
    const owned = this.clients.map((one) => this.world.session(one).owner === node);
    this.world.kill(node);
    startAgain(this.world, node);
    for (const [number, one] of this.clients.entries()) if (owned[number]) this.world.connect(one);
    this.handles = this.handles.filter(({ client }) => !owned[client]);
    if (this.hold !== null && owned[this.hold.client]) this.hold = null;
  }

  /** What the two know has to agree. */
  check(): void {
    const { machine } = this.world;
    const held = [...machine.effects()].map(({ id }) => id);
    assert.deepEqual(held, this.hold === null ? [] : [this.hold.effect.id]);
    // Opens that wait have a handle reserved.
    assert.equal(machine.counts().handles, this.handles.length + this.waiters.length);
    for (const { id, path, access } of this.handles) {
      const record = machine.handle(guid(id));
      assert.deepEqual([record?.path, record?.grantedAccess], [path, access], id);
    }
  }
}

describePrograms({
  title: "held folders against a sequential model",
  text: "random programs that fill a folder and open what stands there, with lost connections, dead nodes and restarts",
  step,
  runs: 400,
  sides: (Machine) => new Runner(Machine),
  notices: { runs: 400, shrink: false, bugs: ["heldByNobody"] },
});
