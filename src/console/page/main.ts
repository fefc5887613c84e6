import type { Picture } from "../picture.js";
import { auditPage } from "./audit.js";
import { clusterPage } from "./cluster.js";
import { filesPage } from "./files.js";
import { stayLive } from "./live.js";
import { locksPage } from "./locks.js";
import { openPage } from "./open.js";
import { sharesPage } from "./shares.js";
import { markStale } from "./stale.js";
import { usersPage } from "./users.js";

const main = document.getElementById("main") as HTMLElement;
const forbidden = document.getElementById("forbidden") as HTMLElement;
const noQuorum = document.getElementById("no-quorum") as HTMLElement;
const cluster = clusterPage();
const locks = locksPage();
const open = openPage();
const shares = sharesPage();
const files = filesPage();
const users = usersPage();
const audit = auditPage();
const pages = new Map(Object.entries({ locks, open, shares, files, users, audit }));
let picture: Picture | null = null;

function turn(): void {
  const [page = "", path = ""] = location.hash.slice(1).split("/");
  const root = (pages.get(page) ?? cluster).root;
  for (const link of document.querySelectorAll("nav a")) {
    const here = link.getAttribute("href") === `#${page || "cluster"}`;
    if (here) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  if (main.firstElementChild !== root) main.replaceChildren(root);
  if (page === "files") files.open(decodeURIComponent(path));
  if (page === "locks") locks.begin();
  if (page === "open") open.begin();
  if (page === "shares") shares.begin();
  if (page === "users") users.refresh();
  if (page === "audit") audit.refresh();
  draw();
}

function draw(): void {
  if (picture === null) return;
  document.title = `${picture.cluster} · Holdfast`;
  (document.getElementById("cluster-name") as HTMLElement).textContent = picture.cluster;
  // Files have permissions of their own.
  forbidden.hidden = picture.forbidden === "" || main.firstElementChild === files.root;
  if (forbidden.textContent !== picture.forbidden) forbidden.textContent = picture.forbidden;
  // The page Cluster has these sentences as its heading.
  noQuorum.hidden = picture.quorum || main.firstElementChild === cluster.root;
  const trouble = noQuorum.hidden
    ? ""
    : `${picture.headline} ${picture.lead} What this page shows may be out of date.`;
  if (noQuorum.textContent !== trouble) noQuorum.textContent = trouble;
  for (const rows of main.querySelectorAll("tbody")) markStale(rows, "no quorum", !noQuorum.hidden);
  for (const link of document.querySelectorAll<HTMLElement>(".of-files")) link.hidden = !picture.hasFiles;
  if (main.firstElementChild === cluster.root) cluster.show(picture);
  if (main.firstElementChild === locks.root) locks.show(picture);
  if (main.firstElementChild === open.root) open.show(picture);
  if (main.firstElementChild === shares.root) shares.show(picture);
  if (main.firstElementChild === users.root) users.show(picture);
}

stayLive({
  picture(latest) {
    picture = latest;
    draw();
  },
  pause: (node, ms) => files.paused(node, ms),
});
window.addEventListener("hashchange", () => {
  // A link in a dialog may have led here.
  document.querySelector("dialog")?.close();
  turn();
});
turn();
