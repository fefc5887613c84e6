import type { MountView, Picture, ShareView } from "../picture.js";
import { el, keep, table } from "./dom.js";
import { mountCommands } from "./mount-commands.js";
import { visible } from "./words.js";

const TAGS: Readonly<Record<string, string>> = { healthy: "good", degraded: "warn", failed: "bad" };

/** Each share: the health of its storage on every host, and how clients mount it. */
export function sharesPage(): { readonly root: HTMLElement; show(picture: Picture): void } {
  const server = el("input", { id: "server", type: "text" });
  const list = el("div");
  const note = el("p", { class: "lead" });
  const root = el(
    "div",
    {},
    el("div", { class: "top" }, el("h1", {}, "Shares"), el("label", { class: "faint" }, "Server ", server)),
    note,
    list,
  );
  let shares: readonly ShareView[] = [];
  let virtualIp = "";
  const draw = () => {
    const host = server.value.trim() || virtualIp;
    note.textContent =
      shares.length === 0
        ? "No node reports a share."
        : virtualIp !== ""
          ? "Clients mount the virtual IP, or a DNS name for it."
          : "Enter the cluster's virtual IP or DNS name as the server: a client that mounts one node's address cannot reconnect while that node is down.";
    keep(
      list,
      shares,
      ({ name }) => name,
      (share) => section(share, host),
      host,
    );
  };
  server.addEventListener("input", draw);
  return {
    root,
    show(picture) {
      shares = picture.shares;
      virtualIp = picture.virtualIp?.address ?? "";
      server.placeholder = virtualIp || "Virtual IP or DNS name";
      draw();
    },
  };
}

function section(share: ShareView, host: string): Element {
  const commands = mountCommands(share, host).flatMap(([client, command]) => [
    el("dt", {}, client),
    el("dd", {}, el("code", {}, visible(command))),
  ]);
  const browse = el("a", { href: `#files/${encodeURIComponent(`${share.name}:/`)}` }, "Browse files");
  return el(
    "section",
    {},
    el("h2", {}, visible(share.name), el("small", {}, browse)),
    table(["Host", "Path", "Storage mount"], 1, el("tbody", {}, ...share.mounts.map(mountRow))),
    el("dl", { class: "card commands" }, ...commands),
  );
}

function mountRow({ node, path, health, problem }: MountView): Element {
  return el(
    "tr",
    {},
    el("td", {}, el("b", {}, node)),
    el("td", { class: "wide wrap" }, visible(path) || "–"),
    el(
      "td",
      { class: "path" },
      el("span", { class: `tag first ${TAGS[health] ?? ""}` }, health),
      problem !== "" && el("span", { class: "under" }, visible(problem)),
    ),
  );
}
