import { closing } from "../../runtime/closing.js";
import { msOfSeconds } from "./conditions.js";
import { keepProperties, propertiesOf } from "./dead-properties.js";
import { DavError } from "./errors.js";
import type { Exchange } from "./exchange.js";
import { statusLine } from "./multistatus.js";
import { checkCount, element, liveProperty, type PropertyName, WINDOWS } from "./properties.js";
import type { DeadProperty } from "./property-store.js";
import { childNamed, DAV, type Element, elementsOf, escaped, textIn, writeXml, XML } from "./xml.js";
import { access } from "../../wire/access.js";

/** One step of the request, in its order. */
interface Step {
  readonly set: boolean;
  readonly property: Element;
}

/** Names of a time by which clients set that of the file. */
const MODIFIED = new Set([
  `${DAV} lastmodified`,
  `${DAV} getlastmodified`,
  `${WINDOWS} Win32LastModifiedTime`,
]);
/** What Explorer sets after each copy, and no share keeps: rejected, it would call the copy a failure. */
const TAKEN_FOR_GRANTED = new Set(["Win32CreationTime", "Win32LastAccessTime", "Win32FileAttributes"]);

/** PROPPATCH: sets and removes properties, all of them or none. */
export async function proppatch(exchange: Exchange): Promise<void> {
  const { files, server } = exchange;
  const steps = stepsOf(exchange.xml(await exchange.body()));
  const { place, info } = await files.find(exchange.place);
  if (place.share === "") throw new DavError(403, "the list of shares has no properties to set");
  if (info === null) throw new DavError(404, "not found");
  const setsTime = steps.some(
    ({ set, property }) => set && MODIFIED.has(`${property.space} ${property.name}`),
  );
  await exchange.admit(
    info,
    [{ ...place, access: access.writeEa | (setsTime ? access.writeAttributes : 0) }],
    [{ place: await exchange.targetOf({ place, info }) }],
  );
  const directory = info.directory ?? false;
  const before = await server.properties.read(place, directory);
  const present = propertiesOf(exchange, before, place, info);
  let dead = [...present];
  let modifiedMs: number | null = null;
  const rejected = new Set<Step>();
  for (const step of steps) {
    const { property, set } = step;
    const key = `${property.space} ${property.name}`;
    const without = dead.filter((each) => each.space !== property.space || each.name !== property.name);
    if (set && MODIFIED.has(key)) {
      modifiedMs = timeOf(textIn(property));
      if (Number.isNaN(modifiedMs)) rejected.add(step);
    } else if (property.space === WINDOWS && TAKEN_FOR_GRANTED.has(property.name)) continue;
    else if (isProtected(property)) rejected.add(step);
    else dead = set ? [...without, deadProperty(property)] : without;
  }
  if (rejected.size === 0) {
    const changed = !same(dead, present);
    if (changed) await keepProperties(exchange, place, directory, { ...before, properties: dead });
    try {
      if (modifiedMs !== null)
        await closing(await files.open(place, "attributes"), (file) => file.setModified(modifiedMs));
    } catch (error) {
      if (changed) await server.properties.write(place, directory, before);
      throw error;
    }
  } else exchange.outcome = { result: "failed" };
  exchange.respondWithXml(207, respondWithXml(exchange.urls.href(place, directory), steps, rejected));
}

function stepsOf(root: Element): Step[] {
  if (root.space !== DAV || root.name !== "propertyupdate")
    throw new DavError(400, "the body is not a propertyupdate");
  const steps = elementsOf(root).flatMap((each) => {
    const prop =
      each.space === DAV && /^(set|remove)$/.test(each.name) ? childNamed(each, "prop") : undefined;
    return prop === undefined
      ? []
      : elementsOf(prop).map((property) => ({ set: each.name === "set", property }));
  });
  if (steps.length === 0) throw new DavError(400, "the propertyupdate names no property");
  checkCount(steps);
  return steps;
}

/** Seconds since 1970, as some clients write it, or a date. */
function timeOf(text: string): number {
  return Number.isNaN(Number(text)) ? Date.parse(text) : msOfSeconds(text);
}

function isProtected(name: PropertyName): boolean {
  return liveProperty(name) !== undefined && name.name !== "displayname";
}

function deadProperty(property: Element): DeadProperty {
  const { space, name, language, attributes } = property;
  const said = attributes.some((each) => each.name === "lang");
  const inherited = language === "" || said ? [] : [{ space: XML, name: "lang", value: language }];
  return { space, name, xml: writeXml({ ...property, attributes: [...attributes, ...inherited] }) };
}

function same(a: readonly DeadProperty[], b: readonly DeadProperty[]): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

function respondWithXml(href: string, steps: readonly Step[], rejected: ReadonlySet<Step>): string {
  const stat = (some: readonly Step[], status: number, reason = "") =>
    some.length === 0
      ? ""
      : `<D:propstat><D:prop>${some.map(({ property }) => element(property)).join("")}</D:prop>${statusLine(status)}${reason}</D:propstat>`;
  const others = steps.filter((step) => !rejected.has(step));
  const why = "<D:error><D:cannot-modify-protected-property/></D:error>";
  const stats = stat([...rejected], 403, why) + stat(others, rejected.size > 0 ? 424 : 200);
  return `<D:multistatus xmlns:D="DAV:"><D:response><D:href>${escaped(href)}</D:href>${stats}</D:response></D:multistatus>`;
}
