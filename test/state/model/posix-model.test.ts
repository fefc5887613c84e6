import assert from "node:assert/strict";
import fc from "fast-check";
import { NEWEST_LEVEL } from "../../../src/state/index.js";
import { allRules, LogOracle } from "../../simulation/log-oracle/index.js";
import { v1 } from "../../../src/wire/index.js";
import { type Client, guid, READ, type World, WRITE } from "../harness.js";
import { BYTES, type ModelOpen, PosixModel, SMB } from "./posix-model.js";
import {
  describePrograms,
  type Response,
  sameResponse,
  shareModeOf,
  type Sides,
  startAgain,
} from "./programs.js";

const NODES = ["n1", "n2", "n3"];

const ops = { open: 6, lock: 10, unlock: 4, downgrade: 2, close: 2, move: 2, kill: 1, restart: 1, reboot: 1 };

const step = fc.record({
  op: fc.oneof(
    ...Object.entries(ops).map(([op, weight]) => ({
      weight,
      arbitrary: fc.constant(op as keyof typeof ops),
    })),
  ),
  client: fc.nat(SMB),
  pick: fc.nat(5),
  owner: fc.constantFrom("p", "q"),
  access: fc.constantFrom(READ, WRITE, READ | WRITE, READ | WRITE),
  share: fc.constantFrom(7, 7, 7, 7, 7, 5, 6),
  offset: fc.nat(BYTES - 4),
  length: fc.nat(3),
  exclusive: fc.boolean(),
  isOvertaken: fc.constantFrom(false, false, false, true),
});

type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

/** The machine, under the log's oracle, beside the model. The client with the rules of SMB stays at a node that lives. */
class Runner implements Sides<Step> {
  private readonly model = new PosixModel();
  private readonly world: World;
  private readonly clients: Client[];
  private readonly oracle = new LogOracle(assert.ifError, allRules());
  private readonly fileId: string;
  private made = 0;

  constructor(Machine: typeof World) {
    this.world = new Machine({ level: NEWEST_LEVEL });
    this.oracle.follow(this.world.machine);
    this.fileId = this.world.file("file");
    this.clients = [this.boot(0), this.boot(1), this.world.client("smb", "n3")];
  }

  private boot(client: number): Client {
    return this.world.client(`posix${client}`, "n1", {
      posix: true,
      resumeToken: guid(`boot${++this.made}`),
    });
  }

  private at(client: number): Client {
    return this.clients[client] as Client;
  }

  step(step: Step): void {
    const { world, model } = this;
    const { op, client } = step;
    if (op === "restart") {
      world.restart();
      this.oracle.follow(world.machine);
    } else if (op === "kill") {
      const node = NODES[step.pick % 2] as string;
      world.kill(node);
      startAgain(world, node);
    } else if (client !== SMB && op === "reboot") {
      if (world.session(this.at(client)).connected) world.disconnect(this.at(client));
      this.clients[client] = this.boot(client);
      for (const open of model.opensOf(client)) model.close(open, 0);
    } else {
      if (client !== SMB && (op === "move" || !world.session(this.at(client)).connected)) this.move(step);
      const opens = model.opensOf(client);
      const open = opens[step.pick % opens.length];
      if (op === "open") this.open(step);
      else if (open !== undefined) this.onHandle(step, open);
    }
  }

  private move({ client, pick }: Step): void {
    const { world } = this;
    const node = NODES[pick % NODES.length] as string;
    const { connected, owner, id } = world.session(this.at(client));
    const connect = world.connectCommand(this.at(client), node).connectSession;
    const connectSession = {
      ...connect,
      sessionId: id ?? 0,
      clientGuid: null,
      resumeToken: null,
      byId: true,
    };
    if (connected && owner !== node) {
      world.refused({ connectSession }, v1.ErrorCode.NOT_READY);
      assert.equal(world.eventsOf("session-ending")[0]?.node, owner);
      world.disconnect(this.at(client));
    }
    world.ok({ connectSession });
  }

  private open({ client, owner, access, share }: Step): void {
    const id = `h${++this.made}`;
    const { openHandle } = this.world.openCommand(this.at(client), {
      id,
      access,
      shareMode: shareModeOf(share),
    });
    const openOwner = client === SMB ? null : Buffer.from(owner);
    const response = this.model.open({ id, client, owner, access, share, sequence: 1 });
    this.expect(response, { openHandle: { ...openHandle, openOwner } });
  }

  private onHandle(step: Step, open: ModelOpen): void {
    const { op, client, offset, exclusive, access, share } = step;
    const on = { fence: this.world.fence(this.at(client)), handleId: guid(open.id) };
    const ifOpenSequence = client === SMB ? 0 : open.sequence + Number(step.isOvertaken);
    if (op === "close")
      this.expect(this.model.close(open, ifOpenSequence), { closeHandle: { ...on, ifOpenSequence } });
    else if (op === "downgrade" && client !== SMB)
      this.expect(this.model.downgrade(open, access, share, ifOpenSequence), {
        downgradeHandle: { ...on, ifOpenSequence, desiredAccess: access, shareMode: shareModeOf(share) },
      });
    else if (op === "lock" || (op === "unlock" && client !== SMB)) {
      const [length, unlock] = [client === SMB ? step.length || 1 : step.length, op === "unlock"];
      const owner = client === SMB ? "" : step.owner;
      this.expect(this.model.lock(open, owner, { offset, length, exclusive, unlock }), {
        lock: {
          ...on,
          owner: Buffer.from(owner),
          elements: [{ offset, length, exclusive, unlock, failImmediately: true }],
        },
      });
    }
  }

  /** Nodes enforce an announced lock at once. */
  private expect(response: Response, command: v1.ICommand): void {
    const { world } = this;
    let result = world.run(command);
    for (const { node, lockPrepare } of world.eventsOf("lock-prepare")) {
      const nodeIncarnation = world.machine.node(node ?? "")?.incarnation ?? 0;
      world.ok({
        lockPrepared: { node: node ?? "", nodeIncarnation, pendingId: lockPrepare?.pendingId ?? 0 },
      });
      result = world.eventsOf("pending-done")[0]?.pendingDone?.result ?? result;
    }
    sameResponse(response, result);
  }

  check(): void {
    const { machine } = this.world;
    assert.equal(machine.counts().handles, this.model.opens.length);
    for (const open of this.model.opens) {
      const { grantedAccess, shareMode, openSequence } = this.world.handle({ id: guid(open.id) });
      assert.deepEqual(
        [grantedAccess, shareMode, openSequence ?? 1],
        [open.access, shareModeOf(open.share), open.sequence],
      );
      const file = { share: "ca", fileId: this.fileId };
      const handleId = Buffer.from(guid(open.id)).toString("latin1");
      const sessionId = this.at(open.client).sessionId;
      for (let offset = 0; offset < BYTES; offset++)
        for (const write of [false, true]) {
          const held = machine.lockAgainst({ ...file, handleId, offset, length: 1, write });
          assert.equal(held !== undefined, this.model.stopsIo(open, offset, write), `I/O at ${offset}`);
          if (open.client === SMB) continue;
          const lock = { owner: Buffer.from(open.owner), offset, length: 1, exclusive: write };
          const isKeptOut = this.model.keepsOut(open, open.owner, offset, write);
          assert.equal(
            machine.testLock({ ...file, sessionId, lock }) !== null,
            isKeptOut,
            `test at ${offset}`,
          );
        }
    }
  }
}

describePrograms({
  title: "POSIX sessions beside one of SMB against a sequential model",
  text: "random programs with opens, downgrades, locks, moves, reboots, takeovers and restarts",
  step,
  runs: 120,
  sides: (Machine) => new Runner(Machine),
  notices: {
    runs: 300,
    shrink: false,
    bugs: [
      "posixSplitLosesTail",
      "posixOwnerAcrossSessions",
      "posixMovesWhileRunning",
      "posixDenialsForgotten",
    ],
  },
});
