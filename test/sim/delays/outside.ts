/** The world outside the app, which sees what the code of steps really does, and when. */
import { NonRetryableError, type TaskContext } from '../../../src/app/index.js'
import { ON_PURPOSE } from '../entities/model.js'
import type { World } from '../entities/world.js'
import type { Cue } from './script.js'

export const POOL_CONCURRENCY = 3
export const RATE = { count: 3, per: 600 }
/** Hosts estimate the cluster's time, so a limiter that moves to another host may see it jump. */
const CLOCK_ERROR_MS = 100
const GATE_POLL_MS = 100

export type LimitName = 'pool' | 'pace'

/** What a program asks of the body of a step. */
export interface Job {
  /** Identifies the piece of work within its scenario. */
  readonly site: string
  readonly durationMs: number
  readonly limits?: readonly LimitName[]
  readonly gate?: string
  /** Its first attempt fails, and is retried without an operator. */
  readonly isFlaky?: boolean
  readonly declines?: 'never' | 'once' | 'always'
}

export interface Gate {
  readonly obeysSignal: boolean
  isReached: boolean
  isOpen: boolean
}

/** Checks the limits at the moments when the code of steps begins. */
export class LimitChecker {
  readonly #world: World
  readonly #inPool = new Set<{ readonly label: string }>()
  #paced: { readonly label: string; readonly atMs: number }[] = []
  /** The runs of the workflow 'exclusive', in the order of their first steps. */
  readonly #exclusive: string[] = []

  constructor(world: World) {
    this.#world = world
  }

  /** Returns the function to call when the code has ended. */
  begin({ workflow, runId }: TaskContext, { site, limits = [] }: Job): () => void {
    if (workflow === 'exclusive') this.#checkExclusive(runId)
    const { nowMs } = this.#world.cluster
    const usage = { label: `${runId} ${site}`, atMs: nowMs }
    if (limits.includes('pool')) {
      this.#inPool.add(usage)
      this.#check('pool', [...this.#inPool], POOL_CONCURRENCY)
    }
    if (limits.includes('pace')) {
      this.#paced = [...this.#paced.filter(({ atMs }) => atMs + RATE.per - CLOCK_ERROR_MS > nowMs), usage]
      this.#check('pace', this.#paced, RATE.count)
    }
    return () => void this.#inPool.delete(usage)
  }

  #checkExclusive(runId: string): void {
    if (!this.#exclusive.includes(runId)) this.#exclusive.push(runId)
    if (this.#exclusive.length > 1) this.#world.count('limit reached: solo')
    const newest = this.#exclusive.at(-1)
    if (newest !== runId) this.#world.report([`the runs ${runId} and ${newest} have overlapped under a limit of one`])
  }

  #check(name: LimitName, usages: readonly object[], allowed: number): void {
    if (usages.length === allowed) this.#world.count(`limit reached: ${name}`)
    if (usages.length > allowed) this.#world.report([`the limit ${name} was exceeded by ${JSON.stringify(usages)}`])
  }
}

/** The outside world of one run. */
export class Outside {
  /** One entry for each call of a body, so that a repeated attempt shows. */
  readonly effects: string[] = []
  readonly compensations: string[] = []
  readonly gates = new Map<string, Gate>()
  /** Is called when there may be something new for the script to see. */
  onProgress = () => {}
  readonly #world: World
  readonly #limits: LimitChecker

  constructor(world: World, limits: LimitChecker, script: readonly Cue[]) {
    this.#world = world
    this.#limits = limits
    for (const { at } of script) {
      if (at.type !== 'gate') continue
      this.gates.set(at.gate, { obeysSignal: at.obeysSignal === true, isReached: false, isOpen: false })
    }
  }

  async work(step: TaskContext, job: Job): Promise<void> {
    const { site, durationMs, gate, declines, isFlaky } = job
    const isFirstAttempt = !this.effects.includes(site)
    this.effects.push(site)
    const end = this.#limits.begin(step, job)
    try {
      await this.#world.sleep(durationMs)
      await this.#pass(step, this.gates.get(gate ?? ''))
    } finally {
      end()
      this.onProgress()
    }
    if (declines === 'always' || (declines === 'once' && isFirstAttempt)) throw new NonRetryableError(ON_PURPOSE)
    if (isFlaky && isFirstAttempt) throw new Error(ON_PURPOSE)
  }

  /** Records a command or a transaction. Its code may be called again, and the store applies it only once. */
  apply(site: string): void {
    if (!this.effects.includes(site)) this.effects.push(site)
  }

  async #pass(step: TaskContext, gate: Gate | undefined): Promise<void> {
    if (gate === undefined || gate.isOpen) return
    gate.isReached = true
    this.onProgress()
    const isBlocked = () => (gate.obeysSignal ? !step.signal.aborted : !gate.isOpen)
    while (isBlocked()) await this.#world.sleep(GATE_POLL_MS)
    if (gate.obeysSignal) step.signal.throwIfAborted()
  }
}
