import type { Picture } from "../picture.js";
import { el } from "./dom.js";
import { howLong } from "./words.js";

/** With less than this between two words of the node all is well. */
const SILENCE_MS = 12_000;
const CONNECT_MS = 3_000;
/** From one round of all nodes to the next. */
const REST_MS = 1_000;
/** Well within the life of a pass. */
const PASS_EVERY_MS = 60_000;
/** By then the page knows whether a request failed alone, or its node is gone. */
const CERTAIN_MS = 1_000;

/** What a node says on its own. */
export interface Told {
  picture(picture: Picture): void;
  /** Files went on at another node. */
  pause(node: string, ms: number): void;
}

const status = document.getElementById("live") as HTMLElement;
const main = document.getElementById("main") as HTMLElement;

/** The origin that answers this page. Empty: the one that served it. */
let home = "";
/** Opens the other nodes to this page, once the one that served it is gone. Empty: it cannot go there. */
let pass = "";
let latest: Picture | null = null;
let source: EventSource | null = null;
let askedMs = 0;
let heardMs = 0;
let live = false;
let losses = 0;
/** What the status line says while a node responds. */
let said = "";
let isReturning = false;
/** Those that did not answer since the last word. */
const silent = new Set<string>();
/** Those that have answered since then, but with a rejection. They are up, and a new login opens them. */
const rejecting = new Set<string>();
/** The origin of the last word. */
let spoke = "";
let waiting: (() => void)[] = [];

/** Where something is asked for now. */
export function urlOf(path: string): string {
  return home === "" ? path : `${home}${path}${path.includes("?") ? "&" : "?"}pass=${pass}`;
}

/**
 * The address of a download; throws why it cannot begin. An address at another node stays in the browser's history, so its pass
 * is for this file alone.
 */
export async function downloadUrl(query: string): Promise<string> {
  const node = home;
  const response = await fetch(urlOf(`/download-pass?${query}`)).catch(() => null);
  const { pass, error } = ((await response?.json().catch(() => null)) ?? {}) as {
    pass?: string;
    error?: string;
  };
  if (pass === undefined) throw new Error(error ?? "No node responds. Try again in a moment.");
  return node === "" ? `/file?${query}` : `${node}/file?${query}&pass=${pass}`;
}

/** Resolves when a node speaks next. */
export function nextWord(): Promise<void> {
  return new Promise((resolve) => void waiting.push(resolve));
}

/** For a request that is sent now: the function tells, if it has no response, whether its node was lost, and waits for another. */
export function watchNode(): () => Promise<boolean> {
  const before = losses;
  return async () => {
    await new Promise((resolve) => setTimeout(resolve, CERTAIN_MS));
    if (losses === before) return false;
    if (!live) await nextWord();
    return true;
  };
}

/** Keeps the page up to date, by whichever node answers. */
export function stayLive(told: Told): void {
  listen(told);
  setInterval(() => {
    if (document.hidden || source === null) return;
    const silentMs = Date.now() - Math.max(heardMs, askedMs);
    const open = source.readyState === EventSource.OPEN;
    if (silentMs > (open ? SILENCE_MS : CONNECT_MS)) lose(told);
    else if (open && silentMs > SILENCE_MS / 2) say("lost", `No update for ${howLong(silentMs)}`);
  }, 1_000);
  setInterval(() => void renewPass(), PASS_EVERY_MS);
  // A browser gives a host few connections, and what is hidden needs none.
  document.addEventListener("visibilitychange", () => {
    if (document.hidden) hangUp();
    else listen(told);
  });
}

function hangUp(): void {
  source?.close();
  source = null;
}

function listen(told: Told): void {
  hangUp();
  askedMs = Date.now();
  const opened = new EventSource(urlOf("/live"));
  source = opened;
  opened.addEventListener("open", () => void renewPass());
  opened.addEventListener("error", () => {
    // A browser gives up after a rejection, and would try again after a network error.
    if (opened.readyState === EventSource.CLOSED) rejecting.add(home);
    else rejecting.delete(home);
    lose(told);
  });
  opened.addEventListener("here", heard);
  opened.addEventListener("picture", (event) => {
    latest = JSON.parse((event as MessageEvent<string>).data) as Picture;
    heard();
    told.picture(latest);
    void returnIfBack(told);
  });
  opened.addEventListener("pause", (event) => {
    const { node, pauseMs } = JSON.parse((event as MessageEvent<string>).data) as {
      node: string;
      pauseMs: number;
    };
    told.pause(node, pauseMs);
  });
}

function heard(): void {
  heardMs = Date.now();
  live = true;
  spoke = home;
  silent.clear();
  rejecting.clear();
  main.classList.remove("old");
  const at = home === "" ? undefined : latest?.nodes.find((node) => originOf(node.console) === home);
  const state = latest?.quorum === false ? "No quorum" : "Live";
  const words = at === undefined ? state : `${state === "Live" ? state : `${state}, seen`} from ${at.name}`;
  const signIn = at && `${at.console}${location.hash}`;
  // A link that is drawn again each second cannot be clicked.
  if (said !== `${words} ${signIn}`)
    say(
      state === "Live" ? "" : "lost",
      el("span", {}, words),
      ...(signIn ? [el("a", { href: signIn }, "Sign in")] : []),
    );
  said = `${words} ${signIn}`;
  const all = waiting;
  waiting = [];
  for (const resolve of all) resolve();
}

/** Only the page's own node gets the password, so the page goes back there as soon as it can. */
async function returnIfBack(told: Told): Promise<void> {
  const own = latest?.nodes.find(({ console }) => originOf(console) === location.origin);
  if (home === "" || isReturning || own?.state === "down") return;
  isReturning = true;
  const isBack = await renewPass();
  isReturning = false;
  if (!isBack || source === null) return;
  home = "";
  listen(told);
}

/** Goes on at another node: at one that was up before one that was not. */
function lose(told: Told): void {
  hangUp();
  live = false;
  losses += 1;
  silent.add(home);
  main.classList.add("old");
  const others = (latest?.nodes ?? []).filter(
    ({ console }) => console !== "" && originOf(console) !== location.origin,
  );
  const up = others.filter(({ state }) => state !== "down");
  // The last picture has the node that sent it as up.
  const isLost = (origin: string) => origin === spoke && !rejecting.has(origin);
  const links = up
    .filter(({ console }) => !isLost(originOf(console)))
    .map(({ name, console }) => el("a", { href: `${console}${location.hash}` }, `Continue at ${name}`));
  say("lost", "No response. ", ...links);
  const origins = [...up, ...others].map(({ console }) => originOf(console));
  const next = (pass === "" ? [""] : [...origins, ""]).find((origin) => !silent.has(origin));
  home = next ?? "";
  if (next !== undefined) return listen(told);
  // Without a pass, the page has tried no other node.
  if (latest !== null && pass !== "") told.picture(rejecting.size > 0 ? latest : unanswered(latest));
  setTimeout(() => {
    silent.clear();
    if (source === null && !document.hidden) listen(told);
  }, REST_MS);
}

function unanswered(last: Picture): Picture {
  return { ...last, headline: "No node responds.", lead: "This is the last known state.", quorum: false };
}

function say(look: string, ...words: (string | Node)[]): void {
  said = "";
  status.className = look;
  status.replaceChildren(...words);
}

function originOf(address: string): string {
  return address === "" ? "" : new URL(address).origin;
}

/** Only the page's own node gives one: there the browser shows the password. */
async function renewPass(): Promise<boolean> {
  const response = await fetch("/pass", { signal: AbortSignal.timeout(SILENCE_MS) }).catch(() => null);
  if (response?.ok) pass = ((await response.json()) as { pass: string }).pass;
  return response?.ok === true;
}
