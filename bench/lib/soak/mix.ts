import { forEachConcurrently } from '../load.js'

/** A few calls that leave no more live data behind than they found, once the fixed keys exist. */
export interface Scenario {
  readonly name: string
  /** How often it runs, relative to the others. */
  readonly weight: number
  /** The number of API calls that one run makes. */
  readonly operations: number
  /** `n` counts the runs of this scenario, so it makes ids that were never used. */
  run(n: number): Promise<unknown>
}

const BURST_CALLS = 100

/** Returns a scenario that makes many cheap calls at once. The client batches them, which shortens the benchmark. */
export function burst(name: string, weight: number, call: Scenario['run']): Scenario {
  const run = (n: number) => Promise.all(Array.from({ length: BURST_CALLS }, (_, at) => call(n * BURST_CALLS + at)))
  return { name: `${BURST_CALLS} ${name}`, weight, operations: BURST_CALLS, run }
}

/** Runs scenarios in the proportions of their weights, evenly interleaved. Each runs once at the start. */
export class Mix {
  readonly #entries: { readonly scenario: Scenario; runs: number }[]
  readonly #failures = new Map<string, number>()

  constructor(scenarios: readonly Scenario[]) {
    this.#entries = scenarios.map((scenario) => ({ scenario, runs: 0 }))
  }

  get runs(): [name: string, runs: number][] {
    return this.#entries.map(({ scenario, runs }) => [scenario.name, runs])
  }

  get failures(): string[] {
    return [...this.#failures].map(([name, count]) => `"${name}" failed ${count} times`)
  }

  async run({ operations, concurrency }: { operations: number; concurrency: number }): Promise<void> {
    let started = 0
    const work = async () => {
      while (started < operations) {
        const next = this.#entries.reduce((a, b) => (b.runs / b.scenario.weight < a.runs / a.scenario.weight ? b : a))
        const n = next.runs++
        started += next.scenario.operations
        await next.scenario.run(n).catch((error) => this.#onFailure(next.scenario, error))
      }
    }
    await forEachConcurrently(concurrency, work, concurrency)
  }

  /** A failure does not end the load, so that a long run still yields its samples. */
  #onFailure({ name }: Scenario, error: unknown): void {
    const count = this.#failures.get(name) ?? 0
    if (count === 0) console.error(`"${name}" failed:`, error)
    this.#failures.set(name, count + 1)
  }
}
