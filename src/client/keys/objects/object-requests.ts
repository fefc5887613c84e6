/** Gives a routed request to its key's object. */
import type { Socket } from "node:net";
import type { Run } from "../key-tenure.js";
import type { Exchange } from "../routing/exchange.js";
import type { Handling } from "../routing/route-options.js";
import type { KeyObject } from "./object-api.js";
import type { Call, ObjectKind } from "./object-stay.js";
import type { ObjectTable } from "./object-table.js";

class RequestCall implements Call {
  readonly isFunction = false;
  hasBegun = false;

  constructor(
    readonly run: Run,
    /** Null once its client has left, so that a response which the program has dropped can be collected. */
    public exchange: Exchange | null,
  ) {}

  isStream(): boolean {
    const { exchange } = this;
    return this.hasBegun && (exchange === null || exchange.head !== null || exchange.response.headersSent);
  }

  end(): void {
    if (this.exchange?.head) (this.exchange.socket as Socket).destroySoon();
  }

  cut(): void {
    this.exchange?.cut();
  }
}

export function handlerOf(table: ObjectTable, kind: ObjectKind): Handling["handle"] {
  return (exchange, run) => {
    if (run === undefined) return exchange.fail(404, "the request names no object");
    const call = new RequestCall(run, exchange);
    return table.serve(kind, call, kind.deadlineMs, (object) => {
      call.hasBegun = true;
      try {
        return deliver(object, exchange);
      } finally {
        if (exchange.isOver) call.exchange = null;
        else exchange.whenOver(() => (call.exchange = null));
      }
    });
  };
}

function deliver(object: KeyObject, exchange: Exchange): unknown {
  const { request, socket, head } = exchange;
  // A client that has left while the object opened would never be heard to close.
  if (exchange.isOver) return exchange.fail(503, "the client has left");
  if (head === null && object.request) return object.request(request, exchange.response);
  if (head !== null && object.upgrade) return object.upgrade(request, socket, head);
  return exchange.fail(404, `the object takes no ${head === null ? "requests" : "upgrades"}`);
}
