import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { stepsOf } from "../integration/terminal.js";
import { until } from "../until.js";
import { Kubernetes, missingForKubernetes } from "./kubernetes/kubernetes.js";
import { CHECKOUT } from "./network.js";
import { WITHIN_MS } from "./processes.js";
import { commandsBelow } from "./run-guide.js";

describe("holdfast run on Kubernetes, by the guide's commands", function () {
  this.timeout(10 * WITHIN_MS);
  let lab: Kubernetes;
  let count = 0;

  /** Repeats one request at the Service until it has its response, and checks that it has counted once. */
  async function add(): Promise<void> {
    const init = `{ method: "POST", headers: { "idempotency-key": "${randomUUID()}" } }`;
    const client = `const r = await fetch("http://rooms:8800/rooms/a", ${init}); console.log(await r.text()); process.exit(+!r.ok)`;
    const ask = () => lab.must(`kubectl exec service/holdfast -- node --input-type=module -e '${client}'`);
    assert.equal(Number(await until("a response", 3 * WITHIN_MS, ask, 1_000)), ++count);
  }
  async function owner(): Promise<string> {
    await lab.must("kubectl rollout status deployment rooms --timeout=5m");
    return JSON.parse(await lab.must("kubectl exec service/holdfast -- holdfast keys -o json")).items[0]
      .owner;
  }

  before(async function () {
    const why = missingForKubernetes();
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    lab = await Kubernetes.create();
    await lab.start();
    const page = readFileSync(join(CHECKOUT, "docs/operating/coordinators.md"), "utf8");
    const chart = stepsOf(
      page.split(/^#{2,} /m).find((section) => section.startsWith("On Kubernetes")) ?? "",
    );
    for (const { command } of chart.filter((step) => !step.command.includes("leader")))
      await lab.must(command);
    await lab.must(commandsBelow("On Kubernetes"));
  });
  afterEach(async function () {
    if (this.currentTest?.state === "failed")
      console.log((await lab.shell("kubectl get pods -o wide; kubectl logs --prefix -l app=rooms")).stdout);
  });
  after(() => lab?.close(process.env["LAB_KEEP"] === "1"));

  it("keeps a key's state when its pod is deleted, and when its container is killed", async () => {
    await add();
    await lab.must(`kubectl delete pod ${await owner()}`);
    await add();
    await lab.kill(await owner(), "rooms");
    await add();
  });
});
