/**
 * Decides which operations are failing on this host. The heartbeat carries the verdict to the console and the
 * CLI. The alert `HoldfastOperationFailing` applies the same rule to the same counters.
 *
 * The rule is per operation, because a busy view would hide a broken checkout. It is per host, because a rule over all
 * hosts would need their successes in the store, and would miss one broken host among many. In exchange, rare failures
 * that are spread over many hosts go unreported, and a verdict can outlast its cause by the length of the window.
 */

import type { FailingOperation } from '../../model/entity/rows.js'
import type { OperationKind, OperationStats, Tally } from './operations.js'

/** An operation is failing if at least `failuresMin` of its answers within the window were failures, and over `shareMax`. */
export const FAILURE_RULE = { windowMs: 300_000, failuresMin: 5, shareMax: 0.05 }

/**
 * These are retried, and their owner stores a failure that lasts. That is then a problem of its own, until the moment of
 * its repair.
 */
export const KINDS_WITH_STORED_FAILURES: readonly OperationKind[] = ['timer', 'tick', 'handler', 'load', 'consumer']

/** The window slides in steps of this length. */
const STEP_MS = 15_000
/** Bounds the size of a heartbeat. */
const REPORTED_MAX = 10

type Counts = Pick<FailingOperation, 'failed' | 'total'>

interface Snapshot {
  readonly atMs: number
  readonly counts: ReadonlyMap<Tally, Counts>
}

const NONE: Counts = { failed: 0, total: 0 }

/** Compares the cumulative counts with those of a window ago, so that counting a call needs no clock and no history. */
export class FailureWindow {
  readonly #stats: OperationStats
  /** Oldest first. The first is the newest one that was taken before the window began, or else the empty start. */
  readonly #snapshots: Snapshot[] = [{ atMs: Number.NEGATIVE_INFINITY, counts: new Map() }]

  constructor(stats: OperationStats) {
    this.#stats = stats
  }

  /** Returns the failing operations, with causes before their symptoms. Call it every few seconds. `nowMs` is monotonic. */
  sample(nowMs: number): FailingOperation[] {
    this.#slide(nowMs)
    const start = this.#snapshots[0]!.counts
    const failing: FailingOperation[] = []
    for (const [operation, tally] of this.#stats.tallies) {
      if (tally.outcomes.failed === 0 || KINDS_WITH_STORED_FAILURES.includes(operation.kind)) continue
      const now = countsOf(tally)
      const before = start.get(tally) ?? NONE
      const failed = now.failed - before.failed
      const total = now.total - before.total
      if (failed >= FAILURE_RULE.failuresMin && failed > FAILURE_RULE.shareMax * total)
        failing.push({ ...operation, failed, total })
    }
    return failing.sort(byLikelyCause).slice(0, REPORTED_MAX)
  }

  #slide(nowMs: number): void {
    const snapshots = this.#snapshots
    if (nowMs - snapshots.at(-1)!.atMs >= STEP_MS) {
      const counts = new Map([...this.#stats.tallies.values()].map((tally) => [tally, countsOf(tally)]))
      snapshots.push({ atMs: nowMs, counts })
    }
    while (snapshots.length > 1 && snapshots[1]!.atMs <= nowMs - FAILURE_RULE.windowMs) snapshots.shift()
  }
}

/** What was refused or cancelled is left out, so that a flood cannot hide the failures of the requests that got through. */
function countsOf({ outcomes: { ok, rejected, failed } }: Tally): Counts {
  return { failed, total: ok + rejected + failed }
}

/** A request or a run fails because some code has, so that code comes first. Then come those with the most failures. */
export function byLikelyCause(a: FailingOperation, b: FailingOperation): number {
  return Number(isSymptom(a)) - Number(isSymptom(b)) || b.failed - a.failed
}

function isSymptom({ kind }: FailingOperation): boolean {
  return kind === 'http' || kind === 'socket' || kind === 'run'
}
