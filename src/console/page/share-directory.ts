import type { DirectoriesView, DirectoryView } from "../picture.js";
import { button, el, textInput } from "./dom.js";
import { ask } from "./requests.js";
import { visible } from "./words.js";

const baseName = (path: string) => path.slice(path.lastIndexOf("/") + 1);

/** The share roots for "", or else the directories in `parent`. */
export const directoriesIn = (parent: string): Promise<DirectoriesView> =>
  ask("GET", `/directories?in=${encodeURIComponent(parent)}`);

/** The directory of a new share: typed, chosen below the `roots`, or named after the share. */
export function directoryControl(name: HTMLInputElement, roots: readonly DirectoryView[]) {
  const input = textInput({ id: "share-path" });
  const create = el("input", { type: "checkbox", checked: true });
  const browser = el("div", { class: "directories", hidden: roots.length === 0 });
  let home = roots.find(({ share }) => share === "")?.path;
  const named = (text: string) => (home === undefined ? text : `${home.replace(/\/$/, "")}/${text}`);
  const suggest = () => (input.placeholder = named(name.value.trim() || "NAME"));
  suggest();
  name.addEventListener("input", suggest);
  /** The directories that were entered, from a root on. */
  let trail: readonly string[] = [];

  const go = (next: readonly string[]) => {
    // A root holds shares, and is seldom meant as one.
    const chosen = next.length > 1 ? (next.at(-1) ?? "") : "";
    if (name.value === baseName(input.value)) name.value = baseName(chosen);
    input.value = chosen;
    home = next[0] ?? home;
    suggest();
    void browse(next).then(() => browser.querySelector<HTMLElement>("button:enabled")?.focus());
  };
  const offer = ({ path, share }: DirectoryView) => {
    const made = button(
      visible(trail.length === 0 ? path : baseName(path)),
      () => go([...trail, path]),
      "plain",
    );
    made.disabled = share !== "";
    if (share !== "") made.append(el("span", { class: "tag", title: visible(`share ${share}`) }, "shared"));
    return made;
  };
  const draw = (directories: readonly DirectoryView[], note: string) => {
    const here = trail.at(-1);
    const title = here === undefined ? "Share roots" : trail.length === 1 ? `Share root ${here}` : here;
    const canGoUp = trail.length > (roots.length === 1 ? 1 : 0);
    browser.replaceChildren(
      el("p", {}, el("span", {}, visible(title)), canGoUp && button("Up", () => go(trail.slice(0, -1)))),
      el("div", {}, ...directories.map(offer), note !== "" && el("span", { class: "hint" }, visible(note))),
    );
  };
  const browse = async (next: readonly string[]) => {
    trail = next;
    const here = next.at(-1);
    if (here === undefined) return draw(roots, "");
    draw([], "Reading…");
    const read = await directoriesIn(here).catch((error: Error) => error);
    if (trail !== next) return;
    if (read instanceof Error) draw([], read.message);
    else if (read.truncated) draw(read.directories, "There are more. Type the path of one that is not here.");
    else draw(read.directories, read.directories.length === 0 ? "It has no directories." : "");
  };
  void browse(roots.length === 1 ? roots.map(({ path }) => path) : []);

  return {
    root: el(
      "div",
      { class: "field directory" },
      el("label", { for: input.id }, "Directory"),
      input,
      browser,
      el("label", { class: "check" }, create, "Create the directory if it does not exist"),
    ),
    path: () => input.value.trim() || named(name.value.trim().normalize("NFC")),
    creates: () => create.checked,
  };
}
