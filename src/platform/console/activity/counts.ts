import { DURATION_BOUNDS_MS, type OperationTotals, OUTCOMES } from '../../../app/runtime/base/operations.js'

/** The outcomes and durations of some calls. They can be fractions, because a reading is spread over the time it covers. */
export class Counts {
  readonly outcomes = { ok: 0, rejected: 0, refused: 0, failed: 0, cancelled: 0 }
  /** Only those from `#firstBucket` to the last that is in use, because a history has thousands of these objects. */
  readonly buckets: number[] = []
  #firstBucket = 0

  static sum(parts: Iterable<Totals | undefined>): Counts {
    const sum = new Counts()
    for (const part of parts) if (part !== undefined) sum.add(part)
    return sum
  }

  /** If a count has fallen, its source has started again from zero. */
  static between(before: Totals | undefined, after: Totals): Counts {
    const increase = Counts.sum([after])
    if (before === undefined) return increase
    const hasReset = OUTCOMES.some((outcome) => after.outcomes[outcome] < before.outcomes[outcome])
    if (!hasReset) increase.add(before, -1)
    return increase
  }

  get total(): number {
    return OUTCOMES.reduce((sum, outcome) => sum + this.outcomes[outcome], 0)
  }

  /** The share of failures among the answers, as in `FAILURE_RULE`. */
  get failedShare(): number {
    const { ok, rejected, failed } = this.outcomes
    return failed > 0 ? failed / (ok + rejected + failed) : 0
  }

  add(part: Totals, factor = 1): void {
    for (const outcome of OUTCOMES) this.outcomes[outcome] += factor * part.outcomes[outcome]
    const firstBucket = part instanceof Counts ? part.#firstBucket : 0
    for (const [at, count] of part.buckets.entries())
      if (count !== 0) this.#addToBucket(firstBucket + at, factor * count)
  }

  #addToBucket(bucket: number, count: number): void {
    const { buckets } = this
    if (buckets.length === 0) this.#firstBucket = bucket
    for (; this.#firstBucket > bucket; this.#firstBucket--) buckets.unshift(0)
    while (this.#firstBucket + buckets.length <= bucket) buckets.push(0)
    buckets[bucket - this.#firstBucket]! += count
  }

  /** Interpolates within a bucket, like `histogram_quantile` of Prometheus. Returns null if nothing was timed. */
  quantileMs(quantile: number): number | null {
    let rank = quantile * this.buckets.reduce((a, b) => a + b, 0)
    for (const [at, count] of this.buckets.entries()) {
      const lower = DURATION_BOUNDS_MS[this.#firstBucket + at - 1] ?? 0
      const upper = DURATION_BOUNDS_MS[this.#firstBucket + at] ?? lower
      if (count > 0 && rank <= count) return lower + ((upper - lower) * rank) / count
      rank -= count
    }
    return null
  }
}

export type Totals = Pick<OperationTotals, 'outcomes' | 'buckets'>
