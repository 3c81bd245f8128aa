import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { uncompress } from './snappy.js'
import { readUint32, readVarint } from './varint.js'

// Parses LevelDB's table files (see doc/table_format.md in LevelDB), so that they can be verified and repaired.
//
// A table consists of data blocks, a filter block, a metaindex block, an index block and a footer. Each block is
// followed by a trailer: its compression type (1 byte, 0 for none or 1 for Snappy) and a checksum of block and type (4
// bytes).
//
// Keys within a block are prefix-compressed. An entry starts with three lengths: of the prefix shared with the previous
// key, of the rest of the key, and of the value. The rest of the key and the value follow. The block ends with the
// offsets of its "restart points" (entries that store a whole key) and their count, 4 bytes each.

export const TRAILER_BYTES = 5
export const FOOTER_BYTES = 48
const MAGIC_AT = FOOTER_BYTES - 8
const MAGIC = [0x8b80_fb57, 0xdb47_7524] as const

/** The position of a block, without its trailer. */
export interface BlockHandle {
  readonly offset: number
  readonly size: number
}

export interface BlockEntry {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

/** Parses the footer of a table that is `fileBytes` long. Throws CorruptionError. */
export function readFooter(footer: Uint8Array, fileBytes: number): { metaindex: BlockHandle; index: BlockHandle } {
  if (readUint32(footer, MAGIC_AT) !== MAGIC[0] || readUint32(footer, MAGIC_AT + 4) !== MAGIC[1]) {
    throw new CorruptionError('the footer has a wrong magic number')
  }
  const metaindex = handleAt(footer, 0)
  const index = handleAt(footer, metaindex.end)
  const { offset, size } = index.block
  // The footer has no checksum, so check its structure: the index block must end exactly where the footer begins.
  if (offset + size + TRAILER_BYTES !== fileBytes - FOOTER_BYTES)
    throw new CorruptionError('the footer has an invalid index handle')
  if (footer.subarray(index.end, MAGIC_AT).some((byte) => byte !== 0))
    throw new CorruptionError('the footer has non-zero padding')
  return { metaindex: metaindex.block, index: index.block }
}

export function writeFooter(metaindex: Uint8Array, index: Uint8Array): Buffer {
  const footer = Buffer.alloc(FOOTER_BYTES)
  footer.set(metaindex)
  footer.set(index, metaindex.length)
  footer.writeUInt32LE(MAGIC[0], MAGIC_AT)
  footer.writeUInt32LE(MAGIC[1], MAGIC_AT + 4)
  return footer
}

function handleAt(bytes: Uint8Array, position: number): { block: BlockHandle; end: number } {
  const { value: offset, end: sizeAt } = readVarint(bytes, position)
  const { value: size, end } = readVarint(bytes, sizeAt)
  return { block: { offset, size }, end }
}

/** Returns the contents of a stored block, which must end with its compression byte. */
export function blockContents(stored: Uint8Array): Uint8Array {
  const bytes = stored.subarray(0, -1)
  return stored.at(-1) === 0 ? bytes : uncompress(bytes)
}

/** Yields the entries of an uncompressed block. Throws CorruptionError. */
export function* entriesOf(block: Uint8Array): Generator<BlockEntry> {
  // The entries end where the list of restart points begins.
  const end = block.length - 4 - 4 * readUint32(block, block.length - 4)
  let previousKey: Uint8Array = new Uint8Array()
  for (let offset = 0; offset < end;) {
    const shared = readVarint(block, offset)
    const unshared = readVarint(block, shared.end)
    const { value: length, end: keyAt } = readVarint(block, unshared.end)
    const valueAt = keyAt + unshared.value
    if (shared.value > previousKey.length || valueAt + length > end)
      throw new CorruptionError('an entry overruns its block')
    const key = Buffer.concat([previousKey.subarray(0, shared.value), block.subarray(keyAt, valueAt)])
    yield { key, value: block.subarray(valueAt, valueAt + length) }
    previousKey = key
    offset = valueAt + length
  }
}

/** The blocks to which an index refers. */
export function* blocksOf(index: Uint8Array): Generator<BlockHandle> {
  for (const { value } of entriesOf(index)) yield handleAt(value, 0).block
}
