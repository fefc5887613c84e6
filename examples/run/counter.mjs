// An app for `holdfast run --key 'path:/rooms/{id}' --state`. It imports nothing of Holdfast, and keeps nothing itself.
import { createServer } from "node:http";

createServer((request, response) => {
  if (request.url.startsWith("/release/")) return response.end();
  const count = Number(request.headers["holdfast-state"] ?? 0) + Number(request.method === "POST");
  if (request.method === "POST") response.setHeader("Holdfast-State", count);
  response.end(`${count}\n`);
}).listen(process.env.PORT, "127.0.0.1");
