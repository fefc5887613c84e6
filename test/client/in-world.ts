/** The library against a whole cluster in virtual time. */
import type { HoldfastError } from "../../src/client/index.js";
import { TortureWorld } from "../torture/world.js";

export function inWorld(program: (world: TortureWorld) => Promise<void>): Promise<void> {
  const world = new TortureWorld(1);
  return world.drive(world.start().then(() => program(world)));
}

export function told(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => "success",
    (error: HoldfastError) => error.codeName,
  );
}
