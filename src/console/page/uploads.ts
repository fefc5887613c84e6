/** The uploads of the page Files, and the question before one replaces a file. */
import type { Plan } from "../picture.js";
import { el, pathText } from "./dom.js";
import { at } from "./file-forms.js";
import { urlOf, watchNode } from "./live.js";
import { askForm, inTurn, planOf, tell } from "./question.js";
import { errorOf, Unconfirmed } from "./requests.js";
import { bytes, pause, visible } from "./words.js";

export interface Upload {
  readonly file: File;
  readonly path: string;
}

/** `changed` is called when an upload has ended. */
export function uploadList(changed: () => void) {
  const root = el("div", { class: "card", hidden: true });

  /** `hash` is that of the confirmed replacement. Without one, no file is replaced. */
  const start = ({ file, path }: Upload, hash: string | null = null, before = ""): void => {
    const bar = el("progress", { max: Math.max(1, file.size), value: 0, "aria-label": file.name });
    const said = el("span", { class: "faint" }, bytes(file.size));
    const story = el("span", { class: "under story" }, before);
    const line = el("div", { class: "upload" }, el("b", {}, visible(file.name)), said, bar, story);
    root.append(line);
    root.hidden = false;
    const done = (whole: boolean) => {
      // What happened on the way stays readable: the rest may have taken no time.
      if (whole && story.textContent !== "") {
        bar.remove();
        said.textContent = `${bytes(file.size)}, done`;
        line.classList.add("done");
      } else line.remove();
      root.hidden = root.childElementCount === 0;
      changed();
    };
    const nodeWasLost = watchNode();
    const request = new XMLHttpRequest();
    const replace = hash === null ? "replace=0" : `replace=1&hash=${hash}`;
    request.open("PUT", urlOf(`/file?${at(path)}&${replace}&changed=${file.lastModified}`));
    request.setRequestHeader("x-holdfast-console", "1");
    request.upload.addEventListener("progress", ({ loaded }) => {
      bar.value = loaded;
      said.textContent = `${bytes(loaded)} of ${bytes(file.size)}`;
    });
    const ended = async () => {
      if (request.status === 0 && (await nodeWasLost())) {
        line.remove();
        return start({ file, path }, hash, "The node failed. The upload restarted on another node.");
      }
      done(request.status === 200);
      if (request.status === 200) return;
      const error = errorOf(request.status, request.responseText);
      if (error instanceof Unconfirmed)
        await askToReplace([{ file, path }], "It has changed since you were asked.");
      else if (request.status === 409) await askToReplace([{ file, path }]);
      else failed(file, error.message);
    };
    request.addEventListener("loadend", () => void ended());
    request.send(file);
  };

  const failed = (file: File, why: string) =>
    inTurn(() => tell(`${file.name} was not uploaded`, visible(why)));

  /** One question for all files, each of which can be left out. */
  const askToReplace = async (uploads: readonly Upload[], note = ""): Promise<void> => {
    const asked: { upload: Upload; plan: Plan; box: HTMLInputElement }[] = [];
    for (const upload of uploads) {
      const plan = await planOf("replace-file", upload.path).catch((error: Error) => error);
      if (plan instanceof Error) failed(upload.file, plan.message);
      else if (plan.blockers?.length) failed(upload.file, plan.blockers.join("; "));
      else asked.push({ upload, plan, box: el("input", { type: "checkbox", checked: true }) });
    }
    const [first, second] = asked;
    if (first === undefined) return;
    const rows = asked.map(({ upload, plan, box }) => {
      const sizes = `now ${plan.facts.map(([, size]) => size).join()}`;
      return el(
        "label",
        { class: "check path" },
        box,
        pathText(upload.path),
        el("span", { class: "faint" }, ` · ${sizes}`),
      );
    });
    const title = second ? `Replace ${asked.length} files?` : first.plan.title;
    const text = el("p", {}, note || (second ? "These files exist already." : "This file exists already."));
    inTurn(() =>
      askForm(title, [text, ...rows], "Replace", async () => {
        for (const { upload, plan, box } of asked) if (box.checked) start(upload, plan.hash);
        return undefined;
      }),
    );
  };

  return {
    root,
    /** `exists` tells which of them the listing has. The console finds the others that exist. */
    add(uploads: readonly Upload[], exists: (upload: Upload) => boolean): void {
      for (const upload of uploads) if (!exists(upload)) start(upload);
      void askToReplace(uploads.filter(exists));
    },
    forgetDone(): void {
      for (const line of root.querySelectorAll(".done")) line.remove();
      root.hidden = root.childElementCount === 0;
    },
    paused(node: string, ms: number): void {
      for (const story of root.querySelectorAll(".upload:not(.done) .story"))
        story.textContent = `Failed over to ${node} after ${pause(ms)}.`;
    },
  };
}
