import type { ConditionView, Lane, MoveView, NodeView, Picture, WaitView } from "../picture.js";
import { el, keep, pathText, svg, table } from "./dom.js";
import { changeButton } from "./question.js";
import { serversSection } from "./servers.js";
import { clock, howLong, visible } from "./words.js";

/** How the cluster is, who waits for whom, and what the last hour brought. */
export function clusterPage(): { readonly root: HTMLElement; show(picture: Picture): void } {
  const headline = el("h1", {}, "Connecting");
  const lead = el("p", { class: "lead" });
  const conditions = el("div", { class: "card conditions" });
  const attention = el("section", { hidden: true }, el("h2", {}, "Conditions"), conditions);
  const nodes = el("tbody");
  const waits = el("div", { class: "card" });
  const waiting = el("section", { hidden: true }, el("h2", {}, "Blocked clients"), waits);
  const servers = serversSection();
  const lanes = el("div");
  const moves = el("div");
  const span = el("span", {}, "The last hour");
  const hour = el(
    "section",
    {},
    el("h2", {}, span, el("small", { class: "wide" }, "thick: leader, thin: up, dotted: down")),
    el("div", { class: "card" }, lanes, moves),
  );
  const root = el(
    "div",
    {},
    el("div", { "aria-live": "polite" }, headline, lead),
    attention,
    el("h2", {}, "Nodes"),
    table(["Node", "Sessions", "Open files", "fsync p99", "Lag", "Uptime", ""], 3, nodes),
    servers.root,
    waiting,
    hour,
  );
  return {
    root,
    show(picture) {
      const { quorum, forbidden } = picture;
      if (headline.textContent !== picture.headline) headline.textContent = picture.headline;
      if (lead.textContent !== picture.lead) lead.textContent = picture.lead;
      attention.hidden = picture.conditions.length === 0;
      keep(conditions, picture.conditions, ({ code, text }) => `${code} ${text}`, conditionRow);
      keep(
        nodes,
        picture.nodes.map(steady),
        ({ name }) => name,
        (node) => nodeRow(node, quorum, forbidden),
        [quorum, forbidden],
      );
      servers.show(picture);
      waiting.hidden = picture.waits.length === 0;
      keep(
        waits,
        picture.waits,
        ({ key }) => key,
        (wait) => waitRow(wait, forbidden),
        forbidden,
      );
      const [spanMs, words] = spanOf(picture.lanes, picture.atMs);
      span.textContent = `The last ${words}`;
      // A phone shows no lanes, so without a move there is nothing below the heading.
      hour.classList.toggle("lanes-only", picture.moves.length === 0);
      lanes.replaceChildren(drawing(picture.lanes, picture.atMs, spanMs));
      keep(moves, picture.moves, ({ id }) => id, moveRow);
    },
  };
}

const LOOKS: Record<string, string> = { critical: "bad", error: "bad", warning: "warn" };

function conditionRow({ code, severity, nodes, text, next }: ConditionView): Element {
  return el(
    "div",
    { class: "condition" },
    el("span", { class: `tag ${LOOKS[severity] ?? ""}` }, severity),
    el(
      "div",
      {},
      nodes.length > 0 && el("b", {}, `${nodes.join(", ")}: `),
      visible(text),
      el("span", { class: "under" }, `Next: ${visible(next)}`),
    ),
    el("code", { title: `holdfast explain ${code}` }, code),
  );
}

/** A node without the figures that change all the time and tell nothing. */
function steady(node: NodeView): NodeView {
  const sync = node.syncMs === null ? null : Math.round(node.syncMs * 10) / 10;
  const up = node.upMs === null ? null : node.upMs - (node.upMs % (node.upMs < 60_000 ? 1000 : 60_000));
  return { ...node, syncMs: sync, upMs: up };
}

function nodeRow(node: NodeView, quorum: boolean, forbidden: string): Element {
  const number = (value: number | null) =>
    el("td", { class: "number" }, value === null ? "–" : value.toLocaleString("en-US"));
  const actions = el("td", { class: "actions" });
  if (node.state !== "down" && quorum) {
    if (!node.leads) actions.append(changeButton("Make leader", "lead", node.name, forbidden));
    if (node.state === "drained") actions.append(changeButton("Uncordon", "take-back", node.name, forbidden));
    else actions.append(changeButton("Drain", "drain", node.name, forbidden));
  }
  return el(
    "tr",
    { class: node.state },
    el(
      "td",
      {},
      el(
        "span",
        { class: "whole" },
        el("b", {}, node.name),
        node.leads && el("span", { class: "tag good" }, "leader"),
        node.holdsVirtualIp &&
          el(
            "span",
            { class: "tag", title: node.virtualIps?.join(", ") ?? "" },
            (node.virtualIps?.length ?? 1) > 1 ? `${node.virtualIps?.length} virtual IPs` : "virtual IP",
          ),
        node.state === "down" && el("span", { class: "tag bad" }, "down"),
        node.state === "drained" && el("span", { class: "tag" }, "drained"),
      ),
      node.problem !== "" && el("span", { class: "under" }, visible(node.problem)),
    ),
    number(node.sessions),
    number(node.files),
    el("td", { class: "number wide" }, node.syncMs === null ? "–" : `${node.syncMs} ms`),
    el("td", { class: "number wide" }, node.behind === null ? "–" : String(node.behind)),
    el("td", { class: "number wide" }, node.upMs === null ? "–" : howLong(node.upMs)),
    actions,
  );
}

function waitRow(wait: WaitView, forbidden: string): Element {
  const who = [...new Set(wait.holders.map((holder) => holder.who))];
  const [first] = wait.holders;
  return el(
    "div",
    { class: "row" },
    el(
      "div",
      {},
      el("b", {}, visible(wait.who)),
      " waits for ",
      el("b", {}, visible(who.join(", "))),
      el("span", { class: "faint" }, ` · ${howLong(wait.sinceMs)}`),
      el("span", { class: "under" }, pathText(wait.file), wait.why !== "" && ` · ${wait.why}`),
    ),
    first === undefined
      ? null
      : changeButton(`Close ${visible(first.who)}’s file…`, "close", first.handle, forbidden),
  );
}

function moveRow(move: MoveView): Element {
  // The whole width is a second, or the pause where that was longer.
  const whole = Math.max(1000, move.pauseMs);
  const bar = el("div", {
    class: "bar",
    role: "img",
    "aria-label": `longest pause of a client: ${move.pause}`,
  });
  for (const phase of move.phases) {
    const part = el("i", { class: phase.kind });
    part.style.width = `${(100 * phase.ms) / whole}%`;
    bar.append(part);
  }
  return el(
    "div",
    { class: "move" },
    el("time", {}, clock(move.atMs)),
    el(
      "div",
      {},
      el("b", {}, `${visible(move.what)}.`),
      ` ${visible(move.where)}`,
      move.untilMs !== undefined && ` It was back at ${clock(move.untilMs)}.`,
      el("span", { class: "under" }, visible(move.cause)),
    ),
    bar,
    el("strong", {}, move.pause),
    el(
      "ul",
      {},
      ...move.phases.map((phase) => el("li", { class: phase.kind }, el("b", {}, phase.time), phase.says)),
    ),
  );
}

const WIDTH = 1000;
const LEFT = 48;
const LANE = 30;
const MINUTE_MS = 60_000;
type Span = readonly [ms: number, words: string];
const SHORT_SPANS: readonly Span[] = [
  [MINUTE_MS, "minute"],
  [4 * MINUTE_MS, "4 minutes"],
  [20 * MINUTE_MS, "20 minutes"],
];

/** The axis of a young cluster is the shortest that holds its lanes. */
function spanOf(lanes: readonly Lane[], nowMs: number): Span {
  const firstMs = Math.min(...lanes.map(({ parts }) => parts[0]?.fromMs ?? nowMs));
  return SHORT_SPANS.find(([ms]) => nowMs - firstMs <= ms) ?? [60 * MINUTE_MS, "hour"];
}

function drawing(lanes: readonly Lane[], nowMs: number, spanMs: number): Element {
  const fromMs = nowMs - spanMs;
  const x = (ms: number) => LEFT + ((WIDTH - LEFT) * (ms - fromMs)) / spanMs;
  const height = lanes.length * LANE + 24;
  const picture = svg("svg", {
    class: "lanes",
    viewBox: `0 0 ${WIDTH} ${height}`,
    role: "img",
    "aria-label": "The state of each node over time",
  });
  for (let quarter = 0; quarter <= 4; quarter++) {
    const ms = fromMs + (quarter * spanMs) / 4;
    const anchor = quarter === 0 ? "start" : quarter === 4 ? "end" : "middle";
    picture.append(
      svg("line", { class: "grid", x1: x(ms), x2: x(ms), y1: 0, y2: height - 22 }),
      svg(
        "text",
        { x: x(ms), y: height - 4, "text-anchor": anchor },
        quarter === 4 ? "now" : clock(ms, spanMs === MINUTE_MS),
      ),
    );
  }
  lanes.forEach((lane, i) => {
    const y = i * LANE + LANE / 2;
    picture.append(svg("text", { class: "name", x: 0, y: y + 4 }, lane.node));
    for (const part of lane.parts)
      picture.append(
        svg("line", {
          class: part.state,
          x1: x(part.fromMs),
          x2: Math.max(x(part.toMs), x(part.fromMs) + 1),
          y1: y,
          y2: y,
        }),
      );
  });
  return picture;
}
