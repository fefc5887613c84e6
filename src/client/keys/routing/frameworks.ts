/** Express and Fastify go on by a callback. The key is on the request by then, and stays until the response has ended. */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";
import type { Handling, KeyName } from "./route-options.js";

type Next = (error?: unknown) => void;
type Route = (request: IncomingMessage, response: ServerResponse, handling: Handling) => void;

export type KeyMiddleware<Request> = (request: Request, response: ServerResponse, next: Next) => void;

/** For `register` of Fastify. */
export type KeyPlugin = (app: object, options: unknown, done: () => void) => void;

/** What `keyOf` can count on under Fastify. Give its parameter the type `FastifyRequest` for the rest. */
export interface PluginRequest {
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly params: unknown;
}

interface Fastify {
  hasRequestDecorator(name: string): boolean;
  decorateRequest(name: string, value: undefined): void;
  addHook(
    name: "onRequest",
    hook: (request: { raw: IncomingMessage }, reply: { raw: ServerResponse }, next: Next) => void,
  ): void;
}

/** What `keyOf` throws goes to the framework's own handling of errors. */
function handlingOf<Request>(request: Request, keyOf: (request: Request) => KeyName, next: Next): Handling {
  return {
    keyOf: () => keyOf(request),
    handle: (_exchange, key) => {
      (request as { key?: unknown }).key = key;
      next();
    },
    // Express takes some values, such as undefined, as leave to go on.
    onThrown: (error) => next(typeof error === "object" && error !== null ? error : new Error(String(error))),
  };
}

export function middlewareOf<Request extends IncomingMessage>(
  route: Route,
  keyOf: (request: Request) => KeyName,
): KeyMiddleware<Request> {
  return (request, response, next) => route(request, response, handlingOf(request, keyOf, next));
}

export function pluginOf<Request>(route: Route, keyOf: (request: Request) => KeyName): KeyPlugin {
  const plugin: KeyPlugin = (instance, _options, done) => {
    const app = instance as Fastify;
    if (!app.hasRequestDecorator("key")) app.decorateRequest("key", undefined);
    app.addHook("onRequest", (request, reply, next) =>
      route(request.raw, reply.raw, handlingOf(request as Request, keyOf, next)),
    );
    done();
  };
  // Without this mark, the hook would apply to no route outside the plugin.
  return Object.assign(plugin, {
    [Symbol.for("skip-override")]: true,
    [Symbol.for("fastify.display-name")]: "holdfast",
  });
}
