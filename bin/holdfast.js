#!/usr/bin/env node
// CommonJS, because loading an ES module starts the thread pool, and its size is fixed from then on. A node needs many
// threads: a call that hangs in a share keeps one.
if (process.argv.includes("node", 2)) process.env.UV_THREADPOOL_SIZE ??= "128";
void require("./start.js").start("holdfast.js");
