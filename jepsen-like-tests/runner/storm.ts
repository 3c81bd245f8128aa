import type { OwnEnd } from '../cluster/ends.js'
import type { HistoryLog } from '../clients/history.js'
import type { Family, Nemesis, NemesisContext, Strike } from '../nemeses/types.js'
import type { NodeProcess } from '../cluster/processes.js'
import { between, pick } from './random.js'

const FAULT_MS = { from: 1_000, to: 3_500 }
const CALM_MS = { from: 200, to: 1_500 }
/** Probability that a second nemesis of another family is active at the same time. */
const SECOND_SHARE = 0.3
/** Delay after a fault that was not possible. */
const RETRY_MS = 200
/**
 * Most faults begin only when clients have been served again, as a fault in a cluster that is down shows little. The
 * others disturb a recovery.
 */
const SERVED = { share: 0.8, calls: 60, withinMs: 20_000, lookEveryMs: 100 }

/** A fault, with times in nanoseconds of the history. */
export interface FaultLine {
  readonly nemesis: string
  readonly what: string
  readonly start_ns: number
  /** When the fault had ended completely. */
  end_ns: number
}

/** Causes one fault after another, sometimes two of different families at once, and ends each of them. */
export class Storm {
  readonly faults: FaultLine[] = []
  readonly #nemeses: readonly Nemesis[]
  readonly #context: NemesisContext
  readonly #history: HistoryLog
  /** Nemeses whose turn in this round is yet to come: each one is used once before any is repeated. */
  #due: Nemesis[] = []
  /** Nemeses that were not possible at their turn, and get a second one in this round. */
  readonly #again = new Set<Nemesis>()
  readonly #mayEnd: (NonNullable<Strike['mayEnd']> & { readonly sinceMs: number })[] = []
  #isOver = false
  #faultMs = 0
  #inForce = 0
  #sinceMs = 0
  readonly #wait: (ms: number) => Promise<void>
  readonly #served: () => number
  readonly #struck: (fault: FaultLine) => void

  constructor(options: {
    nemeses: readonly Nemesis[]
    context: NemesisContext
    history: HistoryLog
    /** Number of successful client calls. */
    served: () => number
    /** Called with each fault that takes effect. Default: not called. */
    struck?: (fault: FaultLine) => void
    /** Default: uses a timer. */
    wait?: (ms: number) => Promise<void>
  }) {
    this.#nemeses = options.nemeses
    this.#context = options.context
    this.#history = options.history
    this.#served = options.served
    this.#struck = options.struck ?? (() => {})
    this.#wait = options.wait ?? ((ms) => new Promise((resolve) => setTimeout(resolve, ms)))
  }

  /** Total time, in milliseconds, with at least one active fault that was not being ended yet. */
  get faultMs(): number {
    return this.#faultMs + (this.#inForce > 0 ? performance.now() - this.#sinceMs : 0)
  }

  /** How often each nemesis took effect. */
  counts(): Record<string, number> {
    const counts = Object.fromEntries(this.#nemeses.map(({ name }) => [name, 0]))
    for (const { nemesis } of this.faults) counts[nemesis]!++
    return counts
  }

  /** Nemeses that never took effect, so the run proves nothing about them. */
  get unseen(): string[] {
    return Object.entries(this.counts()).flatMap(([name, count]) => (count === 0 ? [name] : []))
  }

  /** Whether an earlier fault explains the end of the node. The damage to a disk may be noticed long after the fault. */
  explains(node: NodeProcess, { atMs, said }: OwnEnd): boolean {
    return this.#mayEnd.some(
      ({ nodes, saying, sinceMs }) => nodes.includes(node) && sinceMs <= atMs && saying.test(said),
    )
  }

  /**
   * Continues until `over` is called; resolves when all faults have ended. `lookAfter` is called before each fault and
   * at the end.
   */
  async run(lookAfter: () => void): Promise<void> {
    const { random } = this.#context
    while (!this.#isOver && this.#nemeses.length > 0) {
      lookAfter()
      const first = this.#next(null)!
      const second = random() < SECOND_SHARE ? this.#next(first.family) : null
      const struck = await Promise.all([first, ...(second === null ? [] : [second])].map((each) => this.#strike(each)))
      lookAfter()
      await this.#wait(struck.includes(true) ? between(random, CALM_MS) : RETRY_MS)
      if (random() < SERVED.share) await this.#untilServed()
    }
  }

  async #untilServed(): Promise<void> {
    const goal = this.#served() + SERVED.calls
    for (let waitedMs = 0; !this.#isOver && this.#served() < goal && waitedMs < SERVED.withinMs; ) {
      await this.#wait(SERVED.lookEveryMs)
      waitedMs += SERVED.lookEveryMs
    }
  }

  /** Starts no more faults. */
  over(): void {
    this.#isOver = true
  }

  /** null: all remaining nemeses are of that family. */
  #next(not: Family | null): Nemesis | null {
    if (this.#due.length === 0) this.#due = [...this.#nemeses]
    const fitting = this.#due.filter(({ family }) => family !== not)
    if (fitting.length === 0) return null
    const chosen = pick(this.#context.random, fitting)
    this.#due = this.#due.filter((nemesis) => nemesis !== chosen)
    return chosen
  }

  async #strike(nemesis: Nemesis): Promise<boolean> {
    const start_ns = this.#history.now()
    const sinceMs = performance.now()
    const strike = await nemesis.strike(this.#context)
    if (strike === null) {
      if (this.#again.delete(nemesis)) return false
      this.#again.add(nemesis)
      this.#due.push(nemesis)
      return false
    }
    this.#again.delete(nemesis)
    if (strike.mayEnd !== undefined) this.#mayEnd.push({ ...strike.mayEnd, sinceMs })
    const fault: FaultLine = { nemesis: nemesis.name, what: strike.what, start_ns, end_ns: start_ns }
    this.faults.push(fault)
    this.#struck(fault)
    if (this.#inForce++ === 0) this.#sinceMs = performance.now()
    await this.#wait(between(this.#context.random, FAULT_MS))
    // The time for ending a fault, such as an orderly restart of every node, does not count, so that it does not reduce
    // the time of other faults.
    if (--this.#inForce === 0) this.#faultMs += performance.now() - this.#sinceMs
    await strike.heal()
    fault.end_ns = this.#history.now()
    return true
  }
}
