/** Keeps the declarations of a release for `compat.slow.test.ts`: node dist/test/compat/record.js COMMIT BUILT_CHECKOUT */
import { writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { declarationsIn, recordOf } from "./declarations.js";

const [release, checkout] = process.argv.slice(2);
if (release === undefined || checkout === undefined)
  throw new Error("name a commit, and a checkout of it that is built");
writeFileSync(recordOf(release), gzipSync(JSON.stringify(declarationsIn(checkout)), { level: 9 }));
