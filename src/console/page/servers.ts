import type { GroupView, KeyMoveView, Picture, ServerView, Silence } from "../picture.js";
import { el, keep, table } from "./dom.js";
import { changeButton } from "./question.js";
import { clock, date, howLong, visible } from "./words.js";

const counted = (number: number, noun: string) =>
  `${number.toLocaleString("en-US")} ${noun}${number === 1 ? "" : "s"}`;

/** Each group of servers that keep resume keys in the cluster. A cluster without any shows nothing. */
export function serversSection(): { readonly root: HTMLElement; show(picture: Picture): void } {
  const root = el("div");
  const sections = new WeakMap<Element, ReturnType<typeof groupSection>>();
  const make = (name: string) => {
    const section = groupSection(name);
    sections.set(section.root, section);
    return section.root;
  };
  return {
    root,
    show({ groups, quorum, forbidden }) {
      keep(
        root,
        groups.map(({ name }) => name),
        String,
        make,
      );
      groups.forEach((group, i) => sections.get(root.children[i] as Element)?.show(group, quorum, forbidden));
    },
  };
}

function groupSection(name: string) {
  const [summary, rows, latest] = [el("small"), el("tbody"), el("ul", { class: "key-moves" })];
  const title = name === "" ? "Servers without a group" : `Group ${visible(name)}`;
  const card = table(["Server", "Keys", "Address", ""], 2, rows);
  card.append(latest);
  return {
    root: el("section", { class: "group" }, el("h2", {}, title, summary), card),
    show({ servers, moves }: GroupView, quorum: boolean, forbidden: string) {
      const up = servers.filter(({ state }) => state !== "down").length;
      const keys = servers.reduce((all, server) => all + server.keys, 0);
      summary.textContent = `${up} of ${counted(servers.length, "server")} up, ${counted(keys, "resume key")}`;
      keep(
        rows,
        servers,
        (server) => server.name,
        (server) => row(server, quorum, forbidden),
        [quorum, forbidden],
      );
      keep(latest, moves, ({ id }) => id, moveRow);
    },
  };
}

export function silenceTag(silence: Silence | null): Element | null {
  if (silence === null) return null;
  const { expiresInMs } = silence;
  return el(
    "span",
    { class: "tag bad" },
    expiresInMs === null ? "silent" : `silent, expires in ${howLong(expiresInMs)}`,
  );
}

function row(server: ServerView, quorum: boolean, forbidden: string): Element {
  const { name, address, state, keys, silence, unreachableFrom } = server;
  const action =
    state === "drained"
      ? changeButton("Uncordon", "take-back", name, forbidden)
      : changeButton("Drain", "drain", name, forbidden);
  return el(
    "tr",
    { class: state },
    el(
      "td",
      { class: "path" },
      el("b", {}, visible(name)),
      state !== "up" && el("span", { class: state === "down" ? "tag bad" : "tag" }, state),
      silenceTag(silence),
      unreachableFrom.length > 0 && el("span", { class: "tag bad" }, "unreachable"),
      ...unreachableFrom.map(({ peer, cause }) =>
        el("span", { class: "under" }, visible(`${peer} cannot reach it at ${address}: ${cause}`)),
      ),
      state === "down" &&
        keys > 0 &&
        el("span", { class: "under" }, "Its keys wait for a server of its group."),
    ),
    el("td", { class: "number" }, keys.toLocaleString("en-US")),
    el("td", { class: "wide" }, visible(address) || "–"),
    el("td", { class: "actions" }, state !== "down" && quorum && action),
  );
}

function moveRow({ atMs, text, pause }: KeyMoveView): Element {
  const when = date(atMs) === "today" ? clock(atMs) : date(atMs);
  return el(
    "li",
    {},
    el("time", {}, when),
    el("span", {}, visible(text)),
    el("b", {}, pause === "-" ? "" : `pause ${pause}`),
  );
}
