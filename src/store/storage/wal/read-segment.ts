import type { WalFile } from '../files.js'
import { isUnreadable } from '../unreadable.js'
import type { SegmentImage } from './inspect.js'
import { BLOCK_BYTES, dataView, roundUp } from './layout.js'

/**
 * Placeholder byte for unreadable data. It is neither zero nor filler nor a header, so such data always counts as
 * damaged, never as the end of the log.
 */
const STAND_IN = 0xa5

/**
 * A segment file, read as far as it was requested. The rest counts as never written: the caller knows how far there may
 * be data.
 */
export class SegmentReader implements SegmentImage {
  readonly segment: number
  readonly path: string
  /** Allocated for the whole file; parts that were never read use no physical memory. */
  readonly bytes: Uint8Array
  readonly view: DataView
  readonly #file: WalFile
  readonly #pieceBytes: number
  #end = 0
  #unreadable: readonly number[] = []

  /** `pieceBytes`: the amount read at once. */
  constructor({
    segment,
    path,
    file,
    pieceBytes,
  }: { segment: number; path: string; file: WalFile; pieceBytes: number }) {
    this.segment = segment
    this.path = path
    this.#file = file
    this.#pieceBytes = pieceBytes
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
   * Reads at least up to `end`. If that fails, all of it is read block by block. Throws if no block can be read: then
   * the whole disk has failed, not a sector.
   */
  readTo(end: number): void {
    const to = Math.min(this.bytes.length, roundUp(end, this.#pieceBytes))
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
    for (let at = 0; at < this.bytes.length; at += BLOCK_BYTES) {
      const block = readBlock(this.#file, at)
      if (block === null) unreadable.push(at)
      this.bytes.set(block ?? new Uint8Array(Math.min(BLOCK_BYTES, this.bytes.length - at)).fill(STAND_IN), at)
    }
    return unreadable
  }
}

/** Null: it can't be read. */
function readBlock(file: WalFile, at: number): Uint8Array | null {
  try {
    return file.readSync({ at, length: Math.min(BLOCK_BYTES, file.size - at) })
  } catch (error) {
    if (!isUnreadable(error)) throw error
    return null
  }
}
