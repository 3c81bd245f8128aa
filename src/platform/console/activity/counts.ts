import { DURATION_BOUNDS_MS, type OperationTotals, OUTCOMES } from '../../../app/runtime/base/operations.js'

/** The outcomes and durations of some calls. They can be fractions, because a reading is spread over the time it covers. */
export class Counts {
  readonly outcomes = { ok: 0, rejected: 0, refused: 0, failed: 0, cancelled: 0 }
  readonly buckets: number[] = new Array(DURATION_BOUNDS_MS.length + 1).fill(0)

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

  add({ outcomes, buckets }: Totals, factor = 1): void {
    for (const outcome of OUTCOMES) this.outcomes[outcome] += factor * outcomes[outcome]
    for (const [at, count] of buckets.entries()) this.buckets[at]! += factor * count
  }

  /** Interpolates within a bucket, like `histogram_quantile` of Prometheus. Returns null if nothing was timed. */
  quantileMs(quantile: number): number | null {
    let rank = quantile * this.buckets.reduce((a, b) => a + b, 0)
    for (const [at, count] of this.buckets.entries()) {
      const lower = DURATION_BOUNDS_MS[at - 1] ?? 0
      const upper = DURATION_BOUNDS_MS[at] ?? lower
      if (count > 0 && rank <= count) return lower + ((upper - lower) * rank) / count
      rank -= count
    }
    return null
  }
}

export type Totals = Pick<OperationTotals, 'outcomes' | 'buckets'>
