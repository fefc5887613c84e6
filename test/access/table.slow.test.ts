import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  COMMANDS,
  CONSOLE_ROUTES,
  FILE_REQUESTS,
  OPEN_FIELDS,
  QUERIES,
  RPCS,
  SMB_COMMANDS,
  WEBDAV_METHODS,
  type Who,
} from "../../src/access/table.js";
import { COMMAND_NAMES } from "../../src/protocols/smb/wire/header.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_NETWORK_NAME_DELETED,
  STATUS_USER_SESSION_DELETED,
} from "../../src/protocols/smb/wire/status.js";
import { createBody, fixed } from "../../src/testing/smb/talker.js";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { LOCK_BODY } from "../protocols/webdav/ask.js";
import { PROTO_RPCS } from "./contracts.js";
import {
  type FileSession,
  GuardedNode,
  type Name,
  READING,
  type Role,
  ROLES,
  SHARING,
  WRITING,
} from "./guarded-node.js";

const ADMITTED: Readonly<Record<Who, readonly Name[]>> = {
  anybody: [...ROLES, "n1"],
  client: [...ROLES, "n1"],
  reader: ["reader", "writer"],
  writer: ["writer"],
  operator: ["operator", "n1"],
  member: ["n1"],
  peer: ["n1"],
  nobody: [],
};
const { ACCESS_DENIED, PERMISSION_DENIED } = ErrorCode;

/** Of the requests that have more than the four bytes of an empty one. */
const SMB_SIZES: Readonly<Record<string, number>> = {
  CLOSE: 24,
  FLUSH: 24,
  READ: 49,
  WRITE: 49,
  LOCK: 48,
  IOCTL: 57,
  QUERY_DIRECTORY: 33,
  CHANGE_NOTIFY: 32,
  QUERY_INFO: 41,
  SET_INFO: 33,
  OPLOCK_BREAK: 24,
  TREE_CONNECT: 9,
};

describe("each row of the authorization table", function () {
  this.timeout(120_000);
  let at: GuardedNode;
  let files = 0;
  /** The name of a new file of `plans`. */
  const file = () => {
    writeFileSync(join(at.folder, "plans", `f${++files}`), "text");
    return `f${files}`;
  };
  /** The function fails if the file has changed since, or a new one is there. */
  const watching = (path: string) => {
    const directory = join(at.folder, "plans");
    const look = () => [
      statSync(join(directory, path)).ctimeMs,
      readdirSync(directory).filter((name) => name.startsWith(path)),
    ];
    const before = look();
    return () => assert.deepEqual(look(), before);
  };

  /** `isAdmitted` tries the row. */
  async function check(
    row: string,
    who: Who,
    names: readonly Name[],
    isAdmitted: (name: Name) => Promise<boolean>,
  ) {
    const admitted: Name[] = [];
    for (const name of names) if (await isAdmitted(name)) admitted.push(name);
    assert.deepEqual(
      { row, admitted },
      { row, admitted: names.filter((name) => ADMITTED[who].includes(name)) },
    );
  }

  before(() => {
    at = new GuardedNode(true);
    return at.start();
  });
  after(() => at.stop());

  it("of an RPC", async () => {
    const ofOthers = Object.entries(RPCS)
      .filter(([service]) => service.startsWith("grpc."))
      .flatMap(([service, rows]) => Object.keys(rows).map((method) => `/${service}/${method}`));
    for (const path of [...PROTO_RPCS.map((method) => method.path), ...ofOthers]) {
      const [, service = "", method = ""] = path.split("/");
      await check(path, RPCS[service]?.[method] ?? "nobody", [...ROLES, "n1"], async (name) => {
        const { error } = await at.rpc(name, path, { fromRevision: 1 }, 1);
        assert.doesNotMatch(error?.message ?? "", /serves no method/);
        return error?.code !== (service.endsWith("Peer") ? ACCESS_DENIED : PERMISSION_DENIED);
      });
    }
  });

  it("of a log command: alone, in a batch and on a stream", async () => {
    const isDenied = (error: { code?: ErrorCode | null } | null | undefined) =>
      error?.code === PERMISSION_DENIED;
    for (const [body, who] of Object.entries(COMMANDS))
      await check(body, who, [...ROLES, "n1"], async (name) => {
        const node = body === "registerNode" ? { name, foreign: true } : name;
        const command = { [body]: { node } };
        const alone = await at.rpc(name, "Coordinator/Execute", command);
        const batched = await at.rpc(name, "Coordinator/Execute", { batch: { commands: [command] } });
        const { replies } = await at.rpc<v1.ICoordinatorResponse>(name, "Coordinator/Stream", { command }, 1);
        assert.deepEqual([batched.error, replies[0]?.result?.error].map(isDenied), [
          isDenied(alone.error),
          isDenied(alone.error),
        ]);
        return !isDenied(alone.error);
      });
  });

  it("of a query", async () => {
    const values: Record<string, unknown> = { key: "k", operation: "o", sessionId: 1 };
    for (const [body, who] of Object.entries(QUERIES))
      await check(body, who, [...ROLES, "n1"], async (name) => {
        const query = {
          stale: true,
          [body]: values[body] ?? (/^handle|By$/.test(body) ? randomBytes(16) : {}),
        };
        const { error } = await at.rpc(name, "Coordinator/Query", query);
        const { replies } = await at.rpc<v1.ICoordinatorResponse>(name, "Coordinator/Stream", { query }, 1);
        assert.equal(replies[0]?.answer?.error?.code, error?.code);
        return error?.code !== PERMISSION_DENIED;
      });
  });

  it("of a file request", async () => {
    type Make = (at: { share: string; path: string }, handle: v1.IHandleId) => object;
    const data = new Uint8Array(1);
    let createGuid = randomBytes(16);
    let fileId = "";
    const requests: Readonly<Record<keyof typeof FILE_REQUESTS, Make>> = {
      write: (_, handle) => ({ handle, data }),
      read: (_, handle) => ({ handle, length: 1 }),
      open: ({ path }) => ({ ...READING, path }),
      close: (_, handle) => ({ handle }),
      lock: (_, handle) => ({ handle, elements: [{ length: 1, failImmediately: true }] }),
      stat: (place) => place,
      list: ({ share }) => ({ share, limit: 1 }),
      fetch: (place) => place,
      space: (place) => place,
      reconnect: ({ path }, { persistent }) => ({
        handleId: persistent,
        path,
        persistent: true,
        createGuid,
        volatileId: 2 ** 40,
      }),
      setInfo: (_, handle) => ({ handle, modifiedMs: 1 }),
      rename: ({ path }, handle) => ({ handle, targetPath: `${path}.new` }),
      remove: (place) => place,
      makeDirectory: ({ share, path }) => ({ share, path: `${path}.d` }),
      link: ({ path }, handle) => ({ handle, targetPath: `${path}.link` }),
      flush: (_, handle) => ({ handle }),
      zero: (_, handle) => ({ handle, length: 1 }),
      allocate: (_, handle) => ({ handle, length: 1 }),
      ranges: (_, handle) => ({ handle, length: 1 }),
      setHandle: (_, handle) => ({ handle, mode: 4 }),
      stage: (place) => ({ ...place, staged: randomBytes(16), data }),
      put: (place) => ({ ...place, size: 1, content: data }),
      resolve: (place) => place,
      attach: () => ({}),
      ackLease: () => ({ key: randomBytes(16) }),
      cancel: () => ({}),
      ping: () => ({}),
      lookup: () => ({ accounts: ["Everyone"] }),
      pauseReport: () => ({}),
      closeSession: () => ({}),
      acquireNamedLock: ({ path }) => ({ name: path, holder: "a" }),
      releaseNamedLock: ({ path }) => ({ name: path, holder: "a" }),
      renewNamedLocks: ({ path }) => ({ holders: [{ name: path, holder: "a" }] }),
      observeNamedLock: ({ path }) => ({ name: path }),
      posixLock: (_, handle) => ({ handle, lock: { owner: data, length: 1 } }),
      testLock: ({ share }) => ({ share, fileId, lock: { owner: data, length: 1 } }),
      downgrade: (_, handle) => ({ handle, desiredAccess: access.readData, shareMode: SHARING }),
      setAttributes: (place) => ({ ...place, posix: { mode: 0o640 } }),
      symlink: ({ share, path }) => ({ share, path: `${path}.symlink`, target: path }),
      mknod: ({ share, path }) => ({ share, path: `${path}.fifo` }),
      locate: ({ share }) => ({ share, fileId }),
      handleState: (_, handle) => ({ handle }),
      setClientRecord: () => ({ record: data }),
    };
    const ofPosix = [
      "posixLock",
      "testLock",
      "downgrade",
      "setAttributes",
      "symlink",
      "mknod",
      "allocate",
      "locate",
      "handleState",
      "setClientRecord",
    ];
    const owner = await at.session("writer");
    for (const [kind, make] of Object.entries(requests)) {
      const who = FILE_REQUESTS[kind as keyof typeof requests];
      await check(kind, who, ROLES, async (name) => {
        const [session, path] = [await at.session(name, undefined, ofPosix.includes(kind)), file()];
        createGuid = randomBytes(16);
        const opened = await session.call({
          open: {
            ...READING,
            path,
            desiredAccess: access.maximumAllowed,
            kind: v1.HandleKind.PERSISTENT,
            createGuid,
          },
        });
        // One that cannot open the file tries the handle of another.
        const { open } = opened.open ? opened : await owner.must({ open: { ...WRITING, path } });
        fileId = open?.info?.fileId ?? "";
        const isUnchanged = watching(path);
        const { error } = await session.call({ [kind]: make({ share: "plans", path }, open?.handle ?? {}) });
        if (name !== "writer") isUnchanged();
        await session.close();
        if (who === "client") return error?.code !== ACCESS_DENIED;
        if (opened.open && error) assert.match(`${kind}: ${error.message}`, /may only read/);
        return !error;
      });
    }
    await owner.close();
  });

  describe("of an open", () => {
    const sessions = {} as Record<Role | "other", FileSession>;
    before(async () => {
      for (const name of ROLES) sessions[name] = await at.session(name);
      sessions.other = await at.session("writer");
    });

    const appInstance = { id: randomBytes(16) };
    const lockNote = {
      token: `urn:uuid:${"0".repeat(36)}`,
      owner: "",
      exclusive: true,
      deep: true,
      seconds: 60,
    };
    /** The values of each field by which a client asks for most. */
    const values: Readonly<Record<keyof typeof OPEN_FIELDS, () => readonly unknown[]>> = {
      context: () => [{}],
      share: () => ["PLANS"],
      path: () => [file()],
      ignoreCase: () => [true],
      wantDirectory: () => [false],
      wantFile: () => [true],
      inPassing: () => [true],
      kind: () => [v1.HandleKind.DURABLE],
      timeoutMs: () => [2 ** 31],
      createGuid: () => [randomBytes(16)],
      closeMyOrphans: () => [true],
      handleId: () => [randomBytes(16)],
      blob: () => [Buffer.from(`webdav-lock ${JSON.stringify(lockNote)}`)],
      fileAttributes: () => [0x7],
      descriptor: () => [randomBytes(20)],
      sparesMarked: () => [true],
      putsOnly: () => [true],
      locksOnly: () => [true],
      namedLock: () => [true],
      mode: () => [0xe],
      allocation: () => [4096],
      desiredAccess: () => [
        0x2,
        0x4,
        0x10,
        0x100,
        0x10000,
        0x40000,
        0x80000,
        access.genericWrite,
        access.genericAll,
      ],
      disposition: () => [v1.Disposition.SUPERSEDE, v1.Disposition.OVERWRITE, v1.Disposition.OVERWRITE_IF],
      deleteOnClose: () => [true],
      shareMode: () => [{ ...SHARING, read: false }],
      lease: () => [
        { key: randomBytes(16), state: 7, version: 2 },
        { key: randomBytes(16), state: 7, oplock: true },
      ],
      appInstance: () => [appInstance],
      unrecorded: () => [true],
      openOwner: () => [randomBytes(8)],
      nfsDelegationId: () => [randomBytes(8)],
      claimedDelegation: () => [randomBytes(16)],
      posix: () => [{ mode: 0o777, uid: 0 }],
    };

    it("a reader gets no field that changes the file, or closes or holds up the handle of a writer", async () => {
      for (const [field, row] of Object.entries(OPEN_FIELDS))
        for (const i of values[field as keyof typeof values]().keys())
          await check(
            `${field} ${i}`,
            typeof row === "object" && "forWriters" in row ? "writer" : "reader",
            ROLES,
            async (name) => {
              const [session, { other }] = [sessions[name as Role], sessions];
              const asked = { ...READING, path: file(), [field]: values[field as keyof typeof values]()[i] };
              const { path } = asked;
              const earlier =
                field === "appInstance"
                  ? await other.must({ open: { ...WRITING, path, appInstance } })
                  : null;
              const isUnchanged = watching(path);
              const { open, error } = await session.call({ open: asked });
              if (name !== "writer") isUnchanged();
              if (name === "reader") {
                assert.equal((open?.lease?.state ?? 0) & 4, 0);
                await other.must({ open: { ...WRITING, path } });
                if (earlier) await other.must({ read: { handle: earlier.open?.handle ?? null, length: 1 } });
                if (field === "blob")
                  assert.equal((await at.dav("writer", "PUT", `/plans/${path}`)).statusCode, 204);
              }
              return !/^\w+ may (not use|only read) share/.test(error?.message ?? "");
            },
          );
    });

    it("a reader creates nothing, and takes no exclusive lock", async () => {
      const { reader, writer } = sessions;
      const making = { ...READING, path: "new", disposition: v1.Disposition.OPEN_IF, unrecorded: true };
      assert.equal((await reader.call({ open: making })).error?.code, ACCESS_DENIED);
      const elements = [{ length: 1, exclusive: true, failImmediately: true }];
      for (const session of [reader, writer]) {
        const { open } = await session.must({ open: { ...READING, path: file() } });
        const { error } = await session.call({ lock: { handle: open?.handle ?? null, elements } });
        assert.equal(error?.code, session === reader ? ACCESS_DENIED : undefined);
      }
    });
  });

  it("of an SMB command", async () => {
    // The others name no open file: one that is admitted is told so.
    const bodyOf = (name: string) =>
      name === "CREATE" ? createBody(file(), { access: 1, disposition: 1 }) : fixed(SMB_SIZES[name] ?? 4);
    // Every login begins with these two, and a cancel has no response.
    const rows = Object.entries(SMB_COMMANDS).filter(
      ([name]) => !/^(NEGOTIATE|SESSION_SETUP|CANCEL)$/.test(name),
    );
    const unknown = await at.smb(null);
    for (const [row, who] of rows) {
      const [command] = [...COMMAND_NAMES].find(([, name]) => name === row) ?? assert.fail(row);
      const { status } = await unknown.one(command, bodyOf(row));
      assert.equal(status === STATUS_USER_SESSION_DELETED, who !== "anybody", row);
      await check(row, who, ROLES, async (name) => {
        const client = await at.smb(name);
        const hasTree = (await client.connectTree("plans")).status === 0;
        assert.equal(hasTree, ADMITTED.reader.includes(name));
        if (!hasTree && who === "client") await client.connectTree("open");
        const response = await client.one(command, bodyOf(row));
        assert.equal(client.closed, false, row);
        return response.status !== STATUS_ACCESS_DENIED && response.status !== STATUS_NETWORK_NAME_DELETED;
      });
    }
  });

  it("of a WebDAV method", async () => {
    const { allow = "" } = (await at.dav("", "OPTIONS", "/")).headers;
    assert.deepEqual(allow.split(", ").sort(), Object.keys(WEBDAV_METHODS).sort());
    const patch = '<propertyupdate xmlns="DAV:"><set><prop><a xmlns="x">b</a></prop></set></propertyupdate>';
    const bodies: Record<string, string> = { LOCK: LOCK_BODY, PROPPATCH: patch };
    for (const [method, who] of Object.entries(WEBDAV_METHODS)) {
      assert.equal((await at.dav("", method, "/plans/")).statusCode, who === "anybody" ? 200 : 401);
      await check(method, who, ROLES, async (name) => {
        const there = file();
        const path = method === "MKCOL" ? `${there}.d` : there;
        const headers = { destination: `/open/${path}`, depth: "0", "lock-token": "<urn:uuid:0>" };
        const isUnchanged = watching(there);
        const { statusCode = 0 } = await at.dav(name, method, `/plans/${path}`, headers, bodies[method]);
        if (name !== "writer") isUnchanged();
        assert.ok(
          statusCode < 300 || statusCode === (method === "UNLOCK" && name === "writer" ? 409 : 403),
          `${method} ${statusCode}`,
        );
        return statusCode !== 403;
      });
    }
    const copied = await at.dav("reader", "COPY", `/plans/${file()}`, { destination: "/plans/copy" });
    assert.equal(copied.statusCode, 403);
  });

  // The compiler holds the server's cases to the rows.
  it("of a console route", async () => {
    const statusOf = async (name: string, route: string, share: string) => {
      const response = await at.console(name, `${route}?path=${share}:/${file()}&to=${share}:/to`, "{}");
      response.destroy();
      return response.statusCode;
    };
    assert.equal(await statusOf("operator", "POST /other", "open"), 404);
    for (const route of Object.keys(CONSOLE_ROUTES)) {
      assert.equal(await statusOf("", route, "open"), 401);
      await check(route, "operator", ROLES, async (name) => (await statusOf(name, route, "open")) !== 403);
      if (!/ \/(file|folder|rename)$/.test(route)) continue;
      assert.equal(await statusOf("operator", route, "plans"), 403, route);
      assert.notEqual(await statusOf("chief", route, "plans"), 403, route);
    }
  });
});
