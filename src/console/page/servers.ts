import type { Picture, ServerView } from "../picture.js";
import { el, keep, table } from "./dom.js";
import { changeButton } from "./question.js";
import { visible } from "./words.js";

/** The file servers that keep resume keys in the cluster. A cluster without any shows nothing. */
export function serversSection(): { readonly root: HTMLElement; show(picture: Picture): void } {
  const rows = el("tbody");
  const root = el(
    "section",
    { hidden: true },
    el("h2", {}, "Servers on resume keys"),
    table(["Server", "Group", "Keys", "Address", ""], 3, rows),
  );
  return {
    root,
    show({ servers, quorum, forbidden }) {
      root.hidden = servers.length === 0;
      keep(
        rows,
        servers,
        ({ name }) => name,
        (server) => row(server, quorum, forbidden),
        [quorum, forbidden],
      );
    },
  };
}

function row({ name, group, address, state, keys }: ServerView, quorum: boolean, forbidden: string): Element {
  const action =
    state === "drained"
      ? changeButton("Uncordon", "take-back", name, forbidden)
      : changeButton("Drain", "drain", name, forbidden);
  return el(
    "tr",
    { class: state },
    el(
      "td",
      {},
      el("b", {}, visible(name)),
      state !== "up" && el("span", { class: state === "down" ? "tag bad" : "tag" }, state),
      state === "down" &&
        keys > 0 &&
        el("span", { class: "under" }, "Its keys wait for a server of its group."),
    ),
    el("td", {}, visible(group) || "–"),
    el("td", { class: "number" }, keys.toLocaleString("en-US")),
    el("td", { class: "wide" }, visible(address) || "–"),
    el("td", { class: "actions" }, state !== "down" && quorum && action),
  );
}
