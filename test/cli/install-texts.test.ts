import assert from "node:assert/strict";
import fc from "fast-check";
import { difference } from "../../src/cli/deploy/difference.js";
import { firewallNote } from "../../src/cli/deploy/host-security.js";
import { shellWords } from "../../src/cli/deploy/shell-words.js";
import { HoldfastError } from "../../src/wire/errors.js";
import { seedOr } from "../soak.js";

const SEEDED = { seed: seedOr(1), numRuns: 500 };

describe("the words of a command", () => {
  const text = fc.string({ unit: fc.constantFrom(..."ab {}'\"\\\n\t$|&;>ü".split("")) });

  const quoted = (word: string) => `'${word.replaceAll("'", "'\\''")}'`;

  it("come back as they were quoted", () => {
    fc.assert(
      fc.property(fc.array(text, { minLength: 1 }), (words) => {
        assert.deepEqual(shellWords(words.map(quoted).join(" "), "--flag"), words);
      }),
      SEEDED,
    );
    assert.deepEqual(shellWords(String.raw` a"b \"\n"c\ d '' $x`, "--flag"), [
      String.raw`ab "\nc d`,
      "",
      "$x",
    ]);
  });

  it("are found in any text, or the flag is named", () => {
    fc.assert(
      fc.property(text, (command) => {
        try {
          return shellWords(command, "--flag").length > 0;
        } catch (error) {
          return error instanceof HoldfastError && error.message.startsWith("--flag");
        }
      }),
      SEEDED,
    );
  });
});

describe("the difference of two files", () => {
  it("leads from the one to the other", () => {
    const file = fc.array(fc.constantFrom("a", "b", " c", ""), { minLength: 1 });
    fc.assert(
      fc.property(file, file, (old, next) => {
        const lines = difference(old.join("\n"), next.join("\n"));
        const rest = (of: string[], sign: string) =>
          of.filter((line, i) => !lines.includes(`${String(i + 1).padStart(5)} ${sign} ${line}`));
        assert.deepEqual(rest(old, "-"), rest(next, "+"));
      }),
      SEEDED,
    );
    assert.deepEqual(difference("a\nb\nc", "a\nc\nd"), ["    2 - b", "    3 + d"]);
  });

  it("hides what may be a password, and shows what follows it", () => {
    for (const secret of [
      "fence:\n  command:\n    - ipmitool\n    - -P\n\n# old: hunter2\n    - hunter2",
      "fence:\n  command:\n  - ipmitool\n  - hunter2",
      "fence: { command: [ipmitool, -P, hunter2] }",
      "fence: { command: [ipmitool, -P,\n  hunter2] }",
      "\tauthentication {\n\t\tauth_pass hunter2\n\t}",
      "Environment=A=1 \\\nB=hunter2",
    ]) {
      const shown = difference(`${secret}\nlogLevel: debug`, "").join("\n");
      assert.doesNotMatch(shown, /hunter2/);
      assert.match(shown, /- logLevel: debug/);
    }
  });
});

describe("the commands for a firewall", () => {
  const commands = (outputs: Record<string, string>, vrrpPeers: string[] | null = ["192.0.2.2"]) =>
    firewallNote({ ports: [7401, 445], vrrpPeers }, (program = "") => outputs[program] ?? "").flatMap(
      (note) => note.split("\n  ").slice(1),
    );
  const ruleset = (family: string, name: string, policy: string) =>
    JSON.stringify({ nftables: [{ chain: { family, table: "filter", name, hook: "input", policy } }] });
  const nft = ruleset("ip", "INPUT", "drop");

  it("are those of the program that owns the rules", () => {
    assert.deepEqual(commands({ "firewall-cmd": "running\n", nft }), [
      "firewall-cmd --permanent --add-port=7401/tcp --add-port=445/tcp --add-protocol=vrrp",
      "firewall-cmd --reload",
    ]);
    assert.deepEqual(commands({ ufw: "Status: active\n", nft }), [
      "ufw allow 7401,445/tcp",
      "ufw allow from 192.0.2.2",
    ]);
    assert.deepEqual(commands({ nft }, null), [
      "iptables -I INPUT -p tcp -m multiport --dports 7401,445 -j ACCEPT",
    ]);
  });

  it("are none where nothing is filtered", () => {
    assert.deepEqual(commands({ ufw: "Status: inactive\n", nft: ruleset("inet", "input", "accept") }), []);
    assert.deepEqual(commands({}), []);
  });

  it("are none for the table that guards a virtual IP", () => {
    assert.deepEqual(commands({ nft: nft.replace("filter", "holdfast-192.0.2.10") }), []);
  });
});
