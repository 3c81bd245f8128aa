import { open, readFile, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Version } from '../../../common/base/ids.js'
import { decodeChecksummedJson, encodeChecksummedJson } from '../checksummed-json.js'
import { corruptionAfterRepair, corruptionFromGap, mergeCorruption } from '../corruption.js'
import { syncDirectory } from '../directories.js'
import type { CorruptionRepair, StateCorruption, StateExtent, StateGap } from '../types.js'
import { isUnreadable } from '../unreadable.js'

/** Stored beside LevelDB's files; LevelDB ignores unknown names. */
const NAME = 'CORRUPTION.json'
/** A gap that covers all records. */
const EVERYTHING = { from: new Uint8Array(), to: Uint8Array.of(0xff) }

/**
 * The directory that preserves corrupt tables until the corruption is repaired, because their bad blocks may hold the
 * only copy of some data.
 */
export function quarantineDirectory(directory: string): string {
  return `${directory}.corrupt`
}

/**
 * Stores the list of gaps in CORRUPTION.json until they are repaired. A gap is an interval of LevelDB keys in which
 * corruption has destroyed records.
 *
 * Compactions and table repairs write new files with valid checksums, so a later start could not find the gaps again.
 * Without this file, the node would treat the destroyed records as if they had never been written.
 */
export class CorruptionFile {
  readonly #directory: string
  #corruption: StateCorruption | null | 'unreadable'
  #writing: Promise<void> = Promise.resolve()

  private constructor(directory: string, corruption: StateCorruption | null | 'unreadable') {
    this.#directory = directory
    this.#corruption = corruption
  }

  static async open(directory: string): Promise<CorruptionFile> {
    try {
      return new CorruptionFile(directory, parse(await readFile(join(directory, NAME))) ?? 'unreadable')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return new CorruptionFile(directory, null)
      if (!isUnreadable(error)) throw error
      return new CorruptionFile(directory, 'unreadable')
    }
  }

  /** 'unreadable' means that the file itself is corrupt, so any record may be affected. */
  get corruption(): StateCorruption | null | 'unreadable' {
    return this.#corruption
  }

  get gaps(): readonly StateGap[] {
    return knownCorruption(this.#corruption)?.gaps ?? NONE
  }

  /** Resolves when everything added so far is durable. */
  get flushed(): Promise<void> {
    return this.#writing
  }

  /** If the write fails, the call can be repeated with the same object. */
  add(corruption: StateCorruption): Promise<void> {
    const before = knownCorruption(this.#corruption)
    const isRetry = corruption.gaps.length > 0 && corruption.gaps.every((gap) => this.gaps.includes(gap))
    if (!isRetry) this.#corruption = before === null ? corruption : mergeCorruption(before, corruption)
    return this.#write()
  }

  /**
   * Updates the file at startup, and returns the corruption that still needs repair. It adds the newly `found`
   * corruption, and drops corruption in change logs that no local replica needs. If the file itself was unreadable, the
   * whole database counts as one gap.
   */
  async reconcile(found: StateCorruption | null, extent: StateExtent): Promise<StateCorruption | null> {
    if (this.#corruption === 'unreadable') {
      const all = corruptionFromGap({ ...EVERYTHING, upTo: extent.newestVersion }, `${NAME} is unreadable`, extent)
      this.#corruption = all.gaps.length === 0 ? null : all
      await this.#write()
    }
    if (found !== null) await this.add(found)
    const needed = new Set(extent.changeLogs)
    for (const changeLog of knownCorruption(this.#corruption)?.changeLogs ?? [])
      if (!needed.has(changeLog)) await this.markRepaired({ changeLog })
    return knownCorruption(this.#corruption)
  }

  async markRepaired(repair: CorruptionRepair): Promise<void> {
    const before = knownCorruption(this.#corruption)
    if (before === null) return
    const after = corruptionAfterRepair(before, repair)
    this.#corruption = after
    if (!isSame(before, after)) await this.#write()
  }

  /** Writes run one after another; each writes the current state. */
  #write(): Promise<void> {
    const write = this.#writing.then(() => this.#replace())
    this.#writing = write.catch(() => {})
    return write
  }

  async #replace(): Promise<void> {
    const path = join(this.#directory, NAME)
    const corruption = knownCorruption(this.#corruption)
    if (corruption === null) {
      await rm(path, { force: true })
      await rm(quarantineDirectory(this.#directory), { recursive: true, force: true })
    } else {
      const temporary = `${path}.new`
      const file = await open(temporary, 'w', 0o600)
      try {
        await file.writeFile(encodeChecksummedJson(toJson(corruption)))
        await file.sync()
      } finally {
        await file.close()
      }
      await rename(temporary, path)
    }
    await syncDirectory(this.#directory)
  }
}

const NONE: readonly StateGap[] = []

function isSame(before: StateCorruption, after: StateCorruption | null): boolean {
  return after !== null && JSON.stringify(toJson(before)) === JSON.stringify(toJson(after))
}

function knownCorruption(corruption: StateCorruption | null | 'unreadable'): StateCorruption | null {
  return corruption === 'unreadable' ? null : corruption
}

function toJson({ gaps, ...corruption }: StateCorruption): Record<string, unknown> {
  return { ...corruption, gaps: gaps.map(({ from, to, upTo }) => ({ from: hex(from), to: hex(to), upTo })) }
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}

/** Returns null if the file's checksum is wrong. */
function parse(bytes: Uint8Array): StateCorruption | null {
  const found = decodeChecksummedJson(bytes) as
    | (Omit<StateCorruption, 'gaps'> & { gaps: { from: string; to: string; upTo: Version }[] })
    | null
  if (found === null) return null
  const gaps = found.gaps.map(({ from, to, upTo }) => ({
    from: Buffer.from(from, 'hex'),
    to: Buffer.from(to, 'hex'),
    upTo,
  }))
  return { reason: found.reason, storages: found.storages, changeLogs: found.changeLogs, gaps }
}
