import assert from "node:assert/strict";
import { COMMAND_NAMES } from "../../src/protocols/smb/wire/header.js";
import {
  COMMANDS,
  FILE_REQUESTS,
  OPEN_FIELDS,
  QUERIES,
  RPCS,
  SMB_COMMANDS,
  WEBDAV_METHODS,
} from "../../src/access/table.js";
import { RpcGuard } from "../../src/rpc/server/guard.js";
import { nullLog } from "../../src/runtime/null.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { fromServiceError } from "../../src/wire/grpc-errors.js";
import { fieldsOf, PROTO_RPCS } from "./contracts.js";

const same = (rows: object, names: readonly string[], but: readonly string[] = []) =>
  assert.deepEqual(Object.keys(rows).sort(), names.filter((name) => !but.includes(name)).sort());

// WebDAV's methods and the console's routes are walked in table.slow.test.ts.
describe("the authorization table", () => {
  it("has a row for each RPC", () => {
    assert.ok(PROTO_RPCS.length > 50);
    const missing = PROTO_RPCS.map(({ path }) => path.split("/")).filter(
      ([, service = "", method = ""]) => RPCS[service]?.[method] === undefined,
    );
    assert.deepEqual(missing, []);
  });

  it("has a row for each log command, query, file request, field of an open and SMB command", () => {
    same(COMMANDS, fieldsOf("Command"));
    same(QUERIES, fieldsOf("StateQuery"), ["stale", "keyGroup", "entries"]);
    same(FILE_REQUESTS, fieldsOf("FileRequest"), [
      "id",
      "context",
      "deadlineMs",
      "expected",
      "silenceLimitMs",
    ]);
    same(OPEN_FIELDS, fieldsOf("OpenRequest"));
    same(SMB_COMMANDS, [...COMMAND_NAMES.values()]);
  });

  it("lets only writers, operators and members change anything", () => {
    const open = (rows: object, ...who: string[]) =>
      Object.entries(rows).flatMap(([name, row]) => (who.includes(row as string) ? name : []));
    const ofClients = open(RPCS["holdfast.v1.Admin"] ?? {}, "anybody", "client");
    assert.deepEqual(
      ofClients.filter((name) => !/^(Get|Find|List|Plan|Explain)/.test(name) || /User/.test(name)),
      [],
    );
    assert.deepEqual(open(WEBDAV_METHODS, "anybody", "reader"), [
      "OPTIONS",
      "GET",
      "HEAD",
      "PROPFIND",
      "COPY",
    ]);
    assert.deepEqual(
      open(COMMANDS, "client").filter(
        (name) => !/Key$|Effect$|^batch|^registerNode|^nodeDown|^reportUnresolved/.test(name),
      ),
      [],
    );
  });

  const everything = {
    isMember: () => true,
    isConfigured: () => true,
    isOperator: () => true,
    mayUse: () => true,
  };

  it("refuses an RPC without a row, even to a member", () => {
    const guard = new RpcGuard(everything, { log: nullLog });
    for (const path of [
      "/holdfast.v1.Admin/New",
      "/holdfast.v1.Admin/constructor",
      "/constructor/name",
      "/other/Call",
    ]) {
      let code: ErrorCode | undefined;
      guard.serve(
        path,
        () => assert.fail(`${path} is served`),
        { getPeer: () => "" },
        (error) => {
          code = fromServiceError(error as never).code;
        },
      );
      assert.equal(code, ErrorCode.PERMISSION_DENIED);
    }
  });

  it("ends an operator's stream when the name is taken away", () => {
    let isOperator = true;
    const guard = new RpcGuard(
      { ...everything, isMember: () => false, isOperator: () => isOperator },
      { log: nullLog },
    );
    const events: string[] = [];
    const call = {
      request: {},
      getPeer: () => "",
      getAuthContext: () => ({ sslPeerCertificate: { subject: { CN: "alice" } } }),
      once: () => {},
      emit: (event: string) => events.push(event),
    };
    guard.serve("/holdfast.v1.Admin/SaveSnapshot", () => events.push("served"), call, undefined);
    guard.recheck();
    assert.deepEqual(events, ["served"]);
    isOperator = false;
    guard.recheck();
    assert.deepEqual(events, ["served", "error"]);
  });
});
