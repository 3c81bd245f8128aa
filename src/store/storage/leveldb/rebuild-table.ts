import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { singleKeyBounds } from '../state/bounds.js'
import type { StateGap } from '../types.js'
import { correctBitFlip, findBlockEnd, maskedCrc32c } from './crc32c.js'
import { type LiveTable, userKey } from './manifest.js'
import {
  type BlockEntry,
  type BlockHandle,
  blockContents,
  blocksOf,
  entriesOf,
  FOOTER_BYTES,
  readFooter,
  TRAILER_BYTES,
  writeFooter,
} from './table-format.js'
import { TimeSlice } from './time-slice.js'
import { writeVarint } from './varint.js'

// Salvages a corrupt LevelDB table file (see table-format.ts for the layout). Tables hold "internal keys": the user key
// followed by an 8-byte tag, which contains the write's sequence number and its type (put or delete).

export interface RebuiltTable {
  /** The new table, or null if no block was intact. */
  readonly replacement: (Pick<LiveTable, 'smallest' | 'largest'> & { readonly file: Uint8Array }) | null
  /** The key intervals of the blocks that had to be dropped. */
  readonly gaps: readonly Omit<StateGap, 'upTo'>[]
}

/** A block as stored in the file, including its trailer. `first` and `last` are internal keys. */
interface IntactBlock {
  readonly bytes: Uint8Array
  readonly first: Uint8Array
  readonly last: Uint8Array
}

/**
 * Builds a valid table from a corrupt one. Intact blocks are copied, blocks with one flipped bit are corrected, and the
 * index is rebuilt. The other blocks are dropped and reported as gaps. Sequence numbers are preserved, so deletes still
 * shadow older rows in other tables.
 *
 * Modifies `file`, in which unreadable parts must be zero. `isIntact` verifies individual records, because a compaction
 * may have copied corrupt ones into a block with a valid checksum.
 */
export async function rebuildTable(
  table: LiveTable,
  file: Buffer,
  isIntact: (entry: BlockEntry) => boolean,
): Promise<RebuiltTable> {
  const slice = new TimeSlice()
  const blocks: IntactBlock[] = []
  const gaps: Omit<StateGap, 'upTo'>[] = []
  const last = () => blocks.at(-1)?.last ?? table.smallest
  let isGap = false
  for await (const handle of handlesOf(file) ?? searchBlocks(file, slice)) {
    if (slice.isOver) await slice.next()
    const block = intactBlock(file, handle, isIntact)
    if (block === null) {
      isGap = true
      continue
    }
    // `searchBlocks` also yields the metadata blocks that follow the data blocks. Keys that are out of order, or beyond
    // the table's largest key, show that the data blocks have ended.
    if (blocks.length > 0 && compare(block.first, last()) <= 0) break
    if (compare(block.last, table.largest) > 0) break
    if (isGap) gaps.push(gapOf(last(), block.first))
    isGap = false
    blocks.push(block)
  }
  // A gap at the end includes the table's largest key.
  if (blocks.length === 0 || compare(last(), table.largest) !== 0)
    gaps.push({ from: userKey(last()), to: singleKeyBounds(userKey(table.largest)).lt })
  if (blocks.length === 0) return { replacement: null, gaps }
  return { replacement: { file: await buildTable(blocks, slice), smallest: blocks[0]!.first, largest: last() }, gaps }
}

function gapOf(from: Uint8Array, to: Uint8Array): Omit<StateGap, 'upTo'> {
  return { from: userKey(from), to: userKey(to) }
}

/** LevelDB's order of internal keys: by user key, then newest first. */
function compare(a: Uint8Array, b: Uint8Array): number {
  const [tagA, tagB] = [a, b].map((key) => Buffer.from(key.subarray(userKey(key).length)).readBigUInt64LE()) as [
    bigint,
    bigint,
  ]
  return Buffer.compare(userKey(a), userKey(b)) || Number(tagB - tagA)
}

/**
 * Returns the data block handles from the index, or null if the index is unreadable. The footer has no checksum, so
 * each single-bit correction of it is tried until it points to a valid index block.
 */
function handlesOf(file: Buffer): readonly BlockHandle[] | null {
  const offset = file.length - FOOTER_BYTES
  if (offset < 0) return null
  const footer = file.subarray(offset)
  const triedOffsets = new Set<number>()
  // The first iteration (-1) tries the footer unchanged.
  for (let bit = -1; bit < 8 * FOOTER_BYTES; bit++) {
    const candidate = Buffer.from(footer)
    if (bit >= 0) candidate[bit >> 3]! ^= 1 << (bit & 7)
    const blocks = nullIfCorrupt(() => {
      const { index } = readFooter(candidate, file.length)
      // Many candidates differ only in the metaindex handle, and verifying a large index again would be slow.
      if (triedOffsets.has(index.offset)) return null
      triedOffsets.add(index.offset)
      const found = verifiedBlock(file, index)
      return found === null ? null : [...blocksOf(blockContents(found))]
    })
    if (blocks !== null) return blocks
  }
  return null
}

/** Without an index, finds consecutive blocks by their checksums, up to the first corrupt one. */
async function* searchBlocks(file: Buffer, slice: TimeSlice): AsyncGenerator<BlockHandle> {
  for (let offset = 0; ;) {
    const end = await findBlockEnd(file, offset, slice)
    if (end === null) return
    yield { offset, size: end - offset - 1 }
    offset = end + TRAILER_BYTES - 1
  }
}

/** The block with its compression byte; null if more than one bit of it is wrong. */
function verifiedBlock(file: Buffer, { offset, size }: BlockHandle): Uint8Array | null {
  const end = offset + size + 1
  if (end + 4 > file.length) return null
  const isValid = maskedCrc32c(file, offset, end) === file.readUInt32LE(end)
  return isValid || correctBitFlip(file, { from: offset, end, checksumAt: end }) ? file.subarray(offset, end) : null
}

function intactBlock(file: Buffer, handle: BlockHandle, isIntact: (entry: BlockEntry) => boolean): IntactBlock | null {
  return nullIfCorrupt(() => {
    const found = verifiedBlock(file, handle)
    if (found === null) return null
    const keys: Uint8Array[] = []
    for (const { key, value } of entriesOf(blockContents(found))) {
      if (!isIntact({ key, value })) return null
      keys.push(key)
    }
    const [first, last] = [keys[0], keys.at(-1)]
    if (first === undefined || last === undefined) return null
    return { bytes: file.subarray(handle.offset, handle.offset + handle.size + TRAILER_BYTES), first, last }
  })
}

function nullIfCorrupt<T>(read: () => T | null): T | null {
  try {
    return read()
  } catch (error) {
    if (error instanceof CorruptionError) return null
    throw error
  }
}

/** Builds a table with these keys, which must be ascending, and empty values. */
export async function tableOfKeys(
  keys: readonly Uint8Array[],
  sequence: number,
): Promise<NonNullable<RebuiltTable['replacement']>> {
  const slice = new TimeSlice()
  const tag = Buffer.alloc(8)
  // The low byte is the type, and 1 means a put.
  tag.writeBigUInt64LE((BigInt(sequence) << 8n) | 1n)
  const entries = keys.map((key) => ({ key: Buffer.concat([key, tag]), value: new Uint8Array() }))
  const [first, last] = [entries[0]!.key, entries.at(-1)!.key]
  const bytes = await buildBlock(entries, slice)
  return { file: await buildTable([{ bytes, first, last }], slice), smallest: first, largest: last }
}

/** Assembles a table file from data blocks. It has no filter block, which is optional in LevelDB. */
async function buildTable(blocks: readonly IntactBlock[], slice: TimeSlice): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  let length = 0
  const add = (chunk: Uint8Array): Uint8Array => {
    const handle = Buffer.concat([writeVarint(length), writeVarint(chunk.length - TRAILER_BYTES)])
    chunks.push(chunk)
    length += chunk.length
    return handle
  }
  const index: BlockEntry[] = []
  for (const { bytes, last } of blocks) {
    if (slice.isOver) await slice.next()
    index.push({ key: last, value: add(bytes) })
  }
  const handles = [add(await buildBlock([], slice)), add(await buildBlock(index, slice))] as const
  return concat([...chunks, writeFooter(...handles)], slice)
}

async function concat(chunks: readonly Uint8Array[], slice: TimeSlice): Promise<Buffer> {
  const joined = Buffer.allocUnsafe(chunks.reduce((sum, { length }) => sum + length, 0))
  let offset = 0
  for (const chunk of chunks) {
    if (slice.isOver) await slice.next()
    joined.set(chunk, offset)
    offset += chunk.length
  }
  return joined
}

/** Builds an uncompressed block in which every entry is a restart point. */
async function buildBlock(entries: readonly BlockEntry[], slice: TimeSlice): Promise<Buffer> {
  const chunks: Uint8Array[] = []
  const restarts: number[] = entries.length === 0 ? [0] : []
  let length = 0
  for (const { key, value } of entries) {
    if (slice.isOver) await slice.next()
    const head = [0, key.length, value.length].map(writeVarint)
    restarts.push(length)
    for (const chunk of [...head, key, value]) {
      chunks.push(chunk)
      length += chunk.length
    }
  }
  const tail = Buffer.alloc(4 * restarts.length + 4 + TRAILER_BYTES)
  for (const [index, restart] of [...restarts, restarts.length].entries()) tail.writeUInt32LE(restart, 4 * index)
  const block = await concat([...chunks, tail], slice)
  const end = block.length - 4
  block.writeUInt32LE(maskedCrc32c(block, 0, end), end)
  return block
}
