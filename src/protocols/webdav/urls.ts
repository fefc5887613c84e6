import { limits } from "../../wire/limits.js";
import { DavError } from "./errors.js";
import type { Origin } from "./origin.js";
import { namesOf, type Place, sameName } from "./places.js";

/** Names that Holdfast keeps for itself, hidden from clients. */
const RESERVED = ".holdfast";

/** Translates between the URLs of one request, as its client writes them, and places. */
export class Urls {
  /** What the request line names. */
  readonly place: Place;
  /** Its share and path components in the client's spelling. */
  private readonly asked: readonly string[];

  /** `shareOf` gives the configured name for a share name in any case or Unicode form. Throws 400 or 404. */
  constructor(
    target: string,
    readonly origin: Origin,
    private readonly shareOf: (name: string) => string,
  ) {
    const path = this.pathOf(target);
    if (path === null) throw new DavError(400, "the URL belongs to another server");
    const asked = origin.stripped ? namesOf(path) : this.belowPrefix(path);
    if (asked === null)
      throw new DavError(
        404,
        `the shares are below ${this.root}: a proxy must forward the path unchanged, or send X-Forwarded-Prefix`,
      );
    this.asked = asked;
    this.place = this.placeAt(asked);
  }

  /** The URL path of the list of shares. */
  get root(): string {
    return `/${this.origin.prefix.map((name) => `${encodeURIComponent(name)}/`).join("")}`;
  }

  /** A URL in a header, whole or its path alone. Null: of another server, or outside the prefix. */
  placeOf(url: string): Place | null {
    const path = this.pathOf(url);
    const names = path === null ? null : this.belowPrefix(path);
    return names === null ? null : this.placeAt(names);
  }

  /**
   * A place in a response; a directory has a final slash. What it has in common with the request is spelled as in the request:
   * clients drop entries that do not begin with the URL they asked for, and take the directory for empty.
   */
  href({ share, path }: Place, directory: boolean): string {
    const names = [share, ...path.split("/")].filter((name) => name !== "");
    for (const [i, asked] of this.asked.entries()) {
      const name = names[i];
      if (name === undefined || !(i === 0 ? name === this.place.share : sameName(name, asked))) break;
      names[i] = asked;
    }
    const parts = [...this.origin.prefix, ...names].map(encodeURIComponent);
    return `/${parts.join("/")}${directory && parts.length > 0 ? "/" : ""}`;
  }

  /** A proxy that terminates TLS changes the scheme, so only the host counts. */
  private pathOf(url: string): string | null {
    if (url.startsWith("/")) return url;
    const match = /^https?:\/\/([^/?#]+)(.*)$/i.exec(url);
    if (match === null) throw new DavError(400, `${url} is not an http or https URL`);
    const [, authority = "", path = ""] = match;
    return bare(authority) === bare(this.origin.host ?? authority) ? path || "/" : null;
  }

  private belowPrefix(path: string): string[] | null {
    const { prefix } = this.origin;
    const names = namesOf(path);
    return prefix.every((name, i) => name === names[i]) ? names.slice(prefix.length) : null;
  }

  private placeAt(names: readonly string[]): Place {
    if (names.some((name) => name.startsWith(RESERVED))) throw new DavError(404, "not found");
    const [share = "", ...parts] = names;
    if (parts.length > limits.pathDepthMax)
      throw new DavError(414, `a path has at most ${limits.pathDepthMax} components`);
    return { share: this.shareOf(share), path: parts.join("/") };
  }
}

function bare(authority: string): string {
  return authority
    .toLowerCase()
    .replace(/^[^@]*@/, "")
    .replace(/:(80|443)$/, "");
}
