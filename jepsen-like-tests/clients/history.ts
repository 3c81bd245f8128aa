import type { Operation } from '../../src/testing/index.js'

/** The effect of one client call on one key. */
export type Call = Operation extends infer Each
  ? Each extends Operation
    ? Omit<Each, 'client' | 'invoke' | 'complete' | 'status'>
    : never
  : never

/** Counts the operations of one workload. */
export interface Tally {
  ok: number
  reads: number
  writes: number
  /** Number of writes with unknown outcome. */
  unknown: number
  readonly okByKey: Map<string, number>
}

/**
 * The operations of all clients of a run, in the order in which they ended. All clients are in this process. Times are
 * in nanoseconds from the start of the log, on one monotonic clock, and no two are equal, except that the parts of one
 * call with several keys begin at the same time.
 */
export class HistoryLog {
  readonly operations: Operation[] = []
  readonly #beginNs = process.hrtime.bigint()
  #lastNs = 0
  #lastClient = 0
  /** Number of failed calls by error code. */
  readonly errors = new Map<string, number>()
  readonly #tallies = new Map<string, Tally>()

  /** The counts of one workload. */
  tally(workload: string): Tally {
    let tally = this.#tallies.get(workload)
    if (tally === undefined) {
      tally = { ok: 0, reads: 0, writes: 0, unknown: 0, okByKey: new Map() }
      this.#tallies.set(workload, tally)
    }
    return tally
  }

  /** The sum over all workloads. */
  total(): Tally {
    const sum: Tally = { ok: 0, reads: 0, writes: 0, unknown: 0, okByKey: new Map() }
    for (const { ok, reads, writes, unknown, okByKey } of this.#tallies.values()) {
      sum.ok += ok
      sum.reads += reads
      sum.writes += writes
      sum.unknown += unknown
      for (const [key, count] of okByKey) sum.okByKey.set(key, count)
    }
    return sum
  }

  /** The current position on the real-time axis. */
  now(): number {
    this.#lastNs = Math.max(Number(process.hrtime.bigint() - this.#beginNs), this.#lastNs + 1)
    return this.#lastNs
  }

  /** A new client number, for a new client and for one that does not know the outcome of its last call. */
  newClient(): number {
    return ++this.#lastClient
  }

  /** A call has ended now. Returns its position in the history. */
  add(what: { client: string | number; invoke: number; status: Operation['status'] }, call: Call): number {
    this.#count(what.status, call)
    this.operations.push({ ...call, ...what, complete: this.now() } as Operation)
    return this.operations.length - 1
  }

  failed(code: string): void {
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1)
  }

  #count(status: Operation['status'], { key, op }: Call): void {
    const tally = this.tally(key.slice(0, key.indexOf('/')))
    if (op === 'get') tally.reads++
    else tally.writes++
    if (status === 'info') tally.unknown++
    if (status !== 'ok') return
    tally.ok++
    tally.okByKey.set(key, (tally.okByKey.get(key) ?? 0) + 1)
  }
}
