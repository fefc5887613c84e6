import type { Picture, UserChange, UserChanged, UserView } from "../picture.js";
import { button, el, keep, table, textInput } from "./dom.js";
import { domainSection } from "./domain.js";
import { announce, askFields, askForm, type Field, propose } from "./question.js";
import { ask } from "./requests.js";
import { markStale } from "./stale.js";
import { visible } from "./words.js";

const NEW_PASSWORD: readonly Field[] = [
  { label: "Password", secret: true },
  { label: "Repeat the password", secret: true },
];

/** The users of SMB and WebDAV. The cluster shows them to operators only. */
export function usersPage(): { readonly root: HTMLElement; refresh(): void; show(picture: Picture): void } {
  const domain = domainSection();
  const rows = el("tbody");
  const note = el("p", { class: "lead", role: "status" });
  const add = button("Add user", () => addUser(), "main");
  add.hidden = true;
  const root = el(
    "div",
    { class: "users" },
    el("div", { class: "top" }, el("h1", {}, "Users"), add),
    table(["User", "Password for", "Groups", "WebDAV tokens", ""], 1, rows),
    note,
    domain.root,
  );

  const refresh = async () => {
    markStale(rows, "loading", true);
    const users = await ask<UserView[]>("GET", "/users").catch((error: Error) => error);
    markStale(rows, "loading", false);
    const failed = users instanceof Error;
    add.hidden = failed;
    keep(rows, failed ? [] : users, ({ name }) => name, row);
    note.textContent = failed ? users.message : users.length === 0 ? "There are no users yet." : "";
  };

  const change = async (action: UserChange["action"], name: string, value = "", hash = "") => {
    const changed = await ask<UserChanged>("POST", "/user", { action, name, value, hash });
    await refresh();
    return changed;
  };

  const addUser = () =>
    askFields(
      "Add user",
      [{ label: "Name" }, ...NEW_PASSWORD],
      "Add",
      async ([name = "", ...twice], hash) => {
        await change("add", name, samePassword(twice), hash);
      },
    );
  const setPassword = (name: string) =>
    askFields(
      `Set the password of ${name}`,
      NEW_PASSWORD,
      "Set password",
      async (twice) => {
        await change("passwd", name, samePassword(twice));
        announce(`${name} has a new password.`);
      },
      "Logins with the old password end, also yours at this console if it is your own. WebDAV tokens stay valid.",
    );
  const addGroup = (name: string) =>
    askFields(`Add ${name} to a group`, [{ label: "Group" }], "Add", async ([group]) => {
      await change("add-group", name, group);
    });
  const addToken = (name: string) =>
    askFields(`New WebDAV token for ${name}`, [{ label: "Label" }], "Create", async ([label]) => {
      const { token } = await change("add-token", name, label);
      return el("p", {}, "Copy the token now; it is not shown again.", el("code", { class: "token" }, token));
    });
  const setIds = ({ name, ids, groups, groupIds }: UserView) => {
    const field = (
      label: string,
      placeholder: string,
      value: string,
      action: UserChange["action"],
      of: string,
    ) => {
      const input = textInput({ value, placeholder });
      const save = async (hash: string) =>
        input.value === value || change(action, of, input.value.trim() || "none", hash);
      return { root: el("label", { class: "field" }, visible(label), input), save };
    };
    const gidOf = (group: string) => String(groupIds.find((each) => each.name === group)?.gid ?? "");
    const fields = [
      field("uid:gid", "Such as 2001:2001", idsText(ids), "set-ids", name),
      ...groups.map((group) =>
        field(`gid of ${group}, for all its members`, "", gidOf(group), "set-gid", group),
      ),
    ];
    const hint = "Shares with POSIX modes check these numbers. A user without a uid is nobody there.";
    askForm(
      `Set the ids of ${name}`,
      [el("p", { class: "hint" }, hint), ...fields.map((each) => each.root)],
      "Save",
      async (hash) => {
        for (const { save } of fields) await save(hash);
      },
    );
  };

  /** A button whose question has its title. */
  const titledButton = (label: string, title: string, click: () => void) => {
    const made = button(label, click);
    made.setAttribute("aria-label", visible(title));
    return made;
  };
  const takeButton = (
    title: string,
    effect: string,
    action: UserChange["action"],
    name: string,
    value: string,
  ) =>
    titledButton("×", title, () =>
      askForm(`${title}?`, [el("p", {}, visible(effect))], title.split(" ")[0] ?? "", async () => {
        await change(action, name, value);
      }),
    );
  const endButton = (verb: string, action: "disable" | "remove", name: string) =>
    titledButton(`${verb}…`, `${verb} ${name}`, () => {
      void propose(`${action}-user`, name, (hash) => change(action, name, "", hash));
    });

  const row = (user: UserView): Element => {
    const { name, smb, password, groups, groupIds, tokens, inCluster, inFile } = user;
    const withGid = new Map(groupIds.map((each) => [each.name, `${each.name} (${each.gid})`]));
    const tag = (text: string, remove: Element) => el("span", { class: "tag first" }, visible(text), remove);
    const groupTag = (group: string) =>
      tag(
        withGid.get(group) ?? group,
        takeButton(
          `Remove ${name} from ${group}`,
          "The user loses the group's permissions.",
          "remove-group",
          name,
          group,
        ),
      );
    const tokenTag = (label: string) =>
      tag(
        label,
        takeButton(
          `Revoke token ${label}`,
          `The sessions of ${name} with this token are closed.`,
          "remove-token",
          name,
          label,
        ),
      );
    const protocols = [smb && "SMB", password && "WebDAV"].filter(Boolean).join(", ");
    const disabled = protocols === "" && tokens.length === 0;
    return el(
      "tr",
      {},
      el(
        "td",
        { class: "path" },
        el("b", {}, visible(name)),
        disabled && el("span", { class: "tag" }, "disabled"),
        user.ids !== null && el("span", { class: "tag", title: "uid:gid" }, idsText(user.ids)),
        button("Set ids…", () => setIds(user)),
        inFile &&
          el("span", { class: "under" }, inCluster ? "overrides the users file" : "in the users file"),
      ),
      el("td", { class: "wide" }, protocols || "none"),
      el(
        "td",
        { class: "wrap", "data-label": "Groups" },
        ...groups.map(groupTag),
        button("Add group…", () => addGroup(name)),
      ),
      el(
        "td",
        { class: "wrap", "data-label": "Tokens" },
        ...tokens.map(tokenTag),
        button("New token…", () => addToken(name)),
      ),
      el(
        "td",
        { class: "actions" },
        button("Set password…", () => setPassword(name)),
        !disabled && endButton("Disable", "disable", name),
        endButton("Remove", "remove", name),
      ),
    );
  };

  return { root, refresh: () => void refresh(), show: (picture) => domain.show(picture) };
}

const idsText = (ids: UserView["ids"]) => (ids ? `${ids.uid}:${ids.gid}` : "");

function samePassword([first = "", second]: readonly string[]): string {
  if (first !== second) throw new Error("The two passwords differ.");
  return first;
}
