import type { WalFile } from '../files.js'
import { isUnreadable } from '../unreadable.js'
import type { SegmentImage } from './inspect.js'
import { BLOCK_BYTES, dataView, roundUp } from './layout.js'

/**
 * Stands in for unreadable bytes. It cannot pass for zeros, padding or a header, so such data always counts as corrupt
 * and never as the end of the WAL.
 */
const PLACEHOLDER = 0xa5

/**
 * Loads a segment file into memory incrementally during recovery. The unread remainder appears as zeros, so the caller
 * must read as far as data may exist.
 */
export class SegmentReader implements SegmentImage {
  readonly segment: number
  readonly path: string
  /** Allocated for the whole file; parts that were never read use no physical memory. */
  readonly bytes: Uint8Array
  readonly view: DataView
  readonly #file: WalFile
  readonly #chunkBytes: number
  #end = 0
  #unreadable: readonly number[] = []

  /** `chunkBytes` is the granularity of reads. */
  constructor({
    segment,
    path,
    file,
    chunkBytes,
  }: { segment: number; path: string; file: WalFile; chunkBytes: number }) {
    this.segment = segment
    this.path = path
    this.#file = file
    this.#chunkBytes = chunkBytes
    this.bytes = new Uint8Array(file.size)
    this.view = dataView(this.bytes)
  }

  get end(): number {
    return this.#end
  }

  get unreadable(): readonly number[] {
    return this.#unreadable
  }

  /**
   * Reads at least up to `end`. After an I/O error it rereads the whole file block by block to find the bad sectors.
   * Throws if no block is readable, because then the whole disk has failed.
   */
  readTo(end: number): void {
    const to = Math.min(this.bytes.length, roundUp(end, this.#chunkBytes))
    if (to <= this.#end) return
    try {
      this.bytes.set(this.#file.readSync({ at: this.#end, length: to - this.#end }), this.#end)
      this.#end = to
    } catch (error) {
      if (!isUnreadable(error)) throw error
      const unreadable = this.#readBlocks()
      if (unreadable.length * BLOCK_BYTES >= this.bytes.length) throw error
      this.#unreadable = unreadable
      this.#end = this.bytes.length
    }
  }

  #readBlocks(): number[] {
    const unreadable: number[] = []
    for (let offset = 0; offset < this.bytes.length; offset += BLOCK_BYTES) {
      const block = readBlock(this.#file, offset)
      if (block === null) unreadable.push(offset)
      this.bytes.set(
        block ?? new Uint8Array(Math.min(BLOCK_BYTES, this.bytes.length - offset)).fill(PLACEHOLDER),
        offset,
      )
    }
    return unreadable
  }
}

/** Returns null if the block is unreadable. */
function readBlock(file: WalFile, at: number): Uint8Array | null {
  try {
    return file.readSync({ at, length: Math.min(BLOCK_BYTES, file.size - at) })
  } catch (error) {
    if (!isUnreadable(error)) throw error
    return null
  }
}
