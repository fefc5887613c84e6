import { VISIBLE } from "../../acl/rights.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { readableProperties } from "./dead-properties.js";
import { DavError } from "./errors.js";
import { type Exchange, XML_HEAD, XML_TYPE } from "./exchange.js";
import type { Info } from "./files.js";
import { knownLocks } from "./holders.js";
import { type Lock, locksAt, locksCovering } from "./locks.js";
import { statusLine } from "./multistatus.js";
import { childOf, type Place } from "./places.js";
import {
  checkCount,
  element,
  type Item,
  needsSpace,
  type PropertyName,
  propertyXml,
  USUAL_NAMES,
} from "./properties.js";
import { stream } from "./streaming.js";
import { childNamed, DAV, elementsOf, escaped } from "./xml.js";

/** A listing goes out in parts of so many characters or so much work; others have their turn in between. */
const PART_LENGTH = 256 * 1024;
const PART_MS = 5;

/** What is asked of each thing: these names; `all`: also what clients have set; `namesOnly`: no values. */
interface Question {
  readonly names: readonly PropertyName[];
  readonly all: boolean;
  readonly namesOnly: boolean;
}

/** PROPFIND: the properties of a thing, or also of what is in a directory. */
export async function propfind(exchange: Exchange): Promise<void> {
  const question = questionOf(exchange, await exchange.body());
  const root = exchange.place.share === "";
  const { place, info } = root
    ? { place: exchange.place, info: { directory: true } }
    : await exchange.files.find(exchange.place);
  if (info === null) throw new DavError(404, "not found");
  const depth = exchange.depth(info, [0, 1, Infinity]);
  if (depth === Infinity)
    throw new DavError(403, "directories are listed one level at a time", {
      element: "propfind-finite-depth",
    });
  const hides =
    depth === 0 && place.path !== "" && exchange.server.node.aclMode(place.share) === "access-based";
  if (hides && !(await exchange.files.aclGrants(place, VISIBLE))) throw new DavError(404, "not found");
  if (depth === 1 && !root) await exchange.check({ ...place, access: access.readData });
  await exchange.checkIf(root ? null : info);
  const real = await exchange.targetOf({ place, info });
  const locks = await knownLocks(exchange, locksCovering(exchange.server.view, real));
  const parts = async function* () {
    let unsent = `${XML_HEAD}<D:multistatus xmlns:D="DAV:">${await response(exchange, question, place, info, locks)}`;
    if (depth === 1)
      for await (const page of members(exchange, question, place, real)) {
        yield unsent + page;
        unsent = "";
      }
    yield `${unsent}</D:multistatus>`;
  };
  await stream(exchange.response, 207, { "content-type": XML_TYPE }, parts());
}

function questionOf(exchange: Exchange, body: Buffer): Question {
  const everything = { names: USUAL_NAMES, all: true, namesOnly: false };
  if (body.length === 0) return everything;
  const root = exchange.xml(body);
  if (root.space !== DAV || root.name !== "propfind") throw new DavError(400, "the body is not a propfind");
  const asked = (name: string): PropertyName[] => {
    const found = childNamed(root, name);
    const named = found === undefined ? [] : elementsOf(found);
    checkCount(named);
    return named.map(({ space, name: each }) => ({ space, name: each }));
  };
  if (childNamed(root, "propname")) return { ...everything, namesOnly: true };
  if (childNamed(root, "allprop"))
    return { ...everything, names: unique([...USUAL_NAMES, ...asked("include")]) };
  if (childNamed(root, "prop")) return { names: unique(asked("prop")), all: false, namesOnly: false };
  throw new DavError(400, "a propfind asks for prop, allprop or propname");
}

function unique(names: readonly PropertyName[]): PropertyName[] {
  return [...new Map(names.map((each) => [`${each.space} ${each.name}`, each])).values()];
}

/** `real`: the directory past symbolic links. */
async function* members(
  exchange: Exchange,
  question: Question,
  place: Place,
  real: Place,
): AsyncGenerator<string> {
  const { files, server } = exchange;
  if (place.share === "") {
    const shares = server
      .sharesOf(exchange.user, exchange.urls.origin.ingress)
      .map((share) => shareResponse(exchange, question, { share, path: "" }));
    return yield (await Promise.all(shares)).join("");
  }
  // Most directories have nothing kept beside their files: then it is not looked for file by file.
  const kept = await server.properties.namesIn(place);
  const { clock, scheduler } = server.runtime;
  for await (const page of files.list(place)) {
    const inherited = await knownLocks(
      exchange,
      locksCovering(server.view, real).filter((lock) => lock.deep),
    );
    let part = "";
    let sinceMs = clock.monotonicMs();
    for (const info of page) {
      const name = info.name ?? "";
      const child = childOf(place, name);
      const locks = [
        ...(await knownLocks(exchange, locksAt(server.view, childOf(real, name)))),
        ...inherited,
      ];
      part += await response(exchange, question, child, info, locks, kept.has(name));
      if (part.length < PART_LENGTH && clock.monotonicMs() - sinceMs < PART_MS) continue;
      yield part;
      await new Promise<void>((resolve) => scheduler.soon(resolve));
      [part, sinceMs] = ["", clock.monotonicMs()];
    }
    yield part;
  }
}

/** A share whose directory the node may not read is still listed, like any such directory. */
async function shareResponse(exchange: Exchange, question: Question, place: Place): Promise<string> {
  try {
    const info = await exchange.files.stat(place);
    if (info === null) return "";
    return await response(
      exchange,
      question,
      place,
      info,
      await knownLocks(exchange, locksAt(exchange.server.view, place)),
    );
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== ErrorCode.ACCESS_DENIED) throw error;
    return response(exchange, question, place, { directory: true }, [], false);
  }
}

async function response(
  exchange: Exchange,
  question: Question,
  place: Place,
  info: Info,
  locks: readonly Lock[],
  mayHaveDead = place.share !== "",
): Promise<string> {
  const { files } = exchange;
  const directory = info.directory ?? false;
  const item: Item = {
    place,
    info,
    dead: mayHaveDead ? await readableProperties(exchange, place, info) : [],
    locks,
    space:
      directory && place.share !== "" && question.names.some(needsSpace)
        ? await files.space(place.share, place.path)
        : null,
  };
  const names =
    question.all && item.dead.length > 0
      ? unique([...question.names, ...item.dead.map(({ space, name }) => ({ space, name }))])
      : question.names;
  let found = "";
  let missing = "";
  for (const name of names) {
    const xml = propertyXml(name, item, exchange);
    if (xml !== null) found += question.namesOnly ? element(name) : xml;
    else if (!question.all || !USUAL_NAMES.includes(name)) missing += element(name);
  }
  const propstat = (inner: string, status: number) =>
    `<D:propstat><D:prop>${inner}</D:prop>${statusLine(status)}</D:propstat>`;
  const ok = found !== "" || missing === "" ? propstat(found, 200) : "";
  const href = `<D:href>${escaped(exchange.urls.href(place, directory))}</D:href>`;
  return `<D:response>${href}${ok}${missing === "" ? "" : propstat(missing, 404)}</D:response>`;
}
