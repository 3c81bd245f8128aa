/** Gets the rows for an entity's timers: for those that have `reads`, and for the sweeps of expired rows. */
import { maybeExpireRows, Sweep, trimForSweep } from '../../../model/entity/collections/expiry.js'
import { HANDLER_ROWS_MAX, LISTED_BYTES_MAX } from '../../../model/entity/collections/limits.js'
import { ReadPlan } from '../../../model/entity/collections/reads.js'
import { type Address, isQueue } from '../../../model/entity/collections/rows.js'
import type { EntityMachine, Transition } from '../../../model/entity/machine.js'
import { parseTimerName } from '../../../model/entity/pending/timers.js'
import type { Invocation } from '../../base/ports.js'
import type { HandlerGuard } from '../handler-guard.js'
import { type EntityWithRows, RowLoader, type WantedRows } from './loader.js'

/** After a read has failed, or the host was full, the timers wait this long. */
const RETRY_MS = 1_000
/** Ticks can keep changing the keys of a timer. It then lets requests go on after this many reads, and waits too. */
const READS_MAX = 16

export interface EntityWithTimerRows extends EntityWithRows {
  readonly guard: HandlerGuard
  record(machine: EntityMachine, transition: Transition): void
  processPendingWork(): void
}

/** Fires a timer whose rows have arrived. */
export type FireTimer = () => Transition

export function timerInvocation(name: string): Invocation {
  return { handler: `the timer ${parseTimerName(name).handler}`, input: name, isScheduled: true }
}

/** An entity has one of these for its handlers, and one for its sweeps, so that neither holds up the other. */
export class TimerRows {
  /** The cluster time before which no read is tried. */
  retryAtMs = 0
  /** Whether a read has ended since the last call of `prepare`. */
  hasUnusedRead = false
  readonly #entity: EntityWithTimerRows
  readonly #loader: RowLoader
  /** By the name of the timer. */
  readonly #plans = new Map<string, ReadPlan>()
  /** The number of reads for the handler that is next. */
  #reads = 0

  constructor(entity: EntityWithTimerRows) {
    this.#entity = entity
    this.#loader = new RowLoader(entity)
  }

  get isReading(): boolean {
    return this.#loader.isReading
  }

  /**
   * Returns null if the timer has to wait: for a read, which calls `processPendingWork`, or until `retryAtMs`.
   *
   * @param later - The due timers that follow. Their rows are read together with those of this one.
   */
  prepare(machine: EntityMachine, name: string, nowMs: number, later: Iterable<string>): FireTimer | null {
    if (this.isReading) return null
    this.hasUnusedRead = false
    return isQueue(name) ? this.#prepareSweep(machine, name, nowMs) : this.#prepareHandler(machine, name, nowMs, later)
  }

  /** Frees the rows and lets requests go on, unless a read is in progress. */
  maybeRelease(): void {
    if (this.isReading) return
    this.hasUnusedRead = false
    this.#reads = 0
    this.#plans.clear()
    this.#loader.release()
    this.#entity.openRows().release(this)
  }

  #prepareSweep(machine: EntityMachine, queue: string, nowMs: number): FireTimer | null {
    const { load } = this.#loader
    for (;;) {
      const sweep = new Sweep(queue, machine.positions, load)
      if (load.hasAll(sweep.addresses)) return () => sweep.take(machine, nowMs)
      const wanted = { needed: sweep.addresses, bytesMax: Number.POSITIVE_INFINITY, trim: trimForSweep }
      if (this.#mustWaitFor(machine, wanted, nowMs)) return null
    }
  }

  #prepareHandler(machine: EntityMachine, name: string, nowMs: number, later: Iterable<string>): FireTimer | null {
    const { load } = this.#loader
    const plan = this.#planOf(machine, name, nowMs)
    if (plan === undefined) return () => machine.fireTimer(name, nowMs)
    let prepared = plan.prepare(load)
    // Drop the rows of the timers that have fired, or a backlog could load far more than one handler may.
    if (prepared === null && this.#reads === 0) this.#loader.release()
    if (prepared === null && this.#reads >= READS_MAX) this.retryAtMs = nowMs + RETRY_MS
    while (prepared === null) {
      const wanted = { needed: plan.addresses, bytesMax: LISTED_BYTES_MAX, ahead: this.#rowsOf(machine, later, nowMs) }
      if (this.#mustWaitFor(machine, wanted, nowMs)) {
        if (this.isReading) {
          this.#reads++
          plan.onRead(machine)
          this.#entity.openRows().hold(this)
        }
        return null
      }
      prepared = plan.prepare(load)
    }
    this.#reads = 0
    const expiry = 'rows' in prepared ? maybeExpireRows(machine, prepared.rows, nowMs) : null
    if (expiry !== null) this.#entity.record(machine, expiry)
    return () => machine.fireTimer(name, nowMs, prepared)
  }

  #rowsOf(machine: EntityMachine, timers: Iterable<string>, nowMs: number): Address[] {
    const addresses: Address[] = []
    for (const name of timers) {
      if (addresses.length >= HANDLER_ROWS_MAX || this.#entity.shard.host.ports.scheduler.mustYield) break
      addresses.push(...(this.#planOf(machine, name, nowMs)?.addresses.values() ?? []))
    }
    return addresses
  }

  /** Returns undefined if the timer has no `reads`, or is quarantined. */
  #planOf(machine: EntityMachine, name: string, nowMs: number): ReadPlan | undefined {
    const { guard } = this.#entity
    const { handler, key } = parseTimerName(name)
    const reads = machine.definition.timers.has(handler) ? machine.definition.reads.get(handler) : undefined
    if (reads === undefined) return undefined
    const invocation = timerInvocation(name)
    if (guard.quarantineErrorOf(invocation) !== null) return undefined
    const plan = this.#plans.getOrInsertComputed(name, () => new ReadPlan(reads, null, () => [key]))
    plan.update(machine, Math.max(machine.timeMs, nowMs), (code) => guard.run(code, invocation))
    return plan
  }

  #mustWaitFor(machine: EntityMachine, wanted: WantedRows, nowMs: number): boolean {
    if (nowMs < this.retryAtMs) return true
    if (this.#loader.isHostFull) {
      this.retryAtMs = nowMs + RETRY_MS
      return true
    }
    return this.#loader.fetch(machine, wanted, {
      done: () => {
        this.hasUnusedRead = true
        this.#entity.processPendingWork()
      },
      failed: () => {
        this.retryAtMs = this.#entity.shard.nowMs() + RETRY_MS
        this.maybeRelease()
        this.#entity.processPendingWork()
      },
    })
  }
}
