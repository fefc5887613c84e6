import { isUtf8 } from "node:buffer";
import { SaxesParser, type SaxesTagNS } from "saxes";
import { limits } from "../../wire/limits.js";
import { DavError } from "./errors.js";

export const DAV = "DAV:";
export const XML = "http://www.w3.org/XML/1998/namespace";

/** An element's namespace and language are written out wherever it goes, though the body names them once. Characters, for all. */
export const XML_EXPANDED_MAX = 512 * 1024;

/** An element with what is in it. Comments and instructions are left out. */
export interface Element {
  readonly space: string;
  readonly name: string;
  readonly attributes: readonly Attribute[];
  readonly children: (Element | string)[];
  /** The language in force, also where an element around it says so. */
  readonly language: string;
}

interface Attribute {
  readonly space: string;
  readonly name: string;
  readonly value: string;
}

/** Reads a request's body; `charset` is that of its Content-Type. Throws 400 for what is not well formed, 403 for entities of its own, 413 for too much of it. */
export function parseXml(body: Buffer, charset?: string): Element {
  const parser = new SaxesParser({ xmlns: true });
  const open: Element[] = [];
  let root: Element | undefined;
  let count = 0;
  let attributes = 0;
  let expanded = 0;
  parser.on("error", (error) => {
    throw new DavError(400, `the body is not XML: ${error.message}`);
  });
  parser.on("doctype", () => {
    throw new DavError(403, "a document type declaration is not allowed", {
      element: "no-external-entities",
    });
  });
  parser.on("attribute", () => {
    if (++attributes > limits.xmlElementsMax)
      throw new DavError(400, `the body has more than ${limits.xmlElementsMax} attributes`);
  });
  parser.on("opentag", (tag) => {
    count += 1;
    if (count > limits.xmlElementsMax || open.length >= limits.xmlDepthMax)
      throw new DavError(400, `the body has more than ${limits.xmlElementsMax} elements, or too deep ones`);
    const element = elementOf(tag, open.at(-1)?.language ?? "");
    expanded += element.language.length;
    for (const { space } of [element, ...element.attributes]) expanded += space.length;
    if (expanded > XML_EXPANDED_MAX)
      throw new DavError(413, `the namespaces of all elements have more than ${XML_EXPANDED_MAX} characters`);
    open.at(-1)?.children.push(element);
    root ??= element;
    open.push(element);
  });
  parser.on("closetag", () => void open.pop());
  const text = (value: string) => void open.at(-1)?.children.push(value);
  parser.on("text", text);
  parser.on("cdata", text);
  parser.write(textOf(body, charset)).close();
  if (root === undefined) throw new DavError(400, "the body has no element");
  return root;
}

function textOf(body: Buffer, charset: string | undefined): string {
  const encoding = encodingOf(body, charset);
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(body);
  } catch {
    throw new DavError(400, `the body cannot be read as ${encoding.toUpperCase()}`);
  }
}

/** XML 1.0, appendix F. Libraries put their default on what is really UTF-8, so valid UTF-8 is taken as that. */
function encodingOf(body: Buffer, charset: string | undefined): string {
  const [first, second] = body;
  if (first === 0 || (first === 0xfe && second === 0xff)) return "utf-16be";
  if (second === 0 || (first === 0xff && second === 0xfe)) return "utf-16le";
  if (isUtf8(body)) return "utf-8";
  const declared = /^<\?xml[^>]*\sencoding\s*=\s*["']([\w.:-]+)/.exec(body.toString("latin1", 0, 200))?.[1];
  return declared ?? charset ?? "utf-8";
}

function elementOf(tag: SaxesTagNS, around: string): Element {
  const attributes = Object.values(tag.attributes)
    .filter(({ prefix, name }) => prefix !== "xmlns" && name !== "xmlns")
    .map(({ uri, local, value }) => ({ space: uri, name: local, value }));
  const language = attributes.find((each) => each.space === XML && each.name === "lang")?.value ?? around;
  return { space: tag.uri, name: tag.local, attributes, children: [], language };
}

export function elementsOf(element: Element): Element[] {
  return element.children.filter((each): each is Element => typeof each !== "string");
}

/** The first element of this name of WebDAV's in another. */
export function childNamed(element: Element, name: string): Element | undefined {
  return elementsOf(element).find((each) => each.space === DAV && each.name === name);
}

export function textIn(element: Element): string {
  return element.children.map((each) => (typeof each === "string" ? each : textIn(each))).join("");
}

const ESCAPES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
  "\r": "&#13;",
};

/** Text for an element or an attribute. What XML cannot say at all becomes a question mark. */
export function escaped(text: string): string {
  // As most names are.
  if (PLAIN.test(text)) return text;
  return text.replace(/[&<>"\r]/g, (each) => ESCAPES[each] ?? "").replace(NOT_XML, "?");
}

/** False for text with a character that `escaped` has to replace. */
export function fitsXml(text: string): boolean {
  return text.search(NOT_XML) < 0;
}

const PLAIN = /^[ !#-%'-;=?-~]*$/;

const NOT_XML = /(?![\t\n\r])[\p{Cc}\p{Cs}\ufffe\uffff]/gu;

/** An element as text that means the same wherever it is put. */
export function writeXml(element: Element, around: string | null = null): string {
  const space = element.space === around ? "" : ` xmlns="${escaped(element.space)}"`;
  let prefixes = 0;
  const attributes = element.attributes.map((each) => {
    const value = `="${escaped(each.value).replaceAll("\n", "&#10;").replaceAll("\t", "&#9;")}"`;
    if (each.space === "") return ` ${each.name}${value}`;
    if (each.space === XML) return ` xml:${each.name}${value}`;
    const prefix = `a${(prefixes += 1)}`;
    return ` xmlns:${prefix}="${escaped(each.space)}" ${prefix}:${each.name}${value}`;
  });
  const inner = element.children.map((each) =>
    typeof each === "string" ? escaped(each) : writeXml(each, element.space),
  );
  const tag = `${element.name}${space}${attributes.join("")}`;
  return inner.length === 0 ? `<${tag}/>` : `<${tag}>${inner.join("")}</${element.name}>`;
}
