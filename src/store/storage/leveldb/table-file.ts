import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { isUnreadable } from '../unreadable.js'
import { type LiveTable, tableName } from './manifest.js'

/** The size of one read, which takes about two milliseconds to verify. */
const CHUNK_BYTES = 256 * 1024

/** A throttle that is awaited after each read, with the number of bytes read. */
type Pause = (bytes: number) => Promise<void>

/**
 * Reads a LevelDB table file in chunks through one reused buffer. Reading whole files would waste memory: new tables
 * are as large as the memtable, and the scrub reads several per second.
 */
export class TableFile {
  readonly bytes: number
  readonly #handle: FileHandle
  readonly #pause: Pause | undefined
  #chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES)
  /** The file offset of the buffered chunk. */
  #offset = 0
  #length = 0

  /** Resolves to null if the file does not exist. */
  static async open(
    directory: string,
    { number }: Pick<LiveTable, 'number'>,
    pause?: Pause,
  ): Promise<TableFile | null> {
    let handle: FileHandle
    try {
      handle = await open(join(directory, tableName(number)))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
      throw error
    }
    try {
      return new TableFile(handle, (await handle.stat()).size, pause)
    } catch (error) {
      await handle.close()
      throw error
    }
  }

  private constructor(handle: FileHandle, bytes: number, pause: Pause | undefined) {
    this.#handle = handle
    this.#pause = pause
    this.bytes = bytes
  }

  /**
   * Reads the bytes from offset `from` up to `to`, from the buffer if it holds them. The next call may overwrite the
   * result.
   */
  async read(from: number, to: number): Promise<Buffer> {
    if (from < this.#offset || to > this.#offset + this.#length) await this.#fill(from, to)
    return this.#chunk.subarray(from - this.#offset, to - this.#offset)
  }

  close(): Promise<void> {
    return this.#handle.close()
  }

  async #fill(from: number, to: number): Promise<void> {
    if (to - from > this.#chunk.length) this.#chunk = Buffer.allocUnsafeSlow(to - from)
    this.#offset = from
    this.#length = 0
    while (this.#length < to - from) {
      const free = this.#chunk.length - this.#length
      const bytesRead = await this.#readOnce(free, from + this.#length)
      if (bytesRead === 0) throw new CorruptionError(`the file is truncated at offset ${from + this.#length}`)
      this.#length += bytesRead
    }
    await this.#pause?.(this.#length)
  }

  /** An unreadable sector is treated like a block with a wrong checksum: its content must come from another replica. */
  async #readOnce(length: number, position: number): Promise<number> {
    try {
      return (await this.#handle.read(this.#chunk, this.#length, length, position)).bytesRead
    } catch (error) {
      if (!isUnreadable(error)) throw error
      throw new CorruptionError(`the file cannot be read at offset ${position}`)
    }
  }
}
