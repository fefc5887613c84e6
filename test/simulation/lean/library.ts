/** The public methods of the library that the clients of the lean world have to call. */
import { Handle, Session } from "../../../src/client/index.js";
import type { Tally } from "../../../src/testing/sim/tally.js";

/** These change neither a file nor the state. */
const READS = [
  ...["constructor", "on", "stat", "list", "read", "readFile", "readFiles", "resolve", "observe"],
  ...["securityDescriptor", "lookUpAccounts"],
];

type Methods = Record<string, (...parameters: unknown[]) => unknown>;

/** A method that the library gains is among them, until a list above names it. */
function changingMethods({ prototype }: typeof Session | typeof Handle): string[] {
  return Object.entries(Object.getOwnPropertyDescriptors(prototype))
    .filter(([method, { value }]) => value && !READS.includes(method))
    .map(([method]) => method);
}

const situationOf = (name: string, method: string) => `method succeeded: ${name}.${method}`;

export const LIBRARY_SITUATIONS = [Session, Handle].flatMap((type) =>
  changingMethods(type).map((method) => situationOf(type.name, method)),
);

/** Counts the methods that succeed on a session, and on the handles that it opens. */
export function counted<T extends Session | Handle>(object: T, tally: Tally): T {
  const type = object instanceof Session ? Session : Handle;
  const methods = object as unknown as Methods;
  for (const method of changingMethods(type)) {
    const original = methods[method]?.bind(object);
    methods[method] = async (...parameters) => {
      const result = await original?.(...parameters);
      tally.situation(situationOf(type.name, method));
      return result instanceof Handle ? counted(result, tally) : result;
    };
  }
  return object;
}
