/** The one dialog of the page. Every confirmation is a form of `askForm`. */
import type { Change, Consequences, Plan, TreeChanged, WalkLine } from "../picture.js";
import { button, el, labelled, pathText } from "./dom.js";
import { ask, send, Unconfirmed } from "./requests.js";
import { visible } from "./words.js";

/** A question that has come or changed by itself takes no answer for so long: a click may be on its way. */
const ARMING_MS = 700;

const dialog = () => document.getElementById("question") as HTMLDialogElement;

// The second click of a double click, and a key that is held, were meant for what was there before.
dialog().addEventListener(
  "click",
  (event) => {
    if (event.detail < 2 || !(event.target as Element).closest("footer")) return;
    event.preventDefault();
    event.stopPropagation();
  },
  { capture: true },
);
dialog().addEventListener("keydown", (event) => {
  if (event.repeat && event.key === "Enter" && !(event.target instanceof HTMLTextAreaElement))
    event.preventDefault();
});

/** Disables the dialog's buttons for a moment. */
export function arm(): void {
  const buttons = dialog().querySelector<HTMLFieldSetElement>("footer > fieldset");
  if (buttons === null) return;
  buttons.disabled = true;
  setTimeout(() => (buttons.disabled = false), ARMING_MS);
}

const footer = (...buttons: Element[]) => el("footer", {}, el("fieldset", {}, ...buttons));

/** Requests the walk of a tree, whose progress goes to `status`. Closing the dialog cancels it. */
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

/** Runs something each time that a question is closed. */
export function whenAnswered(run: () => void): void {
  dialog().addEventListener("close", run);
}

/** Shows something once no other question is open. For what comes by itself, and may come several at a time. */
export function inTurn(showIt: () => void): void {
  if (dialog().open) return dialog().addEventListener("close", () => inTurn(showIt), { once: true });
  showIt();
  arm();
}

/** The button of a change of the cluster; greyed where `forbidden` gives a reason. */
export function changeButton(
  label: string,
  kind: Change["kind"],
  target: string,
  forbidden: string,
): HTMLButtonElement {
  const made = button(label, () => {
    const id = crypto.randomUUID();
    const reason = el("input", { id: "reason", maxlength: 200, autocomplete: "off" });
    const change = (hash: string) => ask("POST", "/change", { kind, target, id, hash, reason: reason.value });
    void propose(kind, target, change, ({ needsReason = false }) => {
      reason.required = needsReason;
      return [labelled("Reason (logged)", reason)];
    });
  });
  made.disabled = forbidden !== "";
  made.title = forbidden;
  return made;
}

export const planOf = (kind: string, target: string): Promise<Plan> => ask("POST", "/plan", { kind, target });

/** Shows what an action would do, and runs it with the hash of what was confirmed. Nothing happens before. */
export async function propose(
  kind: string,
  target: string,
  run: (hash: string) => Promise<unknown>,
  inputsFor: (plan: Plan) => Element[] = () => [],
): Promise<void> {
  const waiting = el("p", {}, "Planning the change.");
  show("Please wait", waiting);
  const plan = await planOf(kind, target).catch((error: Error) => error);
  // The user may have closed it, and gone to another page.
  if (!waiting.isConnected || !dialog().open) return;
  if (plan instanceof Error) return tell("This cannot be done", visible(plan.message));
  const submit = async (hash: string, shown: Consequences) => {
    await run(hash);
    announce((shown as Plan).done);
    return undefined;
  };
  askForm(plan.title, inputsFor(plan), plan.button, submit, plan);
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
  submit: (values: string[], hash: string) => Promise<Element | undefined>,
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
  const values = () => inputs.map(({ value }) => value);
  askForm(
    title,
    [...labels, ...(effect === "" ? [] : [el("p", { class: "hint" }, effect)])],
    action,
    (hash) => submit(values(), hash),
  );
}

const NO_CONSEQUENCES: Consequences = { hash: "" };

/**
 * Shows a form. `submit` sends the hash of the consequences that are shown; if the console finds others, the form shows those and
 * asks again. It stays open with the error while `submit` fails. An element that `submit` returns replaces it.
 */
export function askForm(
  title: string,
  content: readonly Element[],
  action: string,
  submit: (hash: string, shown: Consequences) => Promise<Element | undefined>,
  planned = NO_CONSEQUENCES,
): void {
  const facts = el("dl");
  const trouble = el("p", { class: "trouble", role: "alert" });
  const harms = el("ul", { class: "harms warn" });
  const confirm = el("button", { type: "submit", class: "main" });
  const cancel = button("Cancel", () => dialog().close(), "plain");
  const form = el("form", { method: "dialog" }, facts, ...content, trouble, harms, footer(cancel, confirm));
  let shown = planned;
  let isSending = false;
  const present = (consequences: Consequences, why: string) => {
    shown = consequences;
    const { blockers = [], harms: all = [] } = shown;
    facts.replaceChildren(
      ...(shown.facts ?? []).flatMap(([name, fact]) => [el("dt", {}, name), el("dd", {}, pathText(fact))]),
    );
    harms.replaceChildren(...all.map((harm) => el("li", {}, visible(harm))));
    trouble.textContent = visible([why, blockers.join("; ")].filter(Boolean).join(" "));
    confirm.textContent = visible(shown.button ?? (all.length > 0 ? `${action} anyway` : action));
    confirm.disabled = blockers.length > 0;
  };
  const rejected = (error: Error) => {
    if (!form.isConnected) return;
    if (error instanceof Unconfirmed) {
      const how = shown.hash === "" ? "This is what it would do:" : "What it would do has changed.";
      present(error.present, `${error.message} ${how}`);
      arm();
    } else present(planned === NO_CONSEQUENCES ? planned : shown, error.message);
    dialog().scrollTo({ top: dialog().scrollHeight });
  };
  const accepted = (result: Element | undefined) => {
    // A closed dialog keeps its content, and with it a password.
    form.reset();
    if (result === undefined) return void (form.isConnected && dialog().close());
    if (form.isConnected) tell(title, result);
    else inTurn(() => tell(title, result));
  };
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    if (isSending) return;
    isSending = confirm.disabled = true;
    trouble.textContent = "";
    void submit(shown.hash, shown)
      .then(accepted, rejected)
      .finally(() => (isSending = false));
  });
  // What was confirmed for other input does not hold for this.
  if (planned === NO_CONSEQUENCES)
    form.addEventListener("input", () => void (shown !== planned && !isSending && present(planned, "")));
  present(planned, "");
  show(title, form);
}

export function tell(title: string, text: string | Element): void {
  const close = el("button", { type: "button", class: "main", click: () => dialog().close() }, "Close");
  show(title, el("div", {}, el("div", {}, text), footer(close)));
}

function show(title: string, content: Element): void {
  dialog().replaceChildren(el("h2", { id: "question-title" }, visible(title)), content);
  if (dialog().open) {
    content.querySelector<HTMLElement>("input, button")?.focus({ preventScroll: true });
    return dialog().scrollTo({ top: 0 });
  }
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
