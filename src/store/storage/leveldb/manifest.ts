import { createReadStream } from 'node:fs'
import { readdir, readFile, stat } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { isUnreadable } from '../unreadable.js'
import { BLOCK_BYTES, readLogFile } from './log-format.js'
import { readBytes, readVarint } from './varint.js'

/** LevelDB appends a sequence number and a type to each user key. */
const INTERNAL_BYTES = 8
/** A MANIFEST is read in parts: months without a restart make it larger than the 2 GiB that Node reads at once. */
export const PART_BYTES = 32 * BLOCK_BYTES

/** Tags of db/version_edit.cc. */
export const Tag = {
  comparator: 1,
  logNumber: 2,
  nextFile: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedFile: 6,
  newFile: 7,
  previousLog: 9,
} as const

/** A table that is part of the database. Its keys are internal ones (see `userKey`). */
export interface LiveTable {
  readonly level: number
  readonly number: number
  readonly bytes: number
  readonly smallest: Uint8Array
  readonly largest: Uint8Array
}

export interface Manifest {
  readonly name: string
  /** Log files from this number on are replayed when the database is opened. */
  readonly logNumber: number
  readonly nextFile: number
  readonly lastSequence: number
  readonly comparator: Uint8Array
  readonly tables: readonly LiveTable[]
}

/** Reads the MANIFEST that CURRENT names. Null: there is no database. Throws CorruptionError. */
export async function readManifest(directory: string): Promise<Manifest | null> {
  const name = await currentName(directory)
  if (name === null) return null
  const edits = new Edits(name)
  await edits.readOn(directory)
  if (edits.end === 0) throw new CorruptionError(`${name} holds nothing`)
  const { logNumber, nextFile, lastSequence, comparator } = edits
  return { name, logNumber, nextFile, lastSequence, comparator, tables: [...edits.tables.values()] }
}

/**
 * Follows the MANIFEST of an open database. That file grows with every compaction until the database is opened again,
 * so each edit is parsed only once.
 */
export class ManifestTail {
  readonly #directory: string
  #edits: Edits | null = null

  constructor(directory: string) {
    this.#directory = directory
  }

  /** The live tables by number. Rejects if the files can't be read now; a later call goes on from the last good edit. */
  async tables(): Promise<ReadonlyMap<number, LiveTable>> {
    const known = this.#edits
    // LevelDB deletes a MANIFEST when it has replaced it.
    const file = known && (await stat(join(this.#directory, known.name)).catch(() => null))
    if (known !== null && file?.size === known.end) return known.tables
    const name = await currentName(this.#directory)
    if (name === null) return new Map()
    if (this.#edits?.name !== name) this.#edits = new Edits(name)
    // Calls may overlap: another one may read further meanwhile, or find a new file.
    const edits = this.#edits
    await edits.readOn(this.#directory)
    return edits.tables
  }
}

async function currentName(directory: string): Promise<string | null> {
  const current = await unlessMissing(readWhole(join(directory, 'CURRENT')))
  if (current === null) return null
  const name = /^(MANIFEST-\d+)\n$/.exec(current.toString('latin1'))?.[1]
  if (name === undefined) throw new CorruptionError('CURRENT does not name a MANIFEST')
  return name
}

async function unlessMissing(read: Promise<Buffer>): Promise<Buffer | null> {
  try {
    return await read
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}

/** Throws CorruptionError. */
export function readWhole(path: string): Promise<Buffer> {
  return orDamaged(path, readFile(path))
}

/** Fewer bytes only at the end of the file. Throws CorruptionError. */
export async function readPart(path: string, start: number, bytes: number): Promise<Buffer> {
  return Buffer.concat(await orDamaged(path, createReadStream(path, { start, end: start + bytes - 1 }).toArray()))
}

async function orDamaged<T>(path: string, read: Promise<T>): Promise<T> {
  try {
    return await read
  } catch (error) {
    if (!isUnreadable(error)) throw error
    throw new CorruptionError(`${basename(path)} cannot be read`)
  }
}

/** Files with this extension in the directory, by number. */
export async function numbered(directory: string, extension: string): Promise<{ number: number; path: string }[]> {
  const names = await readdir(directory)
  return names
    .filter((name) => name.endsWith(extension) && /^\d+$/.test(name.slice(0, -extension.length)))
    .map((name) => ({ number: Number(name.slice(0, -extension.length)), path: join(directory, name) }))
    .sort((a, b) => a.number - b.number)
}

class Edits {
  readonly name: string
  logNumber = 0
  nextFile = 0
  lastSequence = 0
  comparator: Uint8Array = new Uint8Array()
  readonly tables = new Map<number, LiveTable>()
  #bytes: Uint8Array = new Uint8Array()
  #at = 0
  /** The position in the file after the last edit that was taken. */
  end = 0

  constructor(name: string) {
    this.name = name
  }

  get #blockStart(): number {
    return this.end - (this.end % BLOCK_BYTES)
  }

  /** Takes the edits from `end` to the end of the file. Throws CorruptionError. */
  async readOn(directory: string): Promise<void> {
    for (let bytes = PART_BYTES; ; ) {
      const start = this.#blockStart
      const part = await unlessMissing(readPart(join(directory, this.name), start, bytes))
      if (part === null) throw new CorruptionError(`CURRENT names ${this.name}, which is not there`)
      this.#read(part, start)
      if (part.length < bytes) return
      // The first edit lists all tables, and may be longer than a part.
      if (this.#blockStart === start) bytes *= 2
    }
  }

  /**
   * Takes a part that begins with a block. A bad record at its end is ignored: it goes on in the next part, or is
   * being written, or was when the power failed. LevelDB syncs each edit before it acts on it, so the former files still
   * exist. A bad record before a good one is damage.
   */
  #read(part: Uint8Array, start: number): void {
    let bad: string | null = null
    for (const piece of readLogFile(part, this.end - start)) {
      if (piece.kind === 'bad') bad ??= piece.what
      else {
        if (bad !== null) throw new CorruptionError(`${this.name}, from byte ${start}: ${bad}`)
        this.#take(piece.bytes)
        this.end = start + piece.end
      }
    }
  }

  #take(bytes: Uint8Array): void {
    this.#bytes = bytes
    this.#at = 0
    while (this.#at < bytes.length) this.#field(this.#number())
  }

  #field(tag: number): void {
    switch (tag) {
      case Tag.comparator:
        this.comparator = new Uint8Array(this.#slice())
        return
      case Tag.logNumber:
        this.logNumber = this.#number()
        return
      case Tag.nextFile:
        this.nextFile = this.#number()
        return
      case Tag.lastSequence:
        this.lastSequence = this.#number()
        return
      case Tag.previousLog:
        this.#number()
        return
      case Tag.compactPointer:
        this.#number()
        this.#slice()
        return
      case Tag.deletedFile:
        this.#number()
        this.tables.delete(this.#number())
        return
      case Tag.newFile:
        return this.#newTable()
      default:
        throw new CorruptionError(`an edit with the tag ${tag}`)
    }
  }

  #newTable(): void {
    const level = this.#number()
    const number = this.#number()
    const bytes = this.#number()
    const smallest = new Uint8Array(this.#slice())
    const largest = new Uint8Array(this.#slice())
    this.tables.set(number, { level, number, bytes, smallest, largest })
  }

  #number(): number {
    const { value, end } = readVarint(this.#bytes, this.#at)
    this.#at = end
    return value
  }

  #slice(): Uint8Array {
    const { value, end } = readBytes(this.#bytes, this.#at)
    this.#at = end
    return value
  }
}

export function tableName(number: number): string {
  return `${String(number).padStart(6, '0')}.ldb`
}

/** The physical key, without what LevelDB appends to it. */
export function userKey(internal: Uint8Array): Uint8Array {
  return internal.subarray(0, Math.max(0, internal.length - INTERNAL_BYTES))
}
