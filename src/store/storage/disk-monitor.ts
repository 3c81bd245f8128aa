import { limits } from '../../common/base/limits.js'
import { diskSpaceOf } from './disk-space.js'
import type { DiskUsage } from './types.js'

const MiB = 2 ** 20
/** The minimum covers the Raft log between two checkpoints, two memtables and the output of a compaction. */
const RESERVE = { fraction: 0.05, bytesMin: 256 * MiB, bytesMax: 2_048 * MiB }
const RANGES_PER_RESERVE = 4
const REFRESH = { afterMs: 1_000, afterBytes: 4 * MiB }

/** The default reserve for a disk of this size. It is 0 if the file system does not report its size. */
export function defaultReserveBytes(capacityBytes: number | null): number {
  if (capacityBytes === null) return 0
  const bytes = Math.max(RESERVE.bytesMin, RESERVE.fraction * capacityBytes)
  return Math.round(Math.min(bytes, RESERVE.bytesMax, capacityBytes / 2))
}

/**
 * The default size at which a node splits its ranges: a quarter of its disk reserve, within bounds. A full node must be
 * able to take a snapshot of a range out of its reserve, or it might never catch up and free space.
 */
export function defaultSplitBytes(reserveBytes: number): number {
  const fitting = Math.floor(Math.max(reserveBytes, RESERVE.bytesMin) / RANGES_PER_RESERVE)
  return Math.min(fitting, limits.splitBytes)
}

/**
 * Measures the free space of a data directory. Reading an outdated value starts a new measurement in the background, so
 * a hung disk never blocks the caller.
 */
export class DiskMonitor implements DiskUsage {
  readonly reserveBytes: number
  readonly #directory: string
  /** Counts the writes to the WAL and to LevelDB. A snapshot bypasses the WAL. */
  readonly #writtenBytes: () => number
  #freeBytes: number | null = null
  /** When the next measurement is due. Null while one is running. */
  #due: { readonly atMs: number; readonly bytes: number } | null = null

  constructor(deps: { directory: string; reserveBytes: number; writtenBytes: () => number }) {
    this.reserveBytes = deps.reserveBytes
    this.#directory = deps.directory
    this.#writtenBytes = deps.writtenBytes
    void this.#measure()
  }

  get freeBytes(): number | null {
    const due = this.#due
    if (due !== null && (this.#writtenBytes() >= due.bytes || performance.now() >= due.atMs)) void this.#measure()
    return this.#freeBytes
  }

  async #measure(): Promise<void> {
    this.#due = null
    const bytes = this.#writtenBytes() + REFRESH.afterBytes
    const space = await diskSpaceOf(this.#directory).catch(() => null)
    // Some network file systems report no size, or exabytes.
    const isPlausible = space !== null && space.capacityBytes > 0 && Number.isSafeInteger(space.freeBytes)
    this.#freeBytes = isPlausible ? space.freeBytes : null
    this.#due = { atMs: performance.now() + REFRESH.afterMs, bytes }
  }
}
