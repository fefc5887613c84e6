import type { Change, Plan, TreeChanged, WalkLine } from "../picture.js";
import { button, el, pathText } from "./dom.js";
import { urlOf } from "./live.js";
import { visible } from "./words.js";

/** Sends something that changes the cluster or its files; throws what the response says is wrong. */
export async function ask<Answer>(method: string, url: string, body?: unknown): Promise<Answer> {
  const response = await send(method, url, body);
  return (await response.json().catch(() => ({ error: NO_RESPONSE }))) as Answer;
}

/** The same for the walk of a tree, whose progress goes to `status`. Closing the dialog cancels it. */
export async function askWalk(url: string, body: unknown, status: Element): Promise<TreeChanged> {
  const cancel = new AbortController();
  const abort = () => cancel.abort();
  dialog().addEventListener("close", abort);
  cancel.signal.addEventListener("abort", () =>
    announce("It was stopped, and is done only in part. Run it again to finish it."),
  );
  try {
    const response = await send("POST", url, body, "application/x-ndjson", cancel.signal);
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ""; ; ) {
      const part = await reader?.read().catch(() => null);
      if (!part || part.done) throw new Error("It was interrupted. Run it again to finish it.");
      const lines = (rest + part.value).split("\n");
      rest = lines.pop() ?? "";
      for (const { progress, result, error } of lines.map((line) => JSON.parse(line) as WalkLine)) {
        if (result) return result;
        if (error) throw new Error(error);
        status.textContent = `${progress} so far. Cancel stops it, and a second run finishes it.`;
      }
    }
  } finally {
    dialog().removeEventListener("close", abort);
    status.textContent = "";
  }
}

const NO_RESPONSE = "the console does not respond";

async function send(
  method: string,
  url: string,
  body: unknown,
  accept = "*/*",
  signal: AbortSignal | null = null,
): Promise<Response> {
  const response = await fetch(urlOf(url), {
    method,
    headers: { "x-holdfast-console": "1", "content-type": "application/json", accept },
    signal,
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  }).catch(() => {
    throw new Error("There was no response. Check whether the change was applied, and try again.");
  });
  if (response.ok) return response;
  if (response.status === 401) throw new Error("Your login has ended. Reload the page, and sign in again.");
  const { error } = (await response.json().catch(() => ({ error: NO_RESPONSE }))) as { error?: string };
  throw new Error(error ?? response.statusText);
}

const dialog = () => document.getElementById("question") as HTMLDialogElement;

/** Runs something each time that a question is closed. */
export function whenAnswered(run: () => void): void {
  dialog().addEventListener("close", run);
}

/** Shows something once no other question is open. For what comes by itself, and may come several at a time. */
export function inTurn(showIt: () => void): void {
  if (dialog().open) dialog().addEventListener("close", () => inTurn(showIt), { once: true });
  else showIt();
}

/** The button of a change; greyed where `forbidden` gives a reason. */
export function changeButton(
  label: string,
  kind: Change["kind"],
  target: string,
  forbidden: string,
): HTMLButtonElement {
  const made = button(label, () => void propose(kind, target));
  made.disabled = forbidden !== "";
  made.title = forbidden;
  return made;
}

/** Shows what a change would do, and does it when that is confirmed. Nothing happens before. */
async function propose(kind: Change["kind"], target: string): Promise<void> {
  const id = crypto.randomUUID();
  const draft = { kind, target, reason: "", hash: "", id };
  const waiting = el("p", {}, "Planning the change.");
  // The user may have closed it, and gone to another page.
  const isAwaited = () => waiting.isConnected && dialog().open;
  show("Please wait", waiting);
  try {
    let plan = await ask<Plan>("POST", "/plan", draft);
    if (!isAwaited()) return;
    const reason = el("input", { id: "reason", maxlength: 200, autocomplete: "off" });
    const trouble = el("p", { class: "trouble", role: "alert" });
    const confirm = el("button", { type: "submit", class: "main" });
    const facts = el("dl");
    const harms = el("div");
    const form = el(
      "form",
      { method: "dialog" },
      facts,
      harms,
      el("label", { for: "reason" }, "Reason (logged)"),
      reason,
      trouble,
      el(
        "footer",
        {},
        el("button", { type: "button", class: "plain", click: () => dialog().close() }, "Cancel"),
        confirm,
      ),
    );
    const present = () => {
      facts.replaceChildren(
        ...plan.facts.flatMap(([name, fact]) => [el("dt", {}, name), el("dd", {}, pathText(fact))]),
      );
      harms.replaceChildren(harmList(plan.harms ?? []));
      reason.required = plan.needsReason === true;
      trouble.textContent = visible(plan.blockers.join("; "));
      confirm.textContent = plan.button;
      confirm.disabled = plan.blockers.length > 0;
    };
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      confirm.disabled = true;
      ask("POST", "/change", { ...draft, hash: plan.hash, reason: reason.value })
        .then(() => {
          if (form.isConnected) dialog().close();
          announce(plan.done);
        })
        .catch(async (error: Error) => {
          // The world may have moved since: then there is another plan to look at.
          const now = await ask<Plan>("POST", "/plan", draft).catch(() => plan);
          const moved = now.hash !== plan.hash;
          plan = now;
          present();
          trouble.textContent = moved ? "The cluster has changed. This is the new plan." : error.message;
          confirm.disabled = plan.blockers.length > 0;
        });
    });
    present();
    show(plan.title, form);
    reason.focus();
  } catch (error) {
    if (isAwaited()) tell("This cannot be done", visible((error as Error).message));
  }
}

function harmList(harms: readonly string[]): Element {
  return el("ul", { class: "harms warn" }, ...harms.map((harm) => el("li", {}, visible(harm))));
}

const ANNOUNCE_MS = 6_000;
let announcing: ReturnType<typeof setTimeout> | undefined;

/** Says for a moment what was done, since its effect may be out of sight. */
export function announce(text: string): void {
  const done = document.getElementById("done") as HTMLElement;
  done.textContent = visible(text);
  clearTimeout(announcing);
  announcing = setTimeout(() => done.replaceChildren(), ANNOUNCE_MS);
}

/** What the `submit` of a form throws to show these, and to have the same form submitted once more. */
export class Harmful extends Error {
  constructor(readonly harms: readonly string[]) {
    super("Nothing is changed yet. This is what the change does to clients:");
  }
}

/** Asks for one line of text; null when it is left. */
export function askText(title: string, label: string, value: string, action: string): Promise<string | null> {
  return new Promise((resolve) => {
    const input = el("input", { id: "text", value, autocomplete: "off" });
    const form = el(
      "form",
      { method: "dialog" },
      el("label", { for: "text" }, label),
      input,
      el(
        "footer",
        {},
        el("button", { type: "button", class: "plain", click: () => dialog().close() }, "Cancel"),
        el("button", { type: "submit", class: "main" }, action),
      ),
    );
    form.addEventListener("submit", () => resolve(input.value));
    show(title, form);
    input.select();
    dialog().addEventListener("close", () => resolve(null), { once: true });
  });
}

/** An input of a form. */
export interface Field {
  readonly label: string;
  readonly secret?: boolean;
}

/** Shows a form of required inputs; see `askForm`. */
export function askFields(
  title: string,
  fields: readonly Field[],
  action: string,
  submit: (values: string[]) => Promise<Element | undefined>,
  effect = "",
): void {
  const inputs = fields.map(({ secret }) =>
    el("input", {
      required: true,
      type: secret ? "password" : "text",
      autocomplete: secret ? "new-password" : "off",
    }),
  );
  const labels = fields.map(({ label }, i) => el("label", { class: "field" }, label, inputs[i]));
  askForm(title, [...labels, ...(effect === "" ? [] : [el("p", { class: "hint" }, effect)])], action, () =>
    submit(inputs.map(({ value }) => value)),
  );
}

/** Shows a form. It stays open with the error while `submit` fails; an element that `submit` returns replaces it. */
export function askForm(
  title: string,
  content: readonly Element[],
  action: string,
  submit: () => Promise<Element | undefined>,
): void {
  const trouble = el("p", { class: "trouble", role: "alert" });
  const harms = el("div");
  const confirm = el("button", { type: "submit", class: "main" }, action);
  const form = el(
    "form",
    { method: "dialog" },
    ...content,
    trouble,
    harms,
    el(
      "footer",
      {},
      button("Cancel", () => dialog().close(), "plain"),
      confirm,
    ),
  );
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    confirm.disabled = true;
    trouble.textContent = "";
    submit().then(
      (result) => {
        if (result !== undefined) tell(title, result);
        else if (form.isConnected) dialog().close();
        // A closed dialog keeps its content, and with it a password.
        form.reset();
      },
      (error: Error) => {
        trouble.textContent = visible(error.message);
        harms.replaceChildren(harmList(error instanceof Harmful ? error.harms : []));
        confirm.textContent = error instanceof Harmful ? `${action} anyway` : action;
        confirm.disabled = false;
        dialog().scrollTo({ top: dialog().scrollHeight });
      },
    );
  });
  show(title, form);
}

/** Asks before something that cannot be undone. */
export function confirmed(
  title: string,
  text: string,
  action: string,
  more: readonly string[] = [],
): Promise<boolean> {
  return new Promise((resolve) => {
    const form = el(
      "form",
      { method: "dialog" },
      el("p", {}, text),
      more.length > 0 && el("ul", { class: "effects" }, ...more.map((each) => el("li", {}, visible(each)))),
      el(
        "footer",
        {},
        el("button", { type: "button", class: "plain", click: () => dialog().close() }, "Cancel"),
        el("button", { type: "submit", class: "main" }, action),
      ),
    );
    form.addEventListener("submit", () => resolve(true));
    show(title, form);
    dialog().addEventListener("close", () => resolve(false), { once: true });
  });
}

export function tell(title: string, text: string | Element): void {
  const close = el("button", { type: "button", class: "main", click: () => dialog().close() }, "Close");
  show(title, el("div", {}, el("div", {}, text), el("footer", {}, close)));
}

function show(title: string, content: Element): void {
  dialog().replaceChildren(el("h2", { id: "question-title" }, visible(title)), content);
  if (dialog().open) return;
  const asked = document.activeElement;
  const key = asked?.closest("[data-key]")?.getAttribute("data-key");
  // The row may have been drawn again meanwhile: then the browser does not find the button to go back to.
  const back = () => {
    if (asked?.isConnected) return;
    const row = [...document.querySelectorAll("[data-key]")].find(
      (each) => each.getAttribute("data-key") === key,
    );
    [...(row?.querySelectorAll("button") ?? [])]
      .find((each) => each.textContent === asked?.textContent)
      ?.focus();
  };
  dialog().addEventListener("close", back, { once: true });
  dialog().showModal();
}
