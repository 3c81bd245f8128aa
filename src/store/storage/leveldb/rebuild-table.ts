import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { onlyKey } from '../state/bounds.js'
import type { StateGap } from '../types.js'
import { checkedEnd, maskedCrc32c, mendFlip } from './crc32c.js'
import { type LiveTable, userKey } from './manifest.js'
import {
  type Block,
  blocksOf,
  type Entry,
  entriesOf,
  FOOTER_BYTES,
  readFooter,
  TRAILER_BYTES,
  unpacked,
  writeFooter,
} from './table-format.js'
import { writeVarint } from './varint.js'

export interface MendedTable {
  /** Null: none of its blocks is intact. */
  readonly rest: (Pick<LiveTable, 'smallest' | 'largest'> & { readonly file: Uint8Array }) | null
  readonly gaps: readonly Omit<StateGap, 'upTo'>[]
}

/** A block as it is in the file, with its trailer. Keys include what LevelDB appends. */
interface WholeBlock {
  readonly bytes: Uint8Array
  readonly first: Uint8Array
  readonly last: Uint8Array
}

/**
 * Converts a damaged table into a correct one: blocks with one flipped bit are corrected, intact ones are copied
 * unchanged, and the index is rebuilt. So only the damaged blocks are lost. Sequence numbers are preserved, so deletes
 * still hide older records in other tables.
 *
 * Changes `file`, in which unreadable parts must be zero. `isWhole` checks single records, as a compaction may have
 * given damaged ones new, correct checksums.
 */
export function mendTable(table: LiveTable, file: Buffer, isWhole: (entry: Entry) => boolean): MendedTable {
  const blocks: WholeBlock[] = []
  const gaps: Omit<StateGap, 'upTo'>[] = []
  const last = () => blocks.at(-1)?.last ?? table.smallest
  let isGap = false
  for (const handle of handlesOf(file) ?? searched(file)) {
    const block = wholeBlock(file, handle, isWhole)
    if (block === null) {
      isGap = true
      continue
    }
    // The search also finds the filter and index blocks, which follow the data blocks.
    if (blocks.length > 0 && compare(block.first, last()) <= 0) break
    if (compare(block.last, table.largest) > 0) break
    if (isGap) gaps.push(gapOf(last(), block.first))
    isGap = false
    blocks.push(block)
  }
  // Includes the last key, which is missing too.
  if (blocks.length === 0 || compare(last(), table.largest) !== 0)
    gaps.push({ from: userKey(last()), to: onlyKey(userKey(table.largest)).lt })
  if (blocks.length === 0) return { rest: null, gaps }
  return { rest: { file: tableOf(blocks), smallest: blocks[0]!.first, largest: last() }, gaps }
}

function gapOf(from: Uint8Array, to: Uint8Array): Omit<StateGap, 'upTo'> {
  return { from: userKey(from), to: userKey(to) }
}

/** LevelDB's order: of equal keys the newer one comes first. */
function compare(a: Uint8Array, b: Uint8Array): number {
  const [ownA, ownB] = [a, b].map((key) => Buffer.from(key.subarray(userKey(key).length)).readBigUInt64LE()) as [
    bigint,
    bigint,
  ]
  return Buffer.compare(userKey(a), userKey(b)) || Number(ownB - ownA)
}

/** Null: the index can't be read. The footer has no checksum, but the blocks that it refers to have. */
function handlesOf(file: Buffer): readonly Block[] | null {
  const at = file.length - FOOTER_BYTES
  if (at < 0) return null
  const footer = file.subarray(at)
  for (let bit = -1; bit < 8 * FOOTER_BYTES; bit++) {
    const tried = Buffer.from(footer)
    if (bit >= 0) tried[bit >> 3]! ^= 1 << (bit & 7)
    const blocks = maybe(() => {
      const { index } = readFooter(tried, file.length)
      const found = checked(file, index)
      return found === null ? null : [...blocksOf(unpacked(found))]
    })
    if (blocks !== null) return blocks
  }
  return null
}

/** Finds blocks one after another by their checksums, up to the first damaged one. */
function* searched(file: Buffer): Generator<Block> {
  for (let offset = 0; ; ) {
    const end = checkedEnd(file, offset)
    if (end === null) return
    yield { offset, size: end - offset - 1 }
    offset = end + TRAILER_BYTES - 1
  }
}

/** The block with its compression byte; null if more than one bit of it is wrong. */
function checked(file: Buffer, { offset, size }: Block): Uint8Array | null {
  const end = offset + size + 1
  if (end + 4 > file.length) return null
  const isRight = maskedCrc32c(file, offset, end) === file.readUInt32LE(end)
  return isRight || mendFlip(file, { from: offset, end, checksumAt: end }) ? file.subarray(offset, end) : null
}

function wholeBlock(file: Buffer, handle: Block, isWhole: (entry: Entry) => boolean): WholeBlock | null {
  return maybe(() => {
    const found = checked(file, handle)
    if (found === null) return null
    const keys: Uint8Array[] = []
    for (const { key, value } of entriesOf(unpacked(found))) {
      if (!isWhole({ key, value })) return null
      keys.push(key)
    }
    const [first, last] = [keys[0], keys.at(-1)]
    if (first === undefined || last === undefined) return null
    return { bytes: file.subarray(handle.offset, handle.offset + handle.size + TRAILER_BYTES), first, last }
  })
}

/** Null: it is damaged. */
function maybe<T>(read: () => T | null): T | null {
  try {
    return read()
  } catch (error) {
    if (error instanceof CorruptionError) return null
    throw error
  }
}

/** A table with these keys, which must be ascending, and empty values. */
export function tableOfKeys(keys: readonly Uint8Array[], sequence: number): NonNullable<MendedTable['rest']> {
  const tag = Buffer.alloc(8)
  tag.writeBigUInt64LE((BigInt(sequence) << 8n) | 1n)
  const entries = keys.map((key) => ({ key: Buffer.concat([key, tag]), value: new Uint8Array() }))
  const [first, last] = [entries[0]!.key, entries.at(-1)!.key]
  return { file: tableOf([{ bytes: blockOf(entries), first, last }]), smallest: first, largest: last }
}

/** Without a filter block, which LevelDB does not need. */
function tableOf(blocks: readonly WholeBlock[]): Uint8Array {
  const pieces: Uint8Array[] = []
  let length = 0
  const add = (piece: Uint8Array): Uint8Array => {
    const handle = Buffer.concat([writeVarint(length), writeVarint(piece.length - TRAILER_BYTES)])
    pieces.push(piece)
    length += piece.length
    return handle
  }
  const index = blocks.map(({ bytes, last }) => ({ key: last, value: add(bytes) }))
  const handles = [add(blockOf([])), add(blockOf(index))] as const
  return Buffer.concat([...pieces, writeFooter(...handles)])
}

/** Uncompressed; every entry is a restart point. */
function blockOf(entries: readonly Entry[]): Buffer {
  const pieces: Uint8Array[] = []
  const restarts: number[] = entries.length === 0 ? [0] : []
  let length = 0
  for (const { key, value } of entries) {
    const head = [0, key.length, value.length].map(writeVarint)
    restarts.push(length)
    for (const piece of [...head, key, value]) {
      pieces.push(piece)
      length += piece.length
    }
  }
  const tail = Buffer.alloc(4 * restarts.length + 4 + TRAILER_BYTES)
  for (const [at, restart] of [...restarts, restarts.length].entries()) tail.writeUInt32LE(restart, 4 * at)
  const block = Buffer.concat([...pieces, tail])
  const end = block.length - 4
  block.writeUInt32LE(maskedCrc32c(block, 0, end), end)
  return block
}
