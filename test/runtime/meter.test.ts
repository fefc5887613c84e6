import assert from "node:assert/strict";
import { PromMeter } from "../../src/runtime/index.js";

describe("PromMeter", () => {
  it("exports counters, gauges and histograms under the prefix, with their labels and help", async () => {
    const meter = new PromMeter();
    meter.describe("proposals", "Commands proposed here");
    meter.count("proposals");
    meter.count("proposals", 2);
    meter.count("frames_total", 5, { peer: "n2" });
    meter.gauge("term", 7);
    meter.gauge("lease_left_ms", 1_500);
    meter.observe("fsync_ms", 3);
    meter.observe("fsync_ms", 300);
    const text = await meter.text();
    assert.match(text, /# HELP holdfast_proposals_total Commands proposed here/);
    assert.match(text, /^holdfast_proposals_total 3$/m);
    assert.match(text, /^holdfast_frames_total\{peer="n2"\} 5$/m);
    assert.match(text, /^holdfast_term 7$/m);
    assert.match(text, /^holdfast_fsync_seconds_bucket\{le="0.004"\} 1$/m);
    assert.match(text, /^holdfast_fsync_seconds_count 2$/m);
    assert.match(text, /^holdfast_lease_left_seconds 1\.5$/m);
    assert.doesNotMatch(text, /^holdfast_\w+_ms/m);
    assert.match(text, /^holdfast_meter_misuse_total 0$/m);
  });

  it("shows a total that is kept elsewhere as a counter, under its own name", async () => {
    const meter = new PromMeter();
    for (const total of [3, 5.5]) meter.total("cpu_seconds", total);
    const text = await meter.text();
    assert.match(text, /^# TYPE holdfast_cpu_seconds counter$/m);
    assert.match(text, /^holdfast_cpu_seconds 5\.5$/m);
  });

  it("forgets a gauge whose thing is gone", async () => {
    const meter = new PromMeter();
    for (const peer of ["n2", "n3"]) meter.gauge("peer_connected", 0, { peer });
    meter.forget("peer_connected", { peer: "n2" });
    meter.forget("unknown", { peer: "n2" });
    const text = await meter.text();
    assert.match(text, /^holdfast_peer_connected\{peer="n3"\} 0$/m);
    assert.doesNotMatch(text, /peer="n2"/);
  });

  it("counts misuse instead of throwing", async () => {
    const meter = new PromMeter();
    meter.count("a", 1, { x: "1" });
    meter.count("a", 1, { y: "1" });
    meter.count("a", -1, { x: "1" });
    meter.gauge("bad name", 1);
    const text = await meter.text();
    assert.match(text, /^holdfast_a_total\{x="1"\} 1$/m);
    assert.match(text, /^holdfast_meter_misuse_total 3$/m);
  });
});
