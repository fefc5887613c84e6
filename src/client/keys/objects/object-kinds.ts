/** Which function opens the object of which key. */
import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { checkFunction, checkOptions, checkText, invalid } from "../../connection/arguments.js";
import { DURATIONS } from "../key-options.js";
import type { Route } from "../routing/route-options.js";
import type { ObjectOptions, OpenObject } from "./object-api.js";
import type { ObjectKind } from "./object-stay.js";

const IDLE_MS = 60_000;
/** A key under which nothing is stored goes after ten times `idleMs`, within these bounds. While its object is open, that costs renewals. */
const [EMPTY_MIN_MS, EMPTY_MAX_MS] = [60_000, 3_600_000];

export interface RoutedKind extends ObjectKind {
  readonly route: Route;
}

export function kindOf(
  open: OpenObject,
  options: ObjectOptions,
  routeOf: (options: ObjectOptions) => Route,
): RoutedKind {
  checkFunction("open", open);
  checkOptions(options, [...DURATIONS, "prefix", "idleMs", "graceMs", "onError"]);
  const { idleMs = IDLE_MS } = options;
  if (!(typeof idleMs === "number" && idleMs >= 0))
    throw invalid("idleMs", idleMs, "a number of milliseconds");
  const { graceMs, deadlineMs, ttlMs, timeoutMs, onError } = routeOf(options);
  const emptyMs = Math.ceil(Math.max(EMPTY_MIN_MS, Math.min(10 * idleMs, EMPTY_MAX_MS)));
  const lifetime = { ttlMs, timeoutMs, idleMs: emptyMs };
  return {
    open,
    idleMs,
    graceMs,
    deadlineMs,
    lifetime,
    onError,
    route: { ...lifetime, graceMs, deadlineMs, onError },
  };
}

export class ObjectKinds {
  /** The longest prefix comes first. */
  readonly #byPrefix: [prefix: string, kind: RoutedKind][] = [];
  /** The keys that this server can keep. */
  readonly kept = new Map<string, RoutedKind>();

  get isEmpty(): boolean {
    return this.#byPrefix.length + this.kept.size === 0;
  }

  add(prefix: string, kind: RoutedKind): void {
    checkText("prefix", prefix);
    if (this.#byPrefix.some(([other]) => other === prefix))
      throw new HoldfastError(
        ErrorCode.INVALID_ARGUMENT,
        `this server has objects with the prefix "${prefix}" already`,
        {
          next: "give each call of objects() a prefix of its own",
        },
      );
    this.#byPrefix.push([prefix, kind]);
    this.#byPrefix.sort(([a], [b]) => b.length - a.length);
  }

  of(key: string): RoutedKind | undefined {
    return this.kept.get(key) ?? this.#byPrefix.find(([prefix]) => key.startsWith(prefix))?.[1];
  }
}
