export * from "./wire/dialects.js";
