import { Counter, Gauge, Histogram, Registry } from "prom-client";
import type { Meter } from "./api.js";

/** Milliseconds from a fast fsync to a client that gave up. */
const DURATION_BUCKETS_MS = [0.1, 0.25, 0.5, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 4096, 8192];
const DURATION_BUCKETS_S = DURATION_BUCKETS_MS.map((ms) => ms / 1_000);

const PREFIX = "holdfast_";
/** Observations go into their buckets together: one by one, each would delay the response whose sync it measures. */
const OBSERVED_MAX = 128;

type Labels = Record<string, string>;

/** The code measures in milliseconds, and Prometheus wants seconds. */
const MS = /_ms$/;
const inSeconds = (name: string): string => name.replace(MS, "_seconds");

/**
 * Metrics for Prometheus. A metric comes into being when it is first named; its labels are those of that first call,
 * and a later call with others is counted as misuse instead of throwing: no measurement may stop a node.
 */
export class PromMeter implements Meter {
  readonly registry = new Registry();
  readonly #help = new Map<string, string>();
  readonly #counters = new Map<string, Counter>();
  readonly #gauges = new Map<string, Gauge>();
  readonly #histograms = new Map<string, Histogram>();
  readonly #observed: [name: string, value: number, labels: Labels | undefined][] = [];
  readonly #misuse = new Counter({
    name: `${PREFIX}meter_misuse_total`,
    help: "Observations that did not fit the labels or the kind of their metric",
    registers: [this.registry],
  });

  /** Sets the help text of a metric; to be called before its first use. */
  describe(name: string, help: string): void {
    this.#help.set(name, help);
  }

  /** Counters are exported with `_total` at the end, as Prometheus expects. */
  count(name: string, by = 1, labels?: Labels): void {
    try {
      let counter = this.#counters.get(name);
      if (counter === undefined) {
        counter = new Counter(this.#options(name.endsWith("_total") ? name : `${name}_total`, name, labels));
        this.#counters.set(name, counter);
      }
      if (labels === undefined) counter.inc(by);
      else counter.inc(labels, by);
    } catch {
      this.#misuse.inc();
    }
  }

  gauge(name: string, value: number, labels?: Labels): void {
    if (MS.test(name)) return this.gauge(inSeconds(name), value / 1_000, labels);
    try {
      let gauge = this.#gauges.get(name);
      if (gauge === undefined) {
        gauge = new Gauge(this.#options(name, name, labels));
        this.#gauges.set(name, gauge);
      }
      if (labels === undefined) gauge.set(value);
      else gauge.set(labels, value);
    } catch {
      this.#misuse.inc();
    }
  }

  forget(name: string, labels: Labels): void {
    this.#gauges.get(inSeconds(name))?.remove(labels);
  }

  /** Shows a counter that is kept elsewhere, under exactly this name. */
  total(name: string, value: number): void {
    let counter = this.#counters.get(name);
    if (counter === undefined) {
      counter = new Counter(this.#options(name, name, undefined));
      this.#counters.set(name, counter);
    }
    counter.reset();
    counter.inc(value);
  }

  observe(name: string, value: number, labels?: Labels): void {
    if (this.#observed.push([name, value, labels]) === OBSERVED_MAX) this.#sortObserved();
  }

  #sortObserved(): void {
    for (const [name, value, labels] of this.#observed.splice(0)) {
      if (MS.test(name)) this.#observe(inSeconds(name), value / 1_000, labels, DURATION_BUCKETS_S);
      else this.#observe(name, value, labels, DURATION_BUCKETS_MS);
    }
  }

  #observe(name: string, value: number, labels: Labels | undefined, buckets: number[]): void {
    try {
      let histogram = this.#histograms.get(name);
      if (histogram === undefined) {
        histogram = new Histogram({ ...this.#options(name, name, labels), buckets });
        this.#histograms.set(name, histogram);
      }
      if (labels === undefined) histogram.observe(value);
      else histogram.observe(labels, value);
    } catch {
      this.#misuse.inc();
    }
  }

  /** All metrics in Prometheus text form. */
  text(): Promise<string> {
    this.#sortObserved();
    return this.registry.metrics();
  }

  #helpOf(name: string): string {
    const same = [name, name.replace(/_seconds$/, "_ms"), name.replace(/_total$/, "")];
    return same.map((each) => this.#help.get(each)).find(Boolean) ?? name.replaceAll("_", " ");
  }

  #options(exported: string, name: string, labels: Labels | undefined) {
    return {
      name: PREFIX + exported,
      help: this.#helpOf(name),
      labelNames: labels === undefined ? [] : Object.keys(labels),
      registers: [this.registry],
    };
  }
}
