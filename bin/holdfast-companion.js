#!/usr/bin/env node
void require("./start.js").start("node/companion/main.js");
