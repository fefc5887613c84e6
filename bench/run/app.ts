/** An app that only responds, with the name of its server. */
import { createServer } from "node:http";
import { fileURLToPath } from "node:url";

export const APP = `'${process.execPath}' '${fileURLToPath(import.meta.url)}' serve`;
export const KEY = ["--key", "path:/rooms/{id}"];

if (process.argv[2] === "serve") {
  const { PORT, HOLDFAST_SERVER } = process.env;
  createServer((request, response) => request.resume().on("end", () => response.end(HOLDFAST_SERVER))).listen(
    Number(PORT),
    "127.0.0.1",
  );
}
