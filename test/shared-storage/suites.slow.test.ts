import assert from "node:assert/strict";
import { PASSWORD } from "../lab/lab.js";
import { useLab } from "../lab/mocha.js";
import { sambaConfig } from "../protocols/smb/samba.js";

const WITHIN_MS = 300_000;
/** The suites take a failover for a fault, so a stall of the machine must not cause one. */
const options = { leaseMs: 10_000, leaseMarginMs: 1_000, electionTicks: 100, proposalTimeoutMs: 20_000 };

describe("protocol test suites on CephFS", function () {
  this.timeout(WITHIN_MS + 10_000);
  const lab = useLab(
    { storage: "ceph", config: () => ({ options }) },
    { litmus: "litmus", smbtorture: "samba-testsuite" },
  );

  it("litmus passes all of its 104 tests, without a warning", async () => {
    const command = ["litmus", "--keep-going", `${lab().nodes[0].dav}/demo/`, "anna", PASSWORD];
    const { stdout } = await lab().client.run(command, { timeoutMs: WITHIN_MS });
    const counts = [...stdout.matchAll(/of \d+ tests run: (\d+) passed/g)];
    assert.equal(
      counts.reduce((sum, [, passed]) => sum + Number(passed), 0),
      104,
      stdout,
    );
    assert.doesNotMatch(stdout, /WARNING|FAIL/, stdout);
  });

  it("smbtorture passes all 15 tests of smb2.durable-v2-open", async () => {
    const command = [
      ...["smbtorture", `//${lab().nodes[1].address}/demo`, "-U", `anna%${PASSWORD}`],
      ...["-s", sambaConfig(lab().directory), "--option=torture:progress=no", "smb2.durable-v2-open"],
    ];
    const { code, stdout, stderr } = await lab().client.run(command, { timeoutMs: WITHIN_MS });
    const results = stdout.match(/^(success|failure|error|skip)(?=: )/gm);
    assert.deepEqual(results, Array(15).fill("success"), stdout + stderr);
    assert.equal(code, 0);
  });
});
