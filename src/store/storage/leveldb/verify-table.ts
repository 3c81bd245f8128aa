import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { maskedCrc32c } from './crc32c.js'
import type { LiveTable } from './manifest.js'
import type { TableFile } from './table-file.js'
import { type Block, blocksOf, FOOTER_BYTES, readFooter, unpacked } from './table-format.js'
import { readUint32 } from './varint.js'

/**
 * Checks every block of a table, including the index blocks. Returns what is wrong, or null. From a damaged block
 * LevelDB would return wrong values or hide keys, and no compaction would ever succeed.
 */
export async function walkTable(table: LiveTable, file: TableFile): Promise<string | null> {
  if (file.bytes !== table.bytes) return `it has ${file.bytes} bytes instead of ${table.bytes}`
  try {
    if (file.bytes < FOOTER_BYTES) return 'it is too short'
    const { metaindex, index } = readFooter(await file.read(file.bytes - FOOTER_BYTES, file.bytes), file.bytes)
    for (const block of await blocksIn(file, metaindex, 'metaindex')) await check(file, block, 'filter')
    for (const block of await blocksIn(file, index, 'index')) await check(file, block, 'data')
    return null
  } catch (error) {
    if (error instanceof CorruptionError) return error.message
    throw error
  }
}

/** Returns the block with its compression byte, as a view that the next read overwrites. */
async function check(file: TableFile, { offset, size }: Block, kind: string): Promise<Buffer> {
  const end = size + 1
  if (offset + end + 4 > file.bytes) throw new CorruptionError(`its ${kind} block at ${offset} ends behind the file`)
  const bytes = await file.read(offset, offset + end + 4)
  if (maskedCrc32c(bytes, 0, end) !== readUint32(bytes, end)) {
    throw new CorruptionError(`its ${kind} block at ${offset} has a wrong checksum`)
  }
  return bytes.subarray(0, end)
}

async function blocksIn(file: TableFile, block: Block, kind: string): Promise<Block[]> {
  return [...blocksOf(unpacked(await check(file, block, kind)))]
}
