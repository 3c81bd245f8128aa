import type { Metrics } from '../../../common/base/ports.js'

const MiB = 1024 * 1024
/** LevelDB compacts level 0 at this number of tables, and level n once it exceeds 10^n MiB. */
const LEVEL0_TABLES_TRIGGER = 4
/** A write that only appends to LevelDB's log and memtable takes a few milliseconds. */
const STALL_MS = 100

/** The shape of LevelDB's tree. Sizes are accurate to one MiB per level. */
export interface CompactionStats {
  readonly tables: number
  readonly bytes: number
  /** LevelDB slows writes down at 8 of these, and stops them at 12. */
  readonly level0Tables: number
  /** The data that must move down a level before every level is within its target. */
  readonly backlogBytes: number
}

/** Parses the property `leveldb.stats`. Each of its rows starts with a level, its table count and its size in MiB. */
export function parseCompactionStats(text: string): CompactionStats {
  const stats = { tables: 0, bytes: 0, level0Tables: 0, backlogBytes: 0 }
  for (const row of text.matchAll(/^ *(\d+) +(\d+) +(\d+) /gm)) {
    const [level, tables, bytes] = [Number(row[1]), Number(row[2]), Number(row[3]) * MiB]
    stats.tables += tables
    stats.bytes += bytes
    if (level === 0) stats.level0Tables = tables
    if (level > 0) stats.backlogBytes += Math.max(0, bytes - 10 ** level * MiB)
    else if (tables >= LEVEL0_TABLES_TRIGGER) stats.backlogBytes += bytes
  }
  return stats
}

/**
 * Measures write stalls. LevelDB does not report them, so this counts each full 100 ms in which writes were pending and
 * none completed. It counts during the stall, so that one that never ends shows too.
 */
export class StallMeter {
  readonly #metrics: Pick<Metrics, 'count'>
  #pending = 0
  #timer: NodeJS.Timeout | undefined

  constructor(metrics: Pick<Metrics, 'count'>) {
    this.#metrics = metrics
  }

  async track(write: Promise<void>): Promise<void> {
    this.#pending++
    if (this.#pending === 1) this.#timer = setInterval(() => this.#count(), STALL_MS).unref()
    try {
      await write
    } finally {
      this.#pending--
      if (this.#pending === 0) clearInterval(this.#timer)
      else this.#timer?.refresh()
    }
  }

  #count(): void {
    this.#metrics.count('write_stall_seconds_total', STALL_MS / 1_000)
  }
}
