import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { usableServices } from "../../src/auth/domain/domain.js";
import { parseKeytab } from "../../src/auth/domain/keytab.js";
import { readLogonInfo, SIDS_MAX } from "../../src/auth/domain/pac.js";
import { AuthenticationError, type Mechanism } from "../../src/auth/mechanism.js";
import { ntlm, NTLM_OID } from "../../src/auth/ntlm.js";
import { der, spnego, TOKEN_BYTES_MAX } from "../../src/auth/spnego.js";
import { GuessGuard } from "../../src/auth/users/guess-guard.js";
import { byNtlm } from "../../src/auth/users/logins.js";
import { ntHash } from "../../src/auth/users/passwords.js";
import { respondToChallenge, firstMessage } from "../../src/testing/smb/ntlm-client.js";
import { encodeSid } from "../../src/wire/sid.js";
import { TestTime } from "../filenode/world.js";
import { seedsOr } from "../soak.js";
import { fieldsOf, init, KRB5, mechTypes, MS_KRB5, NEGOEX, next, oid } from "./spnego-client.js";

/** Seeded variants of an input: truncated, or with a few bytes replaced, often by extreme values. */
function* mutations(input: Buffer, count = 2_000): Generator<Buffer> {
  for (const seed of seedsOr(0, count)) {
    const random = createHash("sha256").update(String(seed)).digest();
    const bytes = Buffer.from(input);
    for (let i = 0; i <= seed % 4; i++)
      bytes[random.readUInt16LE(4 * i) % bytes.length] =
        [0, 0xff, 0x84][random.readUInt8(4 * i + 2) % 6] ?? random.readUInt8(4 * i + 3);
    yield seed % 5 === 0 ? bytes.subarray(0, random.readUInt16LE(30) % bytes.length) : bytes;
  }
}

/** Each variant has to be accepted or rejected in order, and some of each. */
async function fuzz(input: Buffer, parse: (bytes: Buffer, index: number) => unknown): Promise<void> {
  const outcomes = { accepted: 0, rejected: 0 };
  for (const bytes of mutations(input))
    try {
      await parse(bytes, outcomes.accepted + outcomes.rejected);
      outcomes.accepted += 1;
    } catch (error) {
      if (!(error instanceof AuthenticationError)) throw error;
      outcomes.rejected += 1;
    }
  assert.ok(outcomes.accepted > 20 && outcomes.rejected > 20, JSON.stringify(outcomes));
}

describe("the logon information of a PAC", () => {
  const DOMAIN = "S-1-5-21-1-2-3";
  const u32 = (...values: number[]) => Buffer.from(Uint32Array.from(values).buffer);
  const string = (text: string) =>
    Buffer.concat([
      u32(text.length, 0, text.length),
      Buffer.from(text, "utf16le"),
      Buffer.alloc((text.length % 2) * 2),
    ]);
  const sid = (text: string) => Buffer.concat([u32(text.split("-").length - 3), encodeSid(text)]);
  const array = (values: number[]) => u32(values.length, ...values.flatMap((value) => [value, 7]));

  /** MS-PAC 2.5. Samba's controller, in the slow tests, sends neither resource groups nor a UserId of zero. */
  function logonInfo(groups = [513, 1105], userId = 1104): Buffer {
    const fixed = Buffer.alloc(216);
    for (const pointer of [52, 60, 112, 148, 152, 200, 204, 212])
      fixed.writeUInt32LE(0x20000 + pointer, pointer);
    fixed.set(u32(userId, 513), 100);
    return Buffer.concat([
      ...[
        u32(0x0008_1001, 0xcccc_cccc, 0, 0, 0x20000),
        fixed,
        string("Jörg."),
        string("Full name"),
        array(groups),
        string("OFFICE"),
      ],
      ...[
        sid(DOMAIN),
        array([1, 2]),
        sid("S-1-5-21-4-5-6-7"),
        sid("S-1-18-1"),
        sid("S-1-5-21-7-8-9"),
        array([1200]),
      ],
    ]);
  }

  it("gives the user, the primary group, and groups of all three kinds", () => {
    const sids = [
      `${DOMAIN}-1104`,
      `${DOMAIN}-513`,
      `${DOMAIN}-1105`,
      "S-1-5-21-4-5-6-7",
      "S-1-18-1",
      "S-1-5-21-7-8-9-1200",
    ];
    assert.deepEqual(readLogonInfo(logonInfo()), { name: "Jörg.", domain: "OFFICE", sids });
    assert.equal(readLogonInfo(logonInfo([], 0)).sids[0], "S-1-5-21-4-5-6-7");
  });

  it("has a limit on its SIDs", () => {
    const withSids = (count: number) => logonInfo(Array.from({ length: count - 5 }, (_, i) => 2_000 + i));
    assert.equal(readLogonInfo(withSids(SIDS_MAX)).sids.length, SIDS_MAX);
    assert.throws(() => readLogonInfo(withSids(SIDS_MAX + 1)), /more than 2048 SIDs/);
  });

  it("survives fuzzing", () => fuzz(logonInfo(), (bytes) => readLogonInfo(bytes).sids.map(encodeSid)));
});

describe("SPNEGO", () => {
  const anna = { name: "anna", principal: "user:anna", ntHash: ntHash("right"), password: null, tokens: [] };
  const runtime = new TestTime().runtime(1);
  const passwords = ntlm({
    name: "n1",
    runtime,
    users: { find: () => anna },
    guard: new GuessGuard(runtime),
  });
  const micOf = (sender: string, data: Buffer) => Buffer.concat([Buffer.from(sender), data]);
  const tickets: Mechanism = {
    oids: [MS_KRB5, KRB5],
    begin: () => ({
      async step(token) {
        if (token.includes("skewed"))
          throw new AuthenticationError("rejected", "skew", "", Buffer.from("KRB-ERROR"));
        return {
          login: byNtlm(anna, anna.ntHash),
          token: Buffer.from("AP-REP"),
          sessionKey: Buffer.alloc(32),
          mic: {
            sign: async (data) => micOf("server", data),
            verify: async (data, code) => code.equals(micOf("client", data)),
          },
        };
      },
    }),
  };
  const begin = (address = "10.0.0.1") => spnego([tickets, passwords]).begin(address);
  const authenticate = ({ token }: { token: Buffer }) =>
    respondToChallenge(token.subarray(token.indexOf("NTLMSSP")), "anna", "right").message;

  it("names Kerberos by the OID that the client has used", async () => {
    for (const first of [MS_KRB5, KRB5]) {
      const { token } = await begin().step(init([first, NTLM_OID], Buffer.from("AP-REQ")));
      const completed = der(0xa0, der(0x0a, Buffer.of(0)));
      assert.deepEqual(
        token,
        der(0xa1, der(0x30, completed, der(0xa1, oid(first)), der(0xa2, der(4, Buffer.from("AP-REP"))))),
      );
    }
  });

  it("requires a valid mechListMIC if NTLM was not the client's first choice", async () => {
    const direct = begin();
    const challenge = await direct.step(init([NTLM_OID], firstMessage()));
    assert.equal((await direct.step(next(authenticate(challenge)))).login?.name, "anna");
    for (const [mic, message] of [
      [[], /is missing/],
      [[Buffer.alloc(16)], /is wrong/],
    ] as const) {
      const context = begin();
      assert.equal((await context.step(init([NEGOEX, NTLM_OID], Buffer.of(1)))).login, null);
      await assert.rejects(
        context.step(next(authenticate(await context.step(next(firstMessage()))), ...mic)),
        message,
      );
    }
  });

  it("chooses Kerberos in second place, and logs in only after the exchange of mechListMICs", async () => {
    const oids = [NEGOEX, MS_KRB5, KRB5, NTLM_OID];
    const upToTheLast = async () => {
      const context = begin();
      const choice = fieldsOf((await context.step(init(oids, Buffer.of(1)))).token);
      assert.deepEqual([choice.state, choice.oid], [3, MS_KRB5]);
      const { login, token } = await context.step(next(Buffer.from("AP-REQ")));
      const { state, token: reply, mic } = fieldsOf(token);
      assert.deepEqual(
        [login, state, String(reply), mic],
        [null, 1, "AP-REP", micOf("server", mechTypes(oids))],
      );
      return context;
    };
    const last = await (await upToTheLast()).step(next(null, micOf("client", mechTypes(oids))));
    assert.deepEqual([last.login?.name, fieldsOf(last.token).state], ["anna", 0]);
    await assert.rejects((await upToTheLast()).step(next(null)), /is missing/);
    await assert.rejects(
      (await upToTheLast()).step(next(null, micOf("client", mechTypes([KRB5])))),
      /is wrong/,
    );
  });

  it("stays with NTLM if the client lists it before Kerberos", async () => {
    assert.equal(
      fieldsOf((await begin().step(init([NEGOEX, NTLM_OID, KRB5], Buffer.of(1)))).token).oid,
      NTLM_OID,
    );
  });

  it("sends one KRB-ERROR, and takes a corrected ticket in the same exchange or in a new one", async () => {
    const rejected = async () => {
      const context = begin();
      await assert.rejects(
        context.step(init([MS_KRB5], Buffer.from("skewed"))),
        ({ token }: AuthenticationError) => {
          const { state, oid: mechanism, token: inner } = fieldsOf(token);
          assert.deepEqual([state, mechanism, String(inner)], [1, MS_KRB5, "KRB-ERROR"]);
          return true;
        },
      );
      return context;
    };
    const corrected = next(der(0x60, oid(KRB5), Buffer.of(1, 0)));
    assert.equal((await begin().step(corrected)).login?.name, "anna");
    const same = await rejected();
    await same.step(corrected);
    assert.equal((await same.step(next(null, micOf("client", mechTypes([MS_KRB5]))))).login?.name, "anna");
    await assert.rejects((await rejected()).step(next(Buffer.from("skewed"))), { token: Buffer.alloc(0) });
  });

  it("says why when no mechanism is in common", async () => {
    await assert.rejects(
      spnego([passwords])
        .begin("")
        .step(init([KRB5], Buffer.of(1))),
      /domain.keytab/,
    );
    await assert.rejects(spnego([tickets]).begin("").step(firstMessage()), /only over SMB/);
  });

  it("rejects a response without a token, as the first and later", async () => {
    await assert.rejects(begin().step(next(null)), /has no token/);
    const context = begin();
    await context.step(init([NTLM_OID], firstMessage()));
    await assert.rejects(context.step(next(null)), /has no token/);
  });

  it("has limits on a token's size and its mechanisms", async () => {
    const overhead = init([KRB5], Buffer.alloc(1_000)).length - 1_000;
    const ofSize = (bytes: number) => begin().step(init([KRB5], Buffer.alloc(bytes - overhead)));
    assert.notEqual((await ofSize(TOKEN_BYTES_MAX)).login, null);
    await assert.rejects(ofSize(TOKEN_BYTES_MAX + 1), /more than 65535 bytes/);
    const offering = (length: number) =>
      begin().step(
        init(
          Array.from({ length }, () => KRB5),
          Buffer.of(1),
        ),
      );
    await offering(32);
    await assert.rejects(offering(33), AuthenticationError);
  });

  it("survives fuzzing of the first token", () =>
    fuzz(init([NTLM_OID, KRB5], firstMessage()), (bytes) => begin().step(bytes)));

  it("survives fuzzing of the last, with NTLM inside", async () => {
    const last = next(authenticate(await begin().step(init([NTLM_OID], firstMessage()))));
    await fuzz(last, async (bytes, index) => {
      // An address each, or the throttling of guesses would wait.
      const context = begin(`host${index}`);
      await context.step(init([NTLM_OID], firstMessage()));
      return context.step(bytes);
    });
  });
});

describe("a keytab", () => {
  const counted = (bytes: Buffer) => Buffer.concat([Buffer.of(0, bytes.length), bytes]);
  function keytab(...keys: [principal: string, key: string][]): Buffer {
    const entries = keys.map(([principal, key]) => {
      const components = principal.split("/");
      const names = ["OFFICE.TEST", ...components].map((text) => counted(Buffer.from(text)));
      const entry = Buffer.concat([
        Buffer.of(0, components.length),
        ...names,
        Buffer.alloc(8),
        Buffer.of(2, 0, 18),
        counted(Buffer.from(key)),
      ]);
      return Buffer.concat([Buffer.of(0, 0, 0, entry.length), entry]);
    });
    const deleted = Buffer.from("fffffffe0000", "hex");
    return Buffer.concat([Buffer.of(5, 2), deleted, ...entries]);
  }
  const usable = (bytes: Buffer) =>
    usableServices("k", parseKeytab(bytes) ?? assert.fail(), ["cifs", "HTTP"]);

  it("serves WebDAV only with a key that SMB does not have", () => {
    assert.deepEqual(usable(keytab(["cifs/f", "a"], ["DAV$", "b"], ["HTTP/f", "b"])), {
      services: ["cifs", "HTTP"],
      problem: "",
    });
    assert.deepEqual(usable(keytab(["cifs/f", "a"])), { services: ["cifs"], problem: "" });
    const shared = usable(keytab(["cifs/f", "a"], ["HTTP/f", "a"]));
    assert.deepEqual(shared.services, ["cifs"]);
    assert.match(shared.problem, /give HTTP\/ an account of its own/);
    assert.deepEqual(usable(keytab(["host/f", "a"], ["HTTP/f", "a"])).services, ["cifs"]);
    assert.match(usable(keytab(["ldap/f", "a"])).problem, /has no key for cifs\/NAME/);
  });

  it("survives fuzzing", () =>
    fuzz(keytab(["cifs/f", "a"], ["DAV$", "b"]), (bytes) => {
      if (parseKeytab(bytes) === null) throw new AuthenticationError("malformed", "");
    }));
});
