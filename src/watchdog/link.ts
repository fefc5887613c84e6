import { rmSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { realScheduler } from "../runtime/scheduler.js";
import { every } from "../runtime/wait.js";
import { watchdogSocket, endedFile, type NodeWord } from "./protocol.js";

/** How often a node looks for a watchdog that is not there, and whether what it knows has changed. */
const LOOK_MS = 2_000;
/** A watchdog that is started again is back by then. */
const MISSED_AFTER_MS = 3 * LOOK_MS;

/**
 * The node's end of the connection with its watchdog. The kernel closes it when the last thread of this process is gone, however that
 * came, and so tells the watchdog. Nothing in the node waits for it.
 */
export class WatchdogLink {
  private readonly path: string;
  private readonly endLooks: () => void;
  private socket: Socket | null = null;
  private isConnected = false;
  private said = "";
  /** When it was there last; null: never. */
  private seenMs: number | null = null;
  /** Why the mark of the last end is still there; empty: it is gone. */
  private marked = "";

  constructor(
    private readonly directory: string,
    private readonly word: () => NodeWord,
  ) {
    this.unmark();
    this.path = watchdogSocket(directory);
    this.endLooks = every(realScheduler, LOOK_MS, () => this.look());
    this.look();
  }

  /** What an operator should know; empty when nothing is wrong. A watchdog that never was there is not missed. */
  problem(): string {
    if (this.marked !== "") return `keepalived may consider this node down: ${this.marked}`;
    if (this.seenMs === null || this.said !== "" || performance.now() - this.seenMs < MISSED_AFTER_MS)
      return "";
    return "its watchdog has exited: if this node dies, failover waits for its lease to expire (start holdfast-companion)";
  }

  /** Looks for the watchdog, and tells it what has changed. */
  look(): void {
    if (this.marked !== "") this.unmark();
    if (this.socket !== null) return this.say();
    const socket = connect(this.path);
    this.socket = socket;
    socket.unref();
    socket.once("connect", () => {
      this.isConnected = true;
      this.say();
    });
    // None is there: the node lives on its lease alone.
    socket.on("error", () => socket.destroy());
    socket.once("close", () => {
      if (this.said !== "") this.seenMs = performance.now();
      this.socket = null;
      this.isConnected = false;
      this.said = "";
    });
  }

  private unmark(): void {
    try {
      rmSync(endedFile(this.directory), { force: true });
      this.marked = "";
    } catch (error) {
      this.marked = String(error);
    }
  }

  private say(): void {
    // A socket whose connect has failed is not `connecting` either, until it closes.
    if (this.socket === null || !this.isConnected) return;
    const word = JSON.stringify(this.word());
    if (word === this.said) return;
    this.said = word;
    this.socket.write(`${word}\n`);
  }

  /** The node has given its sessions away in order: there is no end to report. */
  leave(): void {
    this.endLooks();
    this.socket?.end("null\n");
  }
}
