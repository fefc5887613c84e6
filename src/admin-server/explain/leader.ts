import type { v1 } from "../../wire/index.js";
import { reply, step } from "./text.js";
import type { ExplainWorld, LeadershipView } from "./world.js";

/** Explains who the Raft leader is and how it was elected, or why there is none. */
export function explainLeader(world: ExplainWorld): v1.IExplainReply {
  const { leadership: at } = world;
  const names = new Map([...world.state.members()].map((member) => [member.raftId, member.name]));
  const name = (id: number) => names.get(id) || `member ${id}`;
  const steps = at.notes.map(({ wallMs = 0, ...note }) => ({
    ...step(note.revision, note.clusterTimeMs, note.text),
    wallMs,
  }));
  const voters = at.voters.map(name).join(", ");
  const majority = Math.floor(at.voters.length / 2) + 1;
  if (at.leaderId === 0)
    return reply(
      steps,
      `${name(at.self)} knows of no leader in term ${at.term}: ${majority} of the voters ${voters} must reach each other to elect one. Nothing can be changed until then.`,
      "holdfast status shows which nodes do not respond; start them (holdfast node --config FILE)",
    );
  // Not how many may fail: some may have failed already, which this node need not know.
  const needed = `${majority} of its ${at.voters.length} voters are needed`;
  const how = at.leaderId === at.self ? ` Its election: ${at.cause}.` : "";
  const unready = at.leaderId === at.self && !at.ready;
  const reads = unready ? " It has not committed an entry of its term yet, so it does not serve reads." : "";
  const unhealthy = problemsOf(at);
  return reply(
    steps,
    `${name(at.leaderId)} leads in term ${at.term}, as ${name(at.self)} sees it; ${needed}.${how}${reads}${unhealthy.text}`,
    unready ? "holdfast status shows which voters do not respond" : unhealthy.next,
  );
}

/** The leader's health problems. Only the leader itself knows them. */
function problemsOf({ self, leaderId, problems }: LeadershipView): { text: string; next: string } {
  if (leaderId !== self || problems.length === 0)
    return { text: "", next: "no action needed; to move it: holdfast leader move" };
  const text = ` It is unhealthy: ${problems.map(({ text }) => text).join("; ")}.`;
  if (!problems.some(({ code }) => code === "DATA_DISK_FULL"))
    return { text, next: "holdfast leader move transfers leadership to another voter" };
  return {
    text: `${text} Opens and locks are rejected everywhere while the leader's disk is full.`,
    next: "free space on its disk; meanwhile holdfast leader move --to NODE, to a node with free space",
  };
}
