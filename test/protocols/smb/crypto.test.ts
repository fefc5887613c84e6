import assert from "node:assert/strict";
import { createCipheriv } from "node:crypto";
import { readAuthenticateMessage } from "../../../src/auth/ntlm.js";
import { rc4 } from "../../../src/auth/rc4.js";
import { cmacUnder } from "../../../src/protocols/smb/crypto/cmac.js";
import { CIPHERS, Encryption } from "../../../src/protocols/smb/crypto/encryption.js";
import { sessionKeys } from "../../../src/protocols/smb/crypto/keys.js";
import { SIGNING_ALGORITHMS } from "../../../src/protocols/smb/crypto/signing.js";
import { MalformedMessage } from "../../../src/protocols/smb/wire/errors.js";
import { ntHash } from "../../../src/auth/users/passwords.js";
import { fieldsOf } from "../../../src/testing/smb/ntlm-client.js";

const hex = (text: string): Buffer => Buffer.from(text.replace(/\s/g, ""), "hex");

describe("SMB: signatures and keys have the published values", () => {
  it("AES-CMAC (RFC 4493), however the message is cut into pieces", () => {
    const sum = cmacUnder(hex("2b7e151628aed2a6abf7158809cf4f3c"));
    const message = hex(`6bc1bee22e409f96e93d7e117393172aae2d8a571e03ac9c9eb76fac45af8e51
      30c81c46a35ce411e5fbc1191a0a52eff69f2445df4f9b17ad2b417be66c3710`);
    const published: readonly [number, string][] = [
      [0, "bb1d6929e95937287fa37d129b756746"],
      [16, "070a16b46b4d4144f79bdd9dd04a287c"],
      [40, "dfa66747de9ae63030ca32611497c827"],
      [64, "51f0bebf7e3b9d92fc49741779363cfe"],
    ];
    for (const [length, expected] of published)
      for (const cut of [0, 1, 15, 16, 17, 33, length]) {
        const pieces = [
          message.subarray(0, Math.min(cut, length)),
          message.subarray(cut, Math.max(cut, length)),
        ];
        assert.equal(sum(pieces).toString("hex"), expected, `${length} bytes, cut at ${cut}`);
      }
  });

  it("AES-CMAC of a long message is CBC with the subkeys of RFC 4493", () => {
    const key = hex("2b7e151628aed2a6abf7158809cf4f3c");
    const [k1, k2] = [hex("fbeed618357133667c85e08f7236a8de"), hex("f7ddac306ae266ccf90bc11ee46d513b")];
    const sum = cmacUnder(key);
    for (const length of [65_535, 65_536, 65_537, 65_552, 131_072, 200_001]) {
      const message = Buffer.alloc(length, "a long message, ");
      const padded = Buffer.concat([message, Buffer.of(0x80)], Math.ceil(length / 16) * 16);
      const last = padded.subarray(-16);
      last.set(last.map((byte, i) => byte ^ (length % 16 === 0 ? k1 : k2).readUInt8(i)));
      const expected = createCipheriv("aes-128-cbc", key, Buffer.alloc(16)).update(padded).subarray(-16);
      assert.deepEqual(sum([message.subarray(0, 80), message.subarray(80)]), expected, `${length} bytes`);
    }
  });

  it("keys of SMB 3.0 and of SMB 3.1.1", () => {
    const old = sessionKeys(hex("7CD451825D0450D235424E44BA6E78CC"), null, 16);
    assert.equal(old.signing.toString("hex"), "0b7e9c5cac36c0f6ea9ab275298cedce");
    assert.equal(old.decryption.toString("hex"), "fad27796665b313ebb578f388632b4f7");
    assert.equal(old.encryption.toString("hex"), "b0f0427f7ceb416d1d9dcc0cd4f99447");
    const hash = hex(`0DD13628CC3ED218EF9DF9772D436D0887AB9814BFAE63A80AA845F36909DB7928622DDDAD522D97
      51640A459762C5A9D6BB084CBB3CE6BDADEF5D5BCE3C6C01`);
    const now = sessionKeys(hex("270E1BA896585EEB7AF3472D3B4C75A7"), hash, 16);
    assert.equal(now.signing.toString("hex"), "73fe7a9a77bef0bde49c650d8ccb5f76");
    assert.equal(now.decryption.toString("hex"), "629bcbc54422a0f572b97f45989b6073");
    assert.equal(now.encryption.toString("hex"), "e2af0dcefac68da71a0dfbd0d1350d74");
  });

  it("RC4, by which NTLM wraps a key", () => {
    const key = rc4(hex("B4CF22566926B1C069ACD80E4D73C814"), hex("3B9BDFF38F5EE8F9663F11A0F4C03A78"));
    assert.equal(key.toString("hex"), "270e1ba896585eeb7af3472d3b4c75a7");
  });

  it("a logon with NTLM 2 (MS-NLMP 4.2.4)", () => {
    const target = hex("02000c0044006f006d00610069006e0001000c005300650072007600650072000000000000000000");
    const last = fieldsOf({
      response: Buffer.concat([
        hex("68cd0ab851e51c96aabc927bebef6a1c 0101000000000000 0000000000000000 aaaaaaaaaaaaaaaa 00000000"),
        target,
      ]),
      domain: "Domain",
      user: "User",
      workstation: "COMPUTER",
      key: hex("c5dad2544fc9799094ce1ce90bc9d03e"),
      flags: 0xe2888235,
    });
    const challenge = Buffer.concat([Buffer.alloc(24), hex("0123456789abcdef"), Buffer.alloc(24)]);
    const claim = readAuthenticateMessage({ negotiate: Buffer.alloc(0), challenge, authenticate: last });
    assert.equal(claim?.user, "User");
    assert.equal(claim?.sessionKeyFromHash(ntHash("Password"))?.toString("hex"), "55".repeat(16));
    assert.equal(claim?.sessionKeyFromHash(ntHash("password")), null);
  });

  it("each way to sign takes a message in pieces", () => {
    const message = Buffer.from("a message that is signed whole or in pieces of any size");
    for (const [name, under] of SIGNING_ALGORITHMS) {
      const sign = under(Buffer.alloc(16, 7));
      const whole = sign([message]).toString("hex");
      assert.equal(sign([message.subarray(0, 21), message.subarray(21)]).toString("hex"), whole, `${name}`);
      assert.notEqual(sign([message.subarray(1)]).toString("hex"), whole);
    }
  });

  it("each way to encrypt opens what it has sealed, and nothing that was changed", () => {
    const text = Buffer.from("what is between client and server");
    for (const cipher of CIPHERS.values()) {
      const key = Buffer.alloc(cipher.keyBytes, 9);
      const seals = new Encryption(cipher, { encryption: key, decryption: key }, 42n);
      const sealed = Buffer.concat(seals.encrypt([text.subarray(0, 5), text.subarray(5)]));
      assert.equal(seals.decrypt(Buffer.from(sealed)).toString(), text.toString());
      for (const at of [4, 20, 44, 52, sealed.length - 1]) {
        const changed = Buffer.from(sealed);
        changed[at] = (changed[at] ?? 0) ^ 1;
        assert.throws(() => seals.decrypt(changed), MalformedMessage, `${cipher.name}, byte ${at}`);
      }
      assert.notDeepEqual(Buffer.concat(seals.encrypt([text])), sealed, "a nonce comes once");
    }
  });
});
