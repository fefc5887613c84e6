export * from "./wire/layout.js";
