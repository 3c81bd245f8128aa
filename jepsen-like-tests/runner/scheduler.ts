import type { HistoryRecorder } from '../clients/history.js'
import type { UnexpectedExit } from '../cluster/exits.js'
import type { NodeProcess } from '../cluster/processes.js'
import type { ActiveFault, Nemesis, NemesisContext, NemesisFamily } from '../nemeses/types.js'
import { between, pick } from './random.js'

const FAULT_MS = { from: 1_000, to: 3_500 }
const PAUSE_MS = { from: 200, to: 1_500 }
/** Probability that a second nemesis of another family is active at the same time. */
const OVERLAP_PROBABILITY = 0.3
/** The delay after a fault that could not be injected. */
const RETRY_MS = 200
/**
 * Most faults wait until clients make progress again, because a fault reveals little in a cluster that is already down.
 * The remaining faults deliberately interrupt a recovery.
 */
const PROGRESS_WAIT = { probability: 0.8, calls: 60, withinMs: 20_000, pollIntervalMs: 100 }

/** A line of faults.jsonl. Its times use the history's clock. */
export interface FaultRecord {
  readonly nemesis: string
  readonly description: string
  readonly start_ns: number
  /** When healing finished. */
  end_ns: number
}

/**
 * Decides when each nemesis runs, like a nemesis generator in Jepsen. It injects and heals one fault after another, and
 * sometimes two of different families concurrently.
 */
export class NemesisScheduler {
  readonly faults: FaultRecord[] = []
  readonly #nemeses: readonly Nemesis[]
  readonly #context: NemesisContext
  readonly #history: HistoryRecorder
  /** The nemeses that have not run in this round. Each one runs once before any is repeated. */
  #remaining: Nemesis[] = []
  /** The nemeses that could not inject their fault, and get one more attempt in this round. */
  readonly #retrying = new Set<Nemesis>()
  readonly #allowedExits: (NonNullable<ActiveFault['mayExit']> & { readonly sinceMs: number })[] = []
  #isStopped = false
  #faultMs = 0
  #activeCount = 0
  #activeSinceMs = 0
  readonly #wait: (ms: number) => Promise<void>
  readonly #successfulCalls: () => number
  readonly #onInjected: (fault: FaultRecord) => void

  constructor(options: {
    nemeses: readonly Nemesis[]
    context: NemesisContext
    history: HistoryRecorder
    /** Number of successful client calls. */
    successfulCalls: () => number
    /** Called after each fault is injected. */
    onInjected?: (fault: FaultRecord) => void
    /** Replaces the real timer in tests. */
    wait?: (ms: number) => Promise<void>
  }) {
    this.#nemeses = options.nemeses
    this.#context = options.context
    this.#history = options.history
    this.#successfulCalls = options.successfulCalls
    this.#onInjected = options.onInjected ?? (() => {})
    this.#wait = options.wait ?? ((ms) => new Promise((resolve) => setTimeout(resolve, ms)))
  }

  /** The total time during which at least one fault was active, excluding the time spent healing. */
  get faultMs(): number {
    return this.#faultMs + (this.#activeCount > 0 ? performance.now() - this.#activeSinceMs : 0)
  }

  /** How often each nemesis took effect. */
  counts(): Record<string, number> {
    const counts = Object.fromEntries(this.#nemeses.map(({ name }) => [name, 0]))
    for (const { nemesis } of this.faults) counts[nemesis]!++
    return counts
  }

  /** Nemeses that never took effect, so the run proves nothing about them. */
  get neverInjected(): string[] {
    return Object.entries(this.counts()).flatMap(([name, count]) => (count === 0 ? [name] : []))
  }

  /**
   * Whether any earlier fault explains a node's exit. Healed faults count, because corruption may be found much later.
   */
  explainsExit(node: NodeProcess, { atMs, reason }: UnexpectedExit): boolean {
    return this.#allowedExits.some(
      ({ nodes, pattern, sinceMs }) => nodes.includes(node) && sinceMs <= atMs && pattern.test(reason),
    )
  }

  /**
   * Injects faults until `stop` is called, and resolves when all are healed. Calls `supervise` before and after each.
   */
  async run(supervise: () => void): Promise<void> {
    const { random } = this.#context
    while (!this.#isStopped && this.#nemeses.length > 0) {
      supervise()
      const first = this.#next(null)!
      const second = random() < OVERLAP_PROBABILITY ? this.#next(first.family) : null
      const injected = await Promise.all(
        [first, ...(second === null ? [] : [second])].map((each) => this.#injectAndHeal(each)),
      )
      supervise()
      await this.#wait(injected.includes(true) ? between(random, PAUSE_MS) : RETRY_MS)
      if (random() < PROGRESS_WAIT.probability) await this.#waitForProgress()
    }
  }

  async #waitForProgress(): Promise<void> {
    const target = this.#successfulCalls() + PROGRESS_WAIT.calls
    for (let waitedMs = 0; !this.#isStopped && this.#successfulCalls() < target && waitedMs < PROGRESS_WAIT.withinMs;) {
      await this.#wait(PROGRESS_WAIT.pollIntervalMs)
      waitedMs += PROGRESS_WAIT.pollIntervalMs
    }
  }

  /** Starts no more faults. */
  stop(): void {
    this.#isStopped = true
  }

  /** Picks the next nemesis outside `excludedFamily`, or returns null if this round has none left. */
  #next(excludedFamily: NemesisFamily | null): Nemesis | null {
    if (this.#remaining.length === 0) this.#remaining = [...this.#nemeses]
    const candidates = this.#remaining.filter(({ family }) => family !== excludedFamily)
    if (candidates.length === 0) return null
    const chosen = pick(this.#context.random, candidates)
    this.#remaining = this.#remaining.filter((nemesis) => nemesis !== chosen)
    return chosen
  }

  async #injectAndHeal(nemesis: Nemesis): Promise<boolean> {
    const start_ns = this.#history.now()
    const sinceMs = performance.now()
    const active = await nemesis.inject(this.#context)
    if (active === null) {
      if (this.#retrying.delete(nemesis)) return false
      this.#retrying.add(nemesis)
      this.#remaining.push(nemesis)
      return false
    }
    this.#retrying.delete(nemesis)
    if (active.mayExit !== undefined) this.#allowedExits.push({ ...active.mayExit, sinceMs })
    const fault: FaultRecord = { nemesis: nemesis.name, description: active.description, start_ns, end_ns: start_ns }
    this.faults.push(fault)
    this.#onInjected(fault)
    if (this.#activeCount++ === 0) this.#activeSinceMs = performance.now()
    await this.#wait(between(this.#context.random, FAULT_MS))
    // Healing can be slow (a rolling restart, for example). It does not count as fault time, or it would leave less
    // time for the other nemeses.
    if (--this.#activeCount === 0) this.#faultMs += performance.now() - this.#activeSinceMs
    await active.heal()
    fault.end_ns = this.#history.now()
    return true
  }
}
