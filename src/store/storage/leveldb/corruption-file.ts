import { open, readFile, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Version } from '../../../common/base/ids.js'
import { decodeChecksummedJson, encodeChecksummedJson } from '../checksummed-json.js'
import { corruptionFromGap, corruptionAfterRepair, mergeCorruption, type StateExtent } from '../corruption.js'
import type { StateGap, CorruptionRepair, StateCorruption } from '../types.js'
import { isUnreadable } from '../unreadable.js'
import { syncDirectory } from './sync-files.js'

/** Stored beside LevelDB's files; LevelDB ignores unknown names. */
const NAME = 'DAMAGED.json'
const EVERYTHING = { from: new Uint8Array(), to: Uint8Array.of(0xff) }

/**
 * Tables from which records were lost are kept here as long as the damage is recorded: other data in the same blocks
 * may have no other copy.
 */
export function keptIn(directory: string): string {
  return `${directory}.damaged`
}

/**
 * A record of the known damage, kept until it is repaired. It is necessary because a compaction copies a damaged block
 * and gives it a correct checksum, so that a later start could not detect the damage in the tables. Deleting this file
 * means that missing records count as never written.
 */
export class DamageFile {
  readonly #directory: string
  #damage: StateCorruption | null | 'unreadable'
  #writing: Promise<void> = Promise.resolve()

  private constructor(directory: string, damage: StateCorruption | null | 'unreadable') {
    this.#directory = directory
    this.#damage = damage
  }

  static async open(directory: string): Promise<DamageFile> {
    try {
      return new DamageFile(directory, parsed(await readFile(join(directory, NAME))) ?? 'unreadable')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return new DamageFile(directory, null)
      if (!isUnreadable(error)) throw error
      return new DamageFile(directory, 'unreadable')
    }
  }

  /** 'unreadable': there was damage, but it is no longer known where. */
  get damage(): StateCorruption | null | 'unreadable' {
    return this.#damage
  }

  get gaps(): readonly StateGap[] {
    return known(this.#damage)?.gaps ?? NONE
  }

  /** Resolves when everything added so far is durable. */
  get written(): Promise<void> {
    return this.#writing
  }

  add(damage: StateCorruption): Promise<void> {
    const before = known(this.#damage)
    this.#damage = before === null ? damage : mergeCorruption(before, damage)
    return this.#write()
  }

  /** Adds the damage found when the database was opened, and removes journals that no replica here needs any more. */
  async inspected(found: StateCorruption | null, written: StateExtent): Promise<StateCorruption | null> {
    if (this.#damage === 'unreadable') {
      const all = corruptionFromGap({ ...EVERYTHING, upTo: written.newestVersion }, `${NAME} is unreadable`, written)
      this.#damage = all.gaps.length === 0 ? null : all
      await this.#write()
    }
    if (found !== null) await this.add(found)
    const needed = new Set(written.changeLogs)
    for (const changeLog of known(this.#damage)?.changeLogs ?? []) if (!needed.has(changeLog)) await this.heal({ changeLog })
    return known(this.#damage)
  }

  async heal(what: CorruptionRepair): Promise<void> {
    const before = known(this.#damage)
    if (before === null) return
    const after = corruptionAfterRepair(before, what)
    this.#damage = after
    if (!isSame(before, after)) await this.#write()
  }

  /** Writes run one after another; each writes the current state. */
  #write(): Promise<void> {
    const written = this.#writing.then(() => this.#replace())
    this.#writing = written.catch(() => {})
    return written
  }

  async #replace(): Promise<void> {
    const path = join(this.#directory, NAME)
    const damage = known(this.#damage)
    if (damage === null) {
      await rm(path, { force: true })
      await rm(keptIn(this.#directory), { recursive: true, force: true })
    } else {
      const temporary = `${path}.new`
      const file = await open(temporary, 'w', 0o600)
      try {
        await file.writeFile(encodeChecksummedJson(printed(damage)))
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
  return after !== null && JSON.stringify(printed(before)) === JSON.stringify(printed(after))
}

function known(damage: StateCorruption | null | 'unreadable'): StateCorruption | null {
  return damage === 'unreadable' ? null : damage
}

function printed({ gaps, ...damage }: StateCorruption): Record<string, unknown> {
  return { ...damage, gaps: gaps.map(({ from, to, upTo }) => ({ from: hex(from), to: hex(to), upTo })) }
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}

/** Null: the file's checksum is wrong. */
function parsed(bytes: Uint8Array): StateCorruption | null {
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
