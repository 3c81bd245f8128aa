import type { BigIntStats } from 'node:fs'
import { join } from 'node:path'
import { findTwice, statIfExists } from '../lost-files.js'
import { currentName, type ManifestTail, tableName } from './manifest.js'

/** One file at a time would take minutes on a large, busy node, because each waits for a turn of the event loop. */
const CONCURRENT_STATS = 64

interface NeededFilesDeps {
  readonly directory: string
  readonly manifest: ManifestTail
  /** The numbers of the live tables, from LevelDB's memory. */
  tables(): Iterable<number>
}

/** Finds the files of an open LevelDB that have been deleted or replaced. Create a new one whenever it is reopened. */
export class NeededFiles {
  readonly #deps: NeededFilesDeps
  readonly #manifestName: Promise<string | null>
  /** How each needed file looked when it was last found intact. */
  #seen = new Map<string, BigIntStats>()

  constructor(deps: NeededFilesDeps) {
    this.#deps = deps
    this.#manifestName = currentName(deps.directory).catch(() => null)
  }

  findLost(): Promise<readonly string[]> {
    return findTwice(() => this.#find())
  }

  async #find(): Promise<string[]> {
    const tables = Array.from(this.#deps.tables(), tableName)
    const appended = await this.#appendedFiles()
    const lost: string[] = []
    const seen = new Map<string, BigIntStats>()
    for (const [name, now] of await this.#statAll(['CURRENT', ...appended, ...tables])) {
      const before = this.#seen.get(name)
      const isReplaced = appended.includes(name) ? isAppendedFileReplaced : isFixedFileReplaced
      const isLost = now === null || (before !== undefined && isReplaced(before, now))
      if (isLost) lost.push(name)
      const intact = isLost ? before : now
      if (intact !== undefined) seen.set(name, intact)
    }
    this.#seen = seen
    return lost
  }

  async #statAll(names: readonly string[]): Promise<Map<string, BigIntStats | null>> {
    const stats = new Map<string, BigIntStats | null>()
    for (let from = 0; from < names.length; from += CONCURRENT_STATS) {
      const batch = names.slice(from, from + CONCURRENT_STATS)
      const results = await Promise.all(batch.map((name) => statIfExists(join(this.#deps.directory, name))))
      for (const [at, name] of batch.entries()) stats.set(name, results[at]!)
    }
    return stats
  }

  /** The MANIFEST and the log, which LevelDB keeps open and appends to. */
  async #appendedFiles(): Promise<string[]> {
    const { manifest } = this.#deps
    const logName = await manifest.tables().then(
      () => manifest.logName,
      () => null,
    )
    return [await this.#manifestName, logName].filter((name) => name !== null)
  }
}

function isAppendedFileReplaced(before: BigIntStats, now: BigIntStats): boolean {
  return now.ino !== before.ino || now.size < before.size
}

/**
 * A new inode alone proves nothing, because an exact copy is as good as the original, and some file systems renumber the
 * files that are not open. Other changes are corruption, which the scrub finds and repairs.
 */
function isFixedFileReplaced(before: BigIntStats, now: BigIntStats): boolean {
  return now.ino !== before.ino && now.size !== before.size
}
