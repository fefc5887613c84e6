#!/usr/bin/env node
void require("./start.js").start("companion.js");
