import type { Tally } from '../clients/history.js'

/** Minimum requirements for a meaningful run. */
export interface Bars {
  /** Total time with an active fault, in seconds. */
  readonly faultSeconds: number
  readonly ok: number
  /** Number of keys with at least `okPerKey` successful operations. */
  readonly keys: number
  readonly okPerKey: number
  /** Proportion of reads among all operations, and of unknown outcomes among writes, 0 to 1. */
  readonly readShare: number
  readonly unknownShare: number
  /** A run that does not reach the other requirements within this time is undecided. */
  readonly secondsMax: number
}

/** The requirements that are not met yet; empty if all are. `unseen`: nemeses that never took effect. */
export function missing(bars: Bars, done: { faultSeconds: number; tally: Tally; unseen: readonly string[] }): string[] {
  const { faultSeconds, tally, unseen } = done
  const { ok, reads, writes, unknown, okByKey } = tally
  const keys = [...okByKey.values()].filter((count) => count >= bars.okPerKey).length
  const lines: [boolean, string][] = [
    [faultSeconds >= bars.faultSeconds, `${faultSeconds.toFixed(1)} of ${bars.faultSeconds} s of faults`],
    [ok >= bars.ok, `${ok} of ${bars.ok} operations ok`],
    [keys >= bars.keys, `${keys} of ${bars.keys} keys with ${bars.okPerKey} operations ok`],
    [
      reads >= bars.readShare * (reads + writes),
      `${percent(reads, reads + writes)} of ${bars.readShare * 100} % reads`,
    ],
    [
      unknown >= bars.unknownShare * writes,
      `${percent(unknown, writes)} of ${bars.unknownShare * 100} % writes unknown`,
    ],
  ]
  const lacking = lines.filter(([isReached]) => !isReached).map(([, line]) => line)
  return [...lacking, ...unseen.map((nemesis) => `${nemesis} never took effect`)]
}

function percent(part: number, whole: number): string {
  return whole === 0 ? '0' : ((100 * part) / whole).toFixed(1)
}
