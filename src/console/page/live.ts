import type { Picture } from "../picture.js";
import { el } from "./dom.js";
import { markStale } from "./stale.js";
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

export const LOGIN_ENDED = "Your login has ended. Reload the page, and sign in again.";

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
let isShutOut = false;
/** Those that did not answer since the last word. */
const silent = new Set<string>();
/** Those that have rejected the login since then. They are not asked again: each attempt is a line in their audit logs. */
const rejecting = new Set<string>();
/** The origin of the last word. */
let spoke = "";
let waiting: (() => void)[] = [];

/** Whether every node that responds rejects this page's login. */
export function hasLoginEnded(): boolean {
  return isShutOut;
}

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
  setInterval(() => void (rejecting.has("") || renewPass()), PASS_EVERY_MS);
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
  if (rejecting.has(home)) return;
  askedMs = Date.now();
  const [origin, opened] = [home, new EventSource(urlOf("/live"))];
  source = opened;
  opened.addEventListener("open", () => void renewPass());
  const failed = async () => {
    // A browser gives up after any rejection, and does not tell which it was.
    const isRejection = opened.readyState === EventSource.CLOSED;
    opened.close();
    if (isRejection && (await rejectsLogin(opened.url))) rejecting.add(origin);
    if (source === opened) lose(told);
  };
  opened.addEventListener("error", () => void failed());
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

async function rejectsLogin(url: string): Promise<boolean> {
  const response = await fetch(url, { signal: AbortSignal.timeout(CONNECT_MS) }).catch(() => null);
  return response?.status === 401 || response?.status === 403;
}

function heard(): void {
  isShutOut = false;
  heardMs = Date.now();
  live = true;
  spoke = home;
  silent.clear();
  rejecting.clear();
  markStale(main, "no response", false);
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
  markStale(main, "no response", true);
  const others = (latest?.nodes ?? []).filter(
    ({ console }) => console !== "" && originOf(console) !== location.origin,
  );
  const up = others.filter(({ state }) => state !== "down");
  // The last picture has the node that sent it as up.
  const isLost = (origin: string) => origin === spoke && !rejecting.has(origin);
  const links = up
    .filter(({ console }) => !isLost(originOf(console)))
    .map(({ name, console }) => el("a", { href: `${console}${location.hash}` }, `Continue at ${name}`));
  const origins = pass === "" ? [""] : [...[...up, ...others].map(({ console }) => originOf(console)), ""];
  // The page's own node has the password, so its rejection is final.
  const open = rejecting.has("") ? [] : origins.filter((origin) => !rejecting.has(origin));
  const next = open.find((origin) => !silent.has(origin));
  isShutOut ||= next === undefined && rejecting.size > 0;
  const words = !isShutOut ? "No response. " : rejecting.has("") ? LOGIN_ENDED : "Your login has ended. ";
  say("lost", words, ...(rejecting.has("") ? [] : links));
  home = next ?? "";
  if (next !== undefined) return listen(told);
  // Without a pass, the page has tried no other node.
  if (latest !== null && pass !== "" && !isShutOut) told.picture(unanswered(latest));
  if (open.length === 0) return;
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
