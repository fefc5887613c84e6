import { readFileSync } from "node:fs";

/** Version of this program, from its package. */
export const version: string = (
  JSON.parse(readFileSync(new URL("../../../package.json", import.meta.url), "utf8")) as { version: string }
).version;

/** The same with a digest of the sources, which the build leaves beside the program: two builds of one version differ here. */
export const build = `${version}+${readFileSync(new URL("../build-id", import.meta.url), "utf8").trim()}`;
