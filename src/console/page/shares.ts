import type { MountView, Named, Picture, ShareDefinition, ShareView, SpaceView } from "../picture.js";
import { account, button, el, keep, table } from "./dom.js";
import { mountCommands } from "./mount-commands.js";
import { askForm, tell } from "./question.js";
import { ask } from "./requests.js";
import { askShare, exportsOf, otherSettings, sendFor, SWITCHES } from "./share-form.js";
import { bareName } from "./share-lists.js";
import { markStale } from "./stale.js";
import { bytes, visible } from "./words.js";

const TAGS: Readonly<Record<string, string>> = { healthy: "good", degraded: "warn", failed: "bad" };
const SPACE_EVERY_MS = 5_000;
const ACCOUNTS_SHOWN = 3;
const EXPORTS_SHOWN = 2;
const BY_UID = { root: "by uid", none: "by uid, with root", all: "with all squashed" };

/** What is known of a share. A withheld one has no `view`, and only operators get `definition`. */
interface Row {
  readonly name: string;
  readonly view: ShareView | undefined;
  readonly definition: ShareDefinition | undefined;
  /** Rounded, so that the row is not drawn again for each write. */
  readonly space: { readonly free: string; readonly total: string; readonly usedPercent: number } | null;
}

/** The shares: who may use each, its settings, space and health. Operators add, change and remove them. */
export function sharesPage(): { readonly root: HTMLElement; begin(): void; show(picture: Picture): void } {
  const rows = el("tbody");
  const note = el("p", { class: "lead", role: "status" });
  const add = button("Add share", () => void askShare(null, readDefinitions), "main");
  add.disabled = true;
  const root = el(
    "div",
    { class: "shares" },
    el("div", { class: "top" }, el("h1", {}, "Shares"), add),
    table(["Share", "Free space", "Users", "Settings", ""], 2, rows),
    note,
  );
  let picture: Picture | null = null;
  let definitions: readonly ShareDefinition[] = [];
  let spaces: readonly SpaceView[] = [];
  let failure = "";
  /** The state for which the definitions were requested. Each request is audited, so they are not polled. */
  let readFor = "";
  let requests = 0;
  let spaceDueMs = 0;

  const readDefinitions = async () => {
    const request = ++requests;
    markStale(rows, "loading", true);
    const read = await ask<ShareDefinition[]>("GET", "/shares").catch((error: Error) => error);
    if (request !== requests) return;
    markStale(rows, "loading", false);
    failure = read instanceof Error ? `The settings cannot be read: ${read.message}` : "";
    definitions = read instanceof Error ? [] : read;
    draw();
  };
  const readSpace = async () => {
    spaceDueMs = Infinity;
    spaces = await ask<SpaceView[]>("GET", "/space").catch(() => []);
    spaceDueMs = Date.now() + SPACE_EVERY_MS;
    if (failure !== "" && picture?.quorum) readFor = "";
    draw();
  };

  const draw = () => {
    if (picture === null) return;
    const { shares, forbidden } = picture;
    const names = [...new Set([...shares, ...definitions].map(({ name }) => name))].sort();
    const all = names.map((name) => ({
      name,
      view: shares.find((share) => share.name === name),
      definition: definitions.find((share) => share.name === name),
      space: rounded(spaces.find(({ share }) => share === name)),
    }));
    add.disabled = forbidden !== "";
    keep(rows, all, ({ name }) => name, row);
    note.textContent = visible(failure) || (names.length === 0 ? "No node reports a share." : "");
  };

  const remove = (share: ShareDefinition, notice: Element[] = []) => {
    const { name, settings } = share;
    const effect = `Clients lose access to it. The directory ${String(settings["path"])} and its files stay on the storage.`;
    const obstacle = el("p", { class: "trouble", role: "status" });
    ask("GET", `/share-removal?name=${encodeURIComponent(name)}`).catch((error: Error) => {
      obstacle.textContent = visible(error.message);
    });
    askForm(
      `Remove share ${name}?`,
      [...notice, el("p", { class: "path" }, visible(effect)), obstacle],
      "Remove",
      (hash) => {
        // The removal brings its own error, if the files are still open.
        obstacle.remove();
        return sendFor(share, { action: "remove", settings: "", hash }, readDefinitions, remove);
      },
    );
  };

  const reset = (share: ShareDefinition, notice: Element[] = []) => {
    const effect =
      "The changes that the cluster stores are dropped, and the share is again what the nodes' configuration files say.";
    askForm(`Reset share ${share.name}?`, [...notice, el("p", {}, effect)], "Reset", (hash) =>
      sendFor(share, { action: "reset", settings: "", hash }, readDefinitions, reset),
    );
  };

  const row = ({ name, view, definition, space }: Row): Element => {
    const action = <Subject>(
      label: string,
      subject: Subject | undefined,
      run: (subject: Subject) => void,
    ) => {
      const made = button(label, () => subject !== undefined && run(subject));
      made.disabled = subject === undefined;
      return made;
    };
    const path =
      view?.mounts.find((mount) => mount.path !== "")?.path ??
      (definition?.settings["path"] as string | undefined);
    return el(
      "tr",
      {},
      el(
        "td",
        { class: "path" },
        el("a", { href: `#files/${encodeURIComponent(`${name}:/`)}`, title: "Browse files" }, visible(name)),
        view?.mounts.every(({ health }) => health === "healthy") &&
          view.warnings.length === 0 &&
          el("span", { class: "tag good" }, "healthy"),
        el(
          "span",
          { class: "under" },
          ...(path ?? "").split(/(?<=\/)/).flatMap((part) => [visible(part), el("wbr")]),
        ),
      ),
      el("td", { class: "number" }, ...spaceCell(space)),
      el("td", { class: "wide wrap" }, ...(definition === undefined ? ["–"] : usersCell(definition))),
      el(
        "td",
        { class: "wide wrap settings" },
        ...(definition === undefined ? ["–"] : settingsCell(definition)),
      ),
      el(
        "td",
        { class: "actions" },
        action("Mount…", view, (share) => showMount(share, picture?.virtualIp?.address ?? "")),
        action("Change…", definition, (share) => void askShare(share, readDefinitions)),
        action("Remove…", definition, remove),
        definition?.overridesFile && el("div", {}, action("Reset to the file…", definition, reset)),
      ),
      el(
        "td",
        { class: "problems" },
        ...(view?.mounts ?? []).filter(({ health }) => health !== "healthy").map(mountProblem),
        ...(view?.warnings ?? []).map(({ nodes, text }) =>
          problem(nodes.length === 0 ? "warning" : `${nodes.join(", ")}: warning`, "warn", text),
        ),
        definition?.withheld ? problem("withheld", "bad", definition.withheld) : null,
      ),
    );
  };

  return {
    root,
    begin() {
      readFor = "";
    },
    show(latest) {
      picture = latest;
      const state = `${latest.sharesDigest} ${latest.quorum}`;
      if (latest.forbidden !== "") [definitions, readFor] = [[], ""];
      else if (state !== readFor) {
        readFor = state;
        void readDefinitions();
      }
      if (Date.now() >= spaceDueMs) void readSpace();
      draw();
    },
  };
}

function rounded(space: SpaceView | undefined): Row["space"] {
  if (space === undefined || space.totalBytes === 0) return null;
  const { totalBytes, availableBytes } = space;
  const usedPercent = Math.round(100 * (1 - availableBytes / totalBytes));
  return { free: bytes(availableBytes), total: bytes(totalBytes), usedPercent };
}

function spaceCell(space: Row["space"]): (Element | string)[] {
  if (space === null) return ["–"];
  const used = el("i", { class: space.usedPercent >= 90 ? "full" : "used" });
  used.style.width = `${space.usedPercent}%`;
  const bar = el("div", { class: "bar", role: "img", "aria-label": `${space.usedPercent}% used` }, used);
  return [space.free, el("span", { class: "faint" }, ` of ${space.total}`), bar];
}

function usersCell({ users, writers }: ShareDefinition): (Element | string)[] {
  const listed = (accounts: readonly Named[]) => [
    ...accounts.slice(0, ACCOUNTS_SHOWN).flatMap((each, i) => [i === 0 ? "" : ", ", account(each)]),
    accounts.length > ACCOUNTS_SHOWN ? ` and ${accounts.length - ACCOUNTS_SHOWN} more` : "",
  ];
  const who = users === null ? ["all"] : users.length === 0 ? ["none"] : listed(users);
  if (writers === null) return who;
  return [
    ...who,
    el(
      "span",
      { class: "under" },
      ...(writers.length === 0 ? ["read-only"] : ["writers: ", ...listed(writers)]),
    ),
  ];
}

/** Long values are tooltips. */
function settingsCell({ settings }: ShareDefinition): (Element | string)[] {
  const networks = settings["networks"] as string[] | undefined;
  const exports = exportsOf(settings);
  const tag = (text: string, title = "") =>
    el("span", { class: "tag first", title: visible(title) }, visible(text));
  const tags = [
    ...SWITCHES.flatMap((each) => (settings[each.field] === true ? [tag(each.tag)] : [])),
    ...exports
      .slice(0, EXPORTS_SHOWN)
      .map(({ from, as, readOnly, squash = "root" }) =>
        tag(
          `NFS to ${from} ${as === undefined ? BY_UID[squash] : `as ${bareName(as)}`}${readOnly ? ", read-only" : ""}`,
        ),
      ),
    ...(exports.length > EXPORTS_SHOWN ? [tag(`${exports.length} exports in all`)] : []),
    ...(networks === undefined
      ? []
      : [tag(networks.length === 0 ? "from no network" : `only from ${networks.join(", ")}`)]),
    ...otherSettings(settings).map((line) => tag(line.replace(/=(true|.{9,})$/, ""), line)),
  ];
  return tags.length === 0 ? [el("span", { class: "faint" }, "defaults")] : tags;
}

function mountProblem({ node, path, health, problem: text }: MountView): Element {
  return problem(
    `${node}: ${health}`,
    TAGS[health] ?? "",
    text.includes(path) ? text : [path, text].filter(Boolean).join(": "),
  );
}

function problem(tag: string, look: string, text: string): Element {
  return el("span", { class: "under" }, el("span", { class: `tag ${look}` }, tag), visible(text));
}

function showMount(share: ShareView, virtualIp: string): void {
  const server = el("input", { type: "text", value: virtualIp, placeholder: "Virtual IP or DNS name" });
  const commands = el("dl", { class: "commands" });
  const draw = () =>
    commands.replaceChildren(
      ...mountCommands(share, server.value.trim() || virtualIp).flatMap(([client, command, note]) => [
        el("dt", {}, client),
        el(
          "dd",
          {},
          command !== "" && el("code", {}, visible(command)),
          note && el("span", { class: "under" }, note),
        ),
      ]),
    );
  server.addEventListener("input", draw);
  draw();
  const advice =
    virtualIp === ""
      ? "The nodes know no virtual IP, so these name one node. Its clients cannot reconnect while it is down."
      : "Clients mount the virtual IP, or a DNS name for it.";
  const field = el("label", { class: "field" }, "Server", server);
  tell(
    `Mount ${share.name}`,
    el("div", { class: "broad" }, field, el("p", { class: "faint" }, advice), commands),
  );
}
