import { assert } from '../../../common/base/assert.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { WalFile } from '../files.js'
import { WalContents } from './contents.js'
import { WalDataLossError } from './data-loss-error.js'
import { BATCH_BYTES_MIN, BLOCK_BYTES, UNLIMITED_SIZE_LOG2 } from './layout.js'
import { WalScanner } from './scan.js'
import {
  failureMessage,
  type Segment,
  segmentPath,
  segmentSequence,
  WAL_DIRECTORY,
  type WalOptions,
  WalSegments,
} from './segments.js'

/** The result of recovery: the WAL's contents, and where to write the next batch. */
export interface WalRecovery {
  readonly contents: WalContents
  readonly segments: WalSegments
  readonly nextBatchNumber: number
  /** Offset in the current segment. */
  readonly nextOffset: number
  /** The next batch may be at most 2^nextSizeLog2 bytes long (see `BatchHeader`). */
  readonly nextSizeLog2: number
}

/**
 * Reads and verifies the whole WAL, oldest segment first, and prepares it for appending.
 *
 * The last batch is rewritten and synced, because it may have been readable only from the page cache. The area after it
 * is zeroed, so that the remains of a torn write do not look like corruption at the next start.
 *
 * Problems are handled as follows:
 *
 * - A torn batch at the end was never acknowledged, and is dropped.
 * - Corruption in one table of contents, in padding, or in a record without a body is repaired in place.
 * - An entry with a corrupt payload is marked as corrupt, to be fetched from another replica.
 * - A range whose last checkpoint is corrupt is reported with `hasLostData`.
 * - If both tables of contents of a batch are corrupt, its content is unknown, and WalDataLossError is thrown.
 * - Unreadable blocks count as corrupt.
 *
 * A batch that anything follows was synced, so it is never torn. An unreadable block right after the last batch could
 * be the start of an acknowledged one. It is harmless only if all blocks that could hold that batch's back table of
 * contents are readable and zero. If no block of a segment is readable, the disk has failed, and the files are left
 * alone.
 */
export async function recoverWal(options: WalOptions): Promise<WalRecovery> {
  const { files, limits } = options
  const { walSegmentBytes: segmentBytes } = limits
  assert(
    segmentBytes % BLOCK_BYTES === 0 && segmentBytes >= BATCH_BYTES_MIN,
    'segment size must be a multiple of the block size, and fit a batch',
    segmentBytes,
  )
  await files.makeDirectory(WAL_DIRECTORY)
  const names = await files.list(WAL_DIRECTORY)
  // Delete segments that were still being created when the process stopped.
  for (const name of names) if (name.endsWith('.tmp')) await files.remove(`${WAL_DIRECTORY}/${name}`)
  const sequences = names.map(segmentSequence).filter((sequence) => sequence !== null)
  sequences.sort((a, b) => a - b)
  const scan = new WalScanner(options.logger, limits.walLookaheadBytes)
  const opened: WalFile[] = []
  try {
    for (const sequence of sequences) {
      const path = segmentPath(sequence)
      const file = await files.openWalFile(path)
      opened.push(file)
      scan.scanSegment(sequence, path, file)
    }
    return await prepareForAppend(options, scan)
  } catch (error) {
    for (const file of opened) await file.close()
    throw error
  }
}

async function prepareForAppend(options: WalOptions, scan: WalScanner): Promise<WalRecovery> {
  const { logger } = options
  const { contents, last } = scan
  const end = scan.checkEnd()
  const kept = last === null ? [] : scan.segments.filter(({ sequence }) => sequence <= last.segment.sequence)
  const spare = await removeUnused(options, scan, scan.segments.slice(kept.length))
  if (last === null) return createEmpty(options)
  if (contents.hasLostToken) throw lostTokenError(scan.segments[0]!.path)
  if (end !== null) logger.log('debug', 'found the end of the WAL', { at: end, batch: last.number })
  for (const { segment, at, bytes } of scan.repairs) await writeAndSync(segment, bytes, at)
  const nextOffset = last.at + last.length
  await writeAndSync(last.segment, last.segment.file.readSync({ at: last.at, length: last.length }), last.at)
  const { segment, nextSizeLog2 } = last
  // A torn write can reach only as far as the size limit of the next batch, so zeroing that much is enough. A truncated
  // file is zeroed to its original end instead, which restores its length.
  const hasFullSize = segment.file.size >= segment.bytes
  await zeroFill(segment, {
    from: nextOffset,
    to: hasFullSize ? Math.min(segment.bytes, nextOffset + 2 ** nextSizeLog2) : segment.bytes,
  })
  return {
    contents,
    segments: new WalSegments(options, kept, spare),
    nextBatchNumber: last.number + 1,
    nextOffset,
    nextSizeLog2,
  }
}

function lostTokenError(path: string): WalDataLossError {
  return new WalDataLossError({
    path,
    offset: 0,
    problem: 'and later segments contain no intact directory token',
  })
}

/**
 * Deletes the segments after the last batch. If the first of them is empty and large enough, it is kept and returned as
 * the spare: the preallocated segment that the WAL switches to next.
 */
async function removeUnused(
  options: WalOptions,
  scan: WalScanner,
  unused: readonly Segment[],
): Promise<Segment | null> {
  const { files } = options
  const first = unused[0]
  const isSpare = first?.sequence === (scan.last?.segment.sequence ?? 0) + 1 && scan.isEmpty(first)
  const spare = scan.last !== null && isSpare && first.bytes >= options.limits.walSegmentBytes ? first : null
  // Delete newest first: after a crash, a later segment without its predecessor would look like data loss.
  for (const segment of unused.filter((each) => each !== spare).reverse()) {
    await segment.file.close()
    await files.remove(segment.path)
  }
  await files.syncDirectory(WAL_DIRECTORY)
  return spare
}

async function createEmpty(options: WalOptions): Promise<WalRecovery> {
  const path = segmentPath(1)
  const bytes = options.limits.walSegmentBytes
  const file = await options.files.createWalFile(path, bytes)
  const segments = new WalSegments(options, [{ sequence: 1, path, bytes, file }], null)
  return { contents: new WalContents(), segments, nextBatchNumber: 1, nextOffset: 0, nextSizeLog2: UNLIMITED_SIZE_LOG2 }
}

const ZEROS_BYTES = 1024 * 1024

async function zeroFill(segment: Segment, { from, to }: { from: number; to: number }): Promise<void> {
  const zeros = new Uint8Array(new SharedArrayBuffer(Math.min(ZEROS_BYTES, to - from)))
  for (let offset = from; offset < to; offset += zeros.length) {
    await writeAndSync(segment, zeros.subarray(0, Math.min(zeros.length, to - offset)), offset)
  }
}

function writeAndSync({ file, path }: Segment, bytes: Uint8Array, at: number): Promise<void> {
  return new Promise((resolve, reject) => {
    file.writeAndSync({ bytes, at }, (error) => {
      if (error === null) return resolve()
      reject(new HoldfastError('INTERNAL', failureMessage(`cannot write to ${path}`, error), { cause: error }))
    })
  })
}
