import assert from "node:assert/strict";
import { type RunOptions, settingsOf } from "../../../src/cli/run/settings.js";
import { ErrorCode, type HoldfastError } from "../../../src/wire/errors.js";

const GOOD = {
  group: "g",
  listen: "127.0.0.1:8800",
  lease: "3s",
  grace: "5s",
  hang: "30s",
  startTimeout: "60s",
};
const of = (options: Partial<RunOptions>, words = ["app"], argv = words) =>
  settingsOf({ ...GOOD, ...options }, words, argv, false);

describe("the flags of holdfast run", () => {
  it("each get one line with the next step if they are wrong", () => {
    const wrong: [RegExp, Partial<RunOptions>, string[]?, string[]?][] = [
      [/there is no app/, {}, []],
      [/an option stands among/, {}, ["app"], ["app", "--port", "80"]],
      [/--group "a\/b" is not a valid name/, { group: "a/b" }],
      [/--name "" is not a valid name/, { name: "" }],
      [/--listen 8800 is not HOST:PORT/, { listen: "8800" }],
      [/no peer can connect to 0.0.0.0:1/, { listen: "0.0.0.0:1" }],
      [/in plain text/, { listen: "10.0.0.1:1" }],
      [/--port 65536 is not a port/, { port: "65536" }],
      [/also the port of --listen/, { port: "8800" }],
      [/--release needs --key/, { release: "POST /r" }],
      [/--release "GET \/r" is not/, { key: "query:a", release: "GET /r" }],
      [/--lease 999ms is not between 1s and 60s/, { lease: "999ms" }],
      [/--lease 61s is not between/, { lease: "61s" }],
      [/--hang x is not a duration/, { hang: "x" }],
      ...[
        "room",
        "path:/rooms",
        "path:/{id}/{id}",
        "path:/a{id}",
        "path:/../{id}",
        "header:a b",
        "header:Holdfast-Key",
        "body:a",
      ].map((key): [RegExp, Partial<RunOptions>] => [/does not say where/, { key }]),
    ];
    for (const [line, ...given] of wrong)
      assert.throws(
        () => of(...given),
        ({ code, message, extras }: HoldfastError) =>
          code === ErrorCode.INVALID_ARGUMENT && line.test(message) && Boolean(extras.next),
        String(line),
      );
  });

  it("name the server after its host and port", () => {
    assert.match(
      of({ listen: "0.0.0.0:1", advertise: "10.0.0.1:2", insecure: true, lease: "1s" }).name,
      /.-2$/,
    );
  });
});
