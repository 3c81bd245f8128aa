import { createReadStream } from 'node:fs'
import { readdir, readFile, stat } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { isUnreadable } from '../unreadable.js'
import { BLOCK_BYTES, readLogFile } from './log-format.js'
import { readBytes, readVarint } from './varint.js'

// Reads LevelDB's MANIFEST, to find out which files to verify and repair. A MANIFEST is a log of "edits", which add and
// remove table files. The file CURRENT names the MANIFEST in use.

/** LevelDB appends a sequence number and a type to each user key. */
const INTERNAL_BYTES = 8
/** A MANIFEST is read in chunks, because months without a restart can grow it beyond the 2 GiB limit of `readFile`. */
export const CHUNK_BYTES = 32 * BLOCK_BYTES

/** The field tags of a MANIFEST edit, from LevelDB's db/version_edit.cc. */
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

/** The contents of LevelDB's MANIFEST, the file that lists the tables and log files which make up the database. */
export interface LevelManifest {
  readonly name: string
  /** Log files from this number on are replayed when the database is opened. */
  readonly logNumber: number
  readonly nextFile: number
  readonly lastSequence: number
  readonly comparator: Uint8Array
  readonly tables: readonly LiveTable[]
}

/** Reads the MANIFEST that CURRENT names. Resolves to null if there is no database. Throws CorruptionError. */
export async function readManifest(directory: string): Promise<LevelManifest | null> {
  const name = await currentName(directory)
  if (name === null) return null
  const edits = new ManifestReplay(name)
  await edits.catchUp(directory)
  if (edits.end === 0) throw new CorruptionError(`${name} has no valid record`)
  const { logNumber, nextFile, lastSequence, comparator } = edits
  return { name, logNumber, nextFile, lastSequence, comparator, tables: [...edits.tables.values()] }
}

/**
 * Follows the MANIFEST of an open database. That file grows with every compaction until the database is opened again,
 * so each edit is parsed only once.
 */
export class ManifestTail {
  readonly #directory: string
  #edits: ManifestReplay | null = null

  constructor(directory: string) {
    this.#directory = directory
  }

  /** Why the end of the file was ignored when it was last read, or null. If that lasts, the file is corrupt. */
  get tailProblem(): string | null {
    return this.#edits?.tailProblem ?? null
  }

  /** The oldest log file that the database needed at the last call of `tables`, or null if that is unknown. */
  get logName(): string | null {
    const number = this.#edits?.logNumber ?? 0
    return number === 0 || this.tailProblem !== null ? null : `${String(number).padStart(6, '0')}.log`
  }

  /** Makes the next call of `tables` read, and so verify, the whole file again. */
  rewind(): void {
    this.#edits = null
  }

  /**
   * Returns the live tables by number. Rejects if the files cannot be read right now; the next call resumes after the
   * last valid edit.
   */
  async tables(): Promise<ReadonlyMap<number, LiveTable>> {
    const known = this.#edits
    // LevelDB deletes a MANIFEST after replacing it. So if the known file still exists and has not grown, nothing has
    // changed.
    const file = known && (await stat(join(this.#directory, known.name)).catch(() => null))
    if (known !== null && file?.size === known.end) return known.tables
    const name = await currentName(this.#directory)
    if (name === null) throw new CorruptionError('CURRENT is missing')
    if (this.#edits?.name !== name) this.#edits = new ManifestReplay(name)
    // Use a local variable, because a concurrent call may replace `#edits` during the await.
    const edits = this.#edits
    await edits.catchUp(this.#directory)
    return edits.tables
  }
}

/** The name of the MANIFEST in use, or null if there is no database. Throws CorruptionError. */
export async function currentName(directory: string): Promise<string | null> {
  const current = await unlessMissing(readWholeFile(join(directory, 'CURRENT')))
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

/** Reads a whole file. Throws CorruptionError for an unreadable sector. */
export function readWholeFile(path: string): Promise<Buffer> {
  return unreadableAsCorrupt(path, readFile(path))
}

/** Reads `bytes` bytes from `start`, or fewer at the end of the file. Throws CorruptionError for an unreadable sector. */
export async function readChunk(path: string, start: number, bytes: number): Promise<Buffer> {
  return Buffer.concat(
    await unreadableAsCorrupt(path, createReadStream(path, { start, end: start + bytes - 1 }).toArray()),
  )
}

async function unreadableAsCorrupt<T>(path: string, read: Promise<T>): Promise<T> {
  try {
    return await read
  } catch (error) {
    if (!isUnreadable(error)) throw error
    throw new CorruptionError(`${basename(path)} cannot be read`)
  }
}

/** Lists LevelDB's numbered files with the given extension, in ascending order. */
export async function listNumberedFiles(
  directory: string,
  extension: string,
): Promise<{ number: number; path: string }[]> {
  const names = await readdir(directory)
  return names
    .filter((name) => name.endsWith(extension) && /^\d+$/.test(name.slice(0, -extension.length)))
    .map((name) => ({ number: Number(name.slice(0, -extension.length)), path: join(directory, name) }))
    .sort((a, b) => a.number - b.number)
}

/** Replays the version edits of a MANIFEST to find the current set of tables. */
class ManifestReplay {
  readonly name: string
  logNumber = 0
  nextFile = 0
  lastSequence = 0
  comparator: Uint8Array = new Uint8Array()
  readonly tables = new Map<number, LiveTable>()
  #bytes: Uint8Array = new Uint8Array()
  #offset = 0
  /** The file offset after the last applied edit. */
  end = 0
  tailProblem: string | null = null

  constructor(name: string) {
    this.name = name
  }

  get #blockStart(): number {
    return this.end - (this.end % BLOCK_BYTES)
  }

  /** Applies the edits from `end` to the end of the file. Throws CorruptionError. */
  async catchUp(directory: string): Promise<void> {
    for (let bytes = CHUNK_BYTES; ;) {
      const start = this.#blockStart
      const chunk = await unlessMissing(readChunk(join(directory, this.name), start, bytes))
      if (chunk === null) throw new CorruptionError(`CURRENT names ${this.name}, which does not exist`)
      this.#read(chunk, start)
      if (chunk.length < bytes) return
      // The first edit lists all tables, and may be longer than a chunk.
      if (this.#blockStart === start) bytes *= 2
    }
  }

  /**
   * Applies the edits in a chunk that starts at a block boundary. An invalid record at the end is ignored: it continues
   * in the next chunk, is still being written, or was torn by a power failure. That is safe because LevelDB syncs each
   * edit before acting on it, so the previous files still exist. An invalid record followed by a valid one is
   * corruption.
   */
  #read(chunk: Uint8Array, start: number): void {
    let bad: string | null = null
    for (const item of readLogFile(chunk, this.end - start)) {
      if (item.kind === 'bad') bad ??= item.problem
      else {
        if (bad !== null) throw new CorruptionError(`${this.name}, from byte ${start}: ${bad}`)
        this.#applyEdit(item.bytes)
        this.end = start + item.end
      }
    }
    this.tailProblem = bad && `${this.name}, from byte ${start}: ${bad}`
  }

  #applyEdit(bytes: Uint8Array): void {
    this.#bytes = bytes
    this.#offset = 0
    while (this.#offset < bytes.length) this.#field(this.#number())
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
        throw new CorruptionError(`a MANIFEST edit has the unknown tag ${tag}`)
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
    const { value, end } = readVarint(this.#bytes, this.#offset)
    this.#offset = end
    return value
  }

  #slice(): Uint8Array {
    const { value, end } = readBytes(this.#bytes, this.#offset)
    this.#offset = end
    return value
  }
}

export function tableName(number: number): string {
  return `${String(number).padStart(6, '0')}.ldb`
}

/**
 * Strips the sequence number and type from an internal key. What LevelDB calls the user key is Holdfast's physical key.
 */
export function userKey(internal: Uint8Array): Uint8Array {
  return internal.subarray(0, Math.max(0, internal.length - INTERNAL_BYTES))
}
