import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { maskedCrc32c } from './crc32c.js'
import { type LiveTable, userKey } from './manifest.js'
import type { TableFile } from './table-file.js'
import { type BlockHandle, blockContents, blocksOf, entriesOf, FOOTER_BYTES, readFooter } from './table-format.js'
import { readUint32 } from './varint.js'

/**
 * Verifies the checksum of every block of a table, including the index blocks. Returns a description of the first
 * problem, or null. With a corrupt block, LevelDB could return wrong values, hide keys, or fail every compaction.
 */
export async function verifyTable(table: Pick<LiveTable, 'bytes'>, file: TableFile): Promise<string | null> {
  if (file.bytes !== table.bytes) return `the file has ${file.bytes} bytes instead of ${table.bytes}`
  try {
    if (file.bytes < FOOTER_BYTES) return 'the file is too short'
    const { metaindex, index } = readFooter(await file.read(file.bytes - FOOTER_BYTES, file.bytes), file.bytes)
    for (const block of await blocksIn(file, metaindex, 'metaindex')) await check(file, block, 'filter')
    for (const block of await blocksIn(file, index, 'index')) await check(file, block, 'data')
    return null
  } catch (error) {
    if (error instanceof CorruptionError) return error.message
    throw error
  }
}

/** Returns `count` keys from evenly spaced offsets of a table, so that large rows are more likely. Throws CorruptionError. */
export async function sampleKeys(file: TableFile, count: number): Promise<Uint8Array[]> {
  const { index } = readFooter(await file.read(file.bytes - FOOTER_BYTES, file.bytes), file.bytes)
  const blocks = await blocksIn(file, index, 'index')
  const dataBytes = blocks.at(-1)!.offset + blocks.at(-1)!.size
  const keys: Uint8Array[] = []
  for (const block of blocks) {
    const wanted = Math.round((count * (block.offset + block.size)) / dataBytes)
    if (keys.length === wanted) continue
    // A block ends with the row that has filled it.
    const { key } = [...entriesOf(blockContents(await check(file, block, 'data')))].at(-1)!
    while (keys.length < wanted) keys.push(userKey(key))
  }
  return keys
}

/** Counts the data blocks that end strictly between two keys. Throws CorruptionError. */
export async function countBlocks(file: TableFile, { gt, lt }: { gt: Uint8Array; lt: Uint8Array }): Promise<number> {
  const { index } = readFooter(await file.read(file.bytes - FOOTER_BYTES, file.bytes), file.bytes)
  let count = 0
  for (const { key } of entriesOf(blockContents(await check(file, index, 'index')))) {
    if (Buffer.compare(userKey(key), lt) >= 0) break
    if (Buffer.compare(userKey(key), gt) > 0) count++
  }
  return count
}

/**
 * Reads a block and verifies its checksum. Returns the block with its compression byte, as a view that the next read
 * overwrites.
 */
async function check(file: TableFile, { offset, size }: BlockHandle, kind: string): Promise<Buffer> {
  // The block is followed by its compression type (1 byte) and a checksum of both (4 bytes).
  const end = size + 1
  if (offset + end + 4 > file.bytes)
    throw new CorruptionError(`the ${kind} block at ${offset} extends past the end of the file`)
  const bytes = await file.read(offset, offset + end + 4)
  if (maskedCrc32c(bytes, 0, end) !== readUint32(bytes, end)) {
    throw new CorruptionError(`the ${kind} block at ${offset} has a wrong checksum`)
  }
  return bytes.subarray(0, end)
}

/** Verifies an index or metaindex block, and returns the positions of the blocks that it lists. */
async function blocksIn(file: TableFile, block: BlockHandle, kind: string): Promise<BlockHandle[]> {
  return [...blocksOf(blockContents(await check(file, block, kind)))]
}
