import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { isUnreadable } from '../unreadable.js'
import { type LiveTable, tableName } from './manifest.js'

/** Bytes read at once, which take about two milliseconds to check. */
const PIECE_BYTES = 256 * 1024

/** Awaited after each read from the file, with the number of bytes that it has brought. */
type Pause = (bytes: number) => Promise<void>

/**
 * A table file, read piece by piece into one buffer: the newest tables are as large as LevelDB's write buffer, and the
 * scrub reads several per second.
 */
export class TableFile {
  readonly bytes: number
  readonly #handle: FileHandle
  readonly #pause: Pause | undefined
  #piece = Buffer.allocUnsafeSlow(PIECE_BYTES)
  /** Position in the file of the piece in the buffer. */
  #at = 0
  #length = 0

  /** Null: the file does not exist. */
  static async open(directory: string, { number }: LiveTable, pause?: Pause): Promise<TableFile | null> {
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

  /** Returns a view that the next call overwrites. Data within the last piece is not read again. */
  async read(from: number, to: number): Promise<Buffer> {
    if (from < this.#at || to > this.#at + this.#length) await this.#fill(from, to)
    return this.#piece.subarray(from - this.#at, to - this.#at)
  }

  close(): Promise<void> {
    return this.#handle.close()
  }

  async #fill(from: number, to: number): Promise<void> {
    if (to - from > this.#piece.length) this.#piece = Buffer.allocUnsafeSlow(to - from)
    this.#at = from
    this.#length = 0
    while (this.#length < to - from) {
      const free = this.#piece.length - this.#length
      const bytesRead = await this.#readOnce(free, from + this.#length)
      if (bytesRead === 0) throw new CorruptionError(`it ends at ${from + this.#length}`)
      this.#length += bytesRead
    }
    await this.#pause?.(this.#length)
  }

  /** An unreadable sector is treated like a block with a wrong checksum: its content must come from another replica. */
  async #readOnce(length: number, position: number): Promise<number> {
    try {
      return (await this.#handle.read(this.#piece, this.#length, length, position)).bytesRead
    } catch (error) {
      if (!isUnreadable(error)) throw error
      throw new CorruptionError(`it cannot be read at ${position}`)
    }
  }
}
