import type { OperationCounts } from '../clients/history.js'

/** How much a run must exercise before the absence of violations means anything. */
export interface CoverageThresholds {
  /** Total time with an active fault, in seconds. */
  readonly faultSeconds: number
  /** Number of successful operations. */
  readonly ok: number
  /** Number of keys with at least `okPerKey` successful operations. */
  readonly keys: number
  readonly okPerKey: number
  /** Proportion of reads among all operations, and of unknown outcomes among writes, 0 to 1. */
  readonly readRatio: number
  readonly unknownRatio: number
  /** A run that does not reach the other thresholds within this time is undecided. */
  readonly secondsMax: number
}

/** Describes each threshold that the run has not reached yet, and each nemesis that has never injected its fault. */
export function unmetThresholds(
  thresholds: CoverageThresholds,
  progress: { faultSeconds: number; counts: OperationCounts; neverInjected: readonly string[] },
): string[] {
  const { faultSeconds, counts, neverInjected } = progress
  const { ok, reads, writes, unknown, okByKey } = counts
  const keys = [...okByKey.values()].filter((count) => count >= thresholds.okPerKey).length
  const lines: [boolean, string][] = [
    [faultSeconds >= thresholds.faultSeconds, `${faultSeconds.toFixed(1)} of ${thresholds.faultSeconds} s of faults`],
    [ok >= thresholds.ok, `${ok} of ${thresholds.ok} operations ok`],
    [keys >= thresholds.keys, `${keys} of ${thresholds.keys} keys with ${thresholds.okPerKey} operations ok`],
    [
      reads >= thresholds.readRatio * (reads + writes),
      `${percent(reads, reads + writes)} of ${thresholds.readRatio * 100} % reads`,
    ],
    [
      unknown >= thresholds.unknownRatio * writes,
      `${percent(unknown, writes)} of ${thresholds.unknownRatio * 100} % writes unknown`,
    ],
  ]
  const unmet = lines.filter(([isReached]) => !isReached).map(([, line]) => line)
  return [...unmet, ...neverInjected.map((nemesis) => `${nemesis} never took effect`)]
}

function percent(part: number, total: number): string {
  return total === 0 ? '0' : ((100 * part) / total).toFixed(1)
}
