import type { Operation } from '../../test/histories/linearizability.js'

/** The effect of one client call on one key. */
export type KeyOperation = Operation extends infer Each
  ? Each extends Operation
    ? Omit<Each, 'client' | 'invoke' | 'complete' | 'status'>
    : never
  : never

/** One attempt of a call that may span keys. An attempt that was retried has failed. */
export interface TransactionAttempt {
  readonly workload: string
  readonly name: string
  readonly status: Operation['status']
  readonly invoke: number
  readonly complete: number
  /** The value that was read from each key. */
  readonly reads: Record<string, unknown>
  /** The amount or element that was added to each key. */
  readonly writes: Record<string, number>
  /** A lower bound, because splits during the run are not considered. */
  readonly rangesWritten: number
}

/** Operation counts of one workload. */
export interface OperationCounts {
  ok: number
  reads: number
  writes: number
  /** Number of writes with unknown outcome. */
  unknown: number
  /** Number of acknowledged transactions that wrote to several ranges. */
  crossRange: number
  readonly okByKey: Map<string, number>
}

/**
 * The history of a run: the operations of all clients, in order of completion. All clients are in this process, so
 * times come from one monotonic clock, in nanoseconds since the history began. No two times are equal, except that the
 * operations of one multi-key call share their invocation time.
 */
export class HistoryRecorder {
  readonly operations: Operation[] = []
  readonly transactions: TransactionAttempt[] = []
  readonly #startNs = process.hrtime.bigint()
  #lastNs = 0
  #lastClient = 0
  /** Number of failed calls by error code. */
  readonly errors = new Map<string, number>()
  readonly #countsByWorkload = new Map<string, OperationCounts>()

  /** The live counts of one workload, which is identified by its key prefix. */
  counts(workload: string): OperationCounts {
    let counts = this.#countsByWorkload.get(workload)
    if (counts === undefined) {
      counts = { ok: 0, reads: 0, writes: 0, unknown: 0, crossRange: 0, okByKey: new Map() }
      this.#countsByWorkload.set(workload, counts)
    }
    return counts
  }

  /** The sum over all workloads. */
  total(): OperationCounts {
    const sum: OperationCounts = { ok: 0, reads: 0, writes: 0, unknown: 0, crossRange: 0, okByKey: new Map() }
    for (const { ok, reads, writes, unknown, crossRange, okByKey } of this.#countsByWorkload.values()) {
      sum.ok += ok
      sum.reads += reads
      sum.writes += writes
      sum.unknown += unknown
      sum.crossRange += crossRange
      for (const [key, count] of okByKey) sum.okByKey.set(key, count)
    }
    return sum
  }

  /** Returns the current time, which is greater than every time returned before. */
  now(): number {
    this.#lastNs = Math.max(Number(process.hrtime.bigint() - this.#startNs), this.#lastNs + 1)
    return this.#lastNs
  }

  /** Allocates a client id (a "process" in Jepsen). A client needs a new id after each indeterminate operation. */
  newClient(): number {
    return ++this.#lastClient
  }

  /** Records an operation that has just completed, and returns its index in the history. */
  add(
    invocation: { client: string | number; invoke: number; status: Operation['status'] },
    call: KeyOperation,
  ): number {
    this.#count(invocation.status, call)
    this.operations.push({ ...call, ...invocation, complete: this.now() } as Operation)
    return this.operations.length - 1
  }

  addTransaction(attempt: TransactionAttempt): void {
    const { workload, status, rangesWritten } = attempt
    this.transactions.push(attempt)
    const counts = this.counts(workload)
    counts[rangesWritten === 0 ? 'reads' : 'writes']++
    if (status === 'info') counts.unknown++
    if (status !== 'ok') return
    counts.ok++
    if (rangesWritten > 1) counts.crossRange++
    for (const key of Object.keys({ ...attempt.reads, ...attempt.writes }))
      counts.okByKey.set(key, (counts.okByKey.get(key) ?? 0) + 1)
  }

  countError(code: string): void {
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1)
  }

  #count(status: Operation['status'], { key, op }: KeyOperation): void {
    const counts = this.counts(key.slice(0, key.indexOf('/')))
    if (op === 'get') counts.reads++
    else counts.writes++
    if (status === 'info') counts.unknown++
    if (status !== 'ok') return
    counts.ok++
    counts.okByKey.set(key, (counts.okByKey.get(key) ?? 0) + 1)
  }
}
