import { type RequestHead, valuesOf } from "./key-source.js";
import { PathPattern, readingsOf } from "./path-pattern.js";

const OVERRIDES = ["x-http-method-override", "x-http-method", "x-method-override"];

/** The request of `--release`, by which the app lets a key go. */
export class ReleaseCall {
  private constructor(
    readonly method: string,
    readonly path: PathPattern,
  ) {}

  /** Null: the text is not `METHOD /path`. */
  static of(text: string): ReleaseCall | null {
    const [, method, path = ""] = /^(POST|PUT|PATCH|DELETE) +(\S+)$/.exec(text) ?? [];
    return method && PathPattern.isValid(path) ? new ReleaseCall(method, new PathPattern(path)) : null;
  }

  /**
   * Whether the app could take a client's request for this call. Many apps ignore the method, or let a POST name another. So only
   * the path of a key's own resource, as in `DELETE /rooms/{id}`, stays open to other methods.
   */
  isMadeBy(request: RequestHead & { readonly method?: string | undefined }, isResource: boolean): boolean {
    const { url = "", method = "" } = request;
    if (readingsOf(url)?.some((path) => this.path.matches(path)) === false) return false;
    if (!isResource || method.toUpperCase() === this.method) return true;
    return /[?&]_method=/i.test(url) || OVERRIDES.some((name) => valuesOf(request, name).length > 0);
  }
}
