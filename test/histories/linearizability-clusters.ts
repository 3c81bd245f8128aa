import type { CasOperation, Operation, PutOperation } from '../../src/testing/simulator/workload/operation.js'

type Write = PutOperation | CasOperation

/**
 * The operations of one key that concern one value. The term is Gibbons and Korach's, and has nothing to do with a
 * cluster of nodes.
 */
interface ValueCluster {
  /** Operations that wrote it or may have written it. */
  readonly writers: Write[]
  /** Operations that read it and did not change it. */
  readonly readers: Operation[]
  /** Conditional writes that replaced it or may have replaced it. */
  readonly successors: CasOperation[]
  /** Whether a failed compare-and-swap expected this value and did not report which value it found instead. */
  isDenied: boolean
}

/**
 * Simplifies the history of one key, to speed up the linearizability search. The result is linearizable if and only if
 * `history` is, but has fewer possible orders.
 *
 * If only one operation can have written a value, that write and the reads of the value must be consecutive in any
 * valid order. They form a cluster (Gibbons and Korach 1997). A compare-and-swap links two clusters into a chain, as in
 * put(1), get → 1, cas(1, 2), get → 2. No other write can come in between, so the rest of the history is affected only
 * by the time that the chain occupies.
 *
 * The chain must start by `begin`, the earliest return of its operations, and last until `end`, their latest call. So
 * it can be replaced:
 *
 * - If `end` <= `begin`, all its operations overlap, and can take effect at a single moment between the two. The chain
 *   becomes one write that is never read.
 * - If `begin` < `end`, the chain occupies the key for that interval, and need not do so for longer. It becomes a write
 *   at `begin` and a read at `end`.
 *
 * In both cases a valid order of either history yields one of the other. A chain is left for the search to decide if:
 *
 * - one of its values has several possible writers or successors, or its times contradict each other;
 * - its start overlaps a failed compare-and-swap that did not report the value it found. The replacement may start
 *   later than the chain, so that the previous value lasts longer, and only such an operation could notice that.
 */
export function condenseClusters(history: readonly Operation[]): Operation[] {
  return new HistoryCondenser(history).condense()
}

class HistoryCondenser {
  readonly #history: readonly Operation[]
  readonly #clusters = new Map<string, ValueCluster>()
  /** Failed compare-and-swaps that reveal which value the key did not have, but not which one it had. */
  readonly #failedWithoutValue: Operation[] = []
  /** Values that the key must have had, provided that each has only one possible writer. */
  readonly #needed = new Set<string>()
  readonly #condensed = new Set<Operation>()
  /** The replacements of the condensed operations. */
  readonly #replacements: Operation[] = []

  constructor(history: readonly Operation[]) {
    this.#history = history.filter(({ status }) => status !== 'fail')
    for (const operation of this.#history) this.#addOperation(operation)
    for (const [value, { readers, successors }] of this.#clusters) {
      if (readers.length > 0 || successors.some(({ status }) => status === 'ok')) this.#needed.add(value)
    }
    // If cas(1, 2) wrote a value that the key must have had, then the key must have had 1 too. The loop also visits the
    // values that it adds.
    for (const value of this.#needed) {
      for (const writer of this.#clusterOf(value).writers) {
        if (writer.op === 'cas' && writer.expect !== null) this.#needed.add(writer.expect)
      }
    }
  }

  condense(): Operation[] {
    for (const { writers } of this.#clusters.values()) {
      const [head] = writers
      if (head !== undefined && (head.op === 'put' || head.expect === null)) this.#condenseFrom(head)
    }
    const rest = this.#history.filter((operation) => !this.#condensed.has(operation) && !this.#isIrrelevant(operation))
    return [...this.#replacements, ...rest]
  }

  #addOperation(operation: Operation): void {
    if (operation.op === 'put') this.#clusterOf(operation.value).writers.push(operation)
    if (operation.op === 'get' && operation.status === 'ok' && operation.result !== null) {
      this.#clusterOf(operation.result).readers.push(operation)
    }
    if (operation.op !== 'cas') return
    const { status, expect, value, result, found } = operation
    if (status === 'info' || result) {
      this.#clusterOf(value).writers.push(operation)
      if (expect !== null) this.#clusterOf(expect).successors.push(operation)
    } else if (found === undefined || found === expect) {
      this.#failedWithoutValue.push(operation)
      if (expect !== null) this.#clusterOf(expect).isDenied = true
    } else if (found !== null) this.#clusterOf(found).readers.push(operation)
  }

  #clusterOf(value: string): ValueCluster {
    let cluster = this.#clusters.get(value)
    if (cluster === undefined) {
      cluster = { writers: [], readers: [], successors: [], isDenied: false }
      this.#clusters.set(value, cluster)
    }
    return cluster
  }

  /** Whether the write certainly took effect. The answer is valid only if its value has no other possible writer. */
  #isApplied({ status, value }: Write): boolean {
    return status === 'ok' || this.#needed.has(value)
  }

  /**
   * Whether this is a conditional write of unknown outcome whose value is never observed. Any valid order stays valid
   * without it.
   */
  #isIrrelevant(operation: Operation): boolean {
    if (operation.op !== 'cas' || operation.status === 'ok' || operation.expect === null) return false
    return !this.#needed.has(operation.value) && !this.#clusterOf(operation.expect).isDenied
  }

  /** Replaces the operations of the chain that begins with `head`, if this is possible. */
  #condenseFrom(head: Write): void {
    const members: Operation[] = []
    let begin = Number.POSITIVE_INFINITY
    let end = Number.NEGATIVE_INFINITY
    for (let writer: Write | undefined = head; writer !== undefined;) {
      const { writers, readers, successors, isDenied } = this.#clusterOf(writer.value)
      if (writers.length > 1 || isDenied) return
      members.push(writer, ...readers)
      end = Math.max(end, writer.invoke)
      let returned = writer.status === 'ok' ? writer.complete : Number.POSITIVE_INFINITY
      for (const { complete } of readers) returned = Math.min(returned, complete)
      // An operation of this cluster returned before an earlier one of the chain was called.
      if (returned < end) return
      begin = Math.min(begin, returned)
      for (const { invoke } of readers) end = Math.max(end, invoke)
      const next = successors.filter((successor) => this.#isApplied(successor))
      if (next.length > 1) return
      writer = next[0]
    }
    // The value is never observed, so there is nothing to condense. Also, a lone write of unknown outcome may not have
    // been applied.
    if (members.length === 1) return
    if (this.#failedWithoutValue.some(({ invoke, complete }) => invoke <= begin && complete >= head.invoke)) return
    for (const member of members) this.#condensed.add(member)
    this.#addReplacement(head, begin, end)
  }

  #addReplacement({ client, key, value, op }: Write, begin: number, end: number): void {
    const occupiesInterval = begin < end
    const timed = { client, key, status: 'ok', invoke: occupiesInterval ? begin : end, complete: begin } as const
    this.#replacements.push(
      op === 'put' ? { ...timed, op, value } : { ...timed, op, expect: null, value, result: true },
    )
    if (occupiesInterval) this.#replacements.push({ ...timed, op: 'get', result: value, invoke: end, complete: end })
  }
}
