import { readFileSync } from "node:fs";
import { packagePath } from "./package-path.js";

/** Version of this program, from its package. */
export const version: string = (
  JSON.parse(readFileSync(packagePath("package.json"), "utf8")) as { version: string }
).version;

/** The same with a digest of the sources, which the build leaves beside the program: two builds of one version differ here. */
export const build = `${version}+${readFileSync(packagePath("dist/src/build-id"), "utf8").trim()}`;
