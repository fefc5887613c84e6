const { existsSync } = require("node:fs");
const path = require("node:path");
const { pathToFileURL } = require("node:url");

/** Runs a compiled program. Says in one line what to do where there is none, or where this Node cannot run it. */
async function start(program) {
  const { engines } = require("../package.json");
  const main = path.join(__dirname, "..", "dist", "src", "bundle", program);
  const isCheckout = existsSync(path.join(__dirname, "..", "Makefile"));
  if (isOlder(process.versions.node, engines.node))
    refuse(`needs Node.js ${engines.node}, this is ${process.versions.node}. Next: install a newer one`);
  else if (existsSync(main)) await import(pathToFileURL(main).href);
  else if (isCheckout) refuse("not built yet. Next: make build");
  else
    refuse(
      "not built: npm installed it from its sources without running their scripts. Next: npm install --ignore-scripts=false, or install the tarball that npm pack makes",
    );
}

/** True if a version is below the one in a range such as ">=20.19". */
function isOlder(version, range) {
  const [major, minor] = version.split(".").map(Number);
  const [leastMajor, leastMinor] = range.replace(">=", "").split(".").map(Number);
  return major < leastMajor || (major === leastMajor && minor < leastMinor);
}

function refuse(why) {
  process.stderr.write(`holdfast: ${why}\n`);
  process.exitCode = 1;
}

module.exports = { start, isOlder };
