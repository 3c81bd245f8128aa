import { assert } from '../../../common/base/assert.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { WalFile } from '../files.js'
import { WalDataLossError } from './data-loss-error.js'
import { ANY_REACH, BATCH_BYTES_MIN, BLOCK_BYTES } from './layout.js'
import { LogContents } from './contents.js'
import { LogScan } from './scan.js'
import {
  failure,
  WAL_DIRECTORY,
  type WalOptions,
  type Segment,
  Segments,
  segmentPath,
  segmentSequence,
} from './segments.js'

/** An opened log: its content, and the position of the next batch. */
export interface Recovery {
  readonly contents: LogContents
  readonly segments: Segments
  readonly nextNumber: number
  /** Offset in the current segment. */
  readonly nextAt: number
  /** Size limit of the next batch, from the last one; see BatchHeader. */
  readonly reach: number
}

/**
 * Reads the log from the oldest segment on, checks every byte, and prepares it for the next batch. For that, the last
 * batch is written again in place, and zeros after it as far as there may be parts of an incomplete one; both are
 * synced. Otherwise a batch that had reached only the page cache would count as durable because it could be read, and
 * the remains of a torn write would look like damage at the next start.
 *
 * The consequences of damage:
 *
 * - An incomplete batch at the end was never acknowledged: it is dropped.
 * - If one of a batch's two tables of contents is damaged, or filler, or a record that is completely in the table, the
 *   batch is repaired.
 * - If the payload of an entry is damaged, the entry is marked as damaged. If the body of a checkpoint is damaged and
 *   no later one follows, the range counts as having lost votes or acknowledgements.
 * - If both tables of a batch are damaged, its content is unknown. Throws WalDataLossError.
 * - Unreadable blocks count as damaged.
 */
export async function recover(options: WalOptions): Promise<Recovery> {
  const { files, limits } = options
  const { walSegmentBytes: segmentBytes } = limits
  assert(segmentBytes % BLOCK_BYTES === 0 && segmentBytes >= BATCH_BYTES_MIN, 'a segment is whole blocks', segmentBytes)
  await files.makeDirectory(WAL_DIRECTORY)
  const names = await files.list(WAL_DIRECTORY)
  // A segment gets its final name when it is complete. These were being created when the process ended.
  for (const name of names) if (name.endsWith('.tmp')) await files.remove(`${WAL_DIRECTORY}/${name}`)
  const sequences = names.map(segmentSequence).filter((sequence) => sequence !== null)
  sequences.sort((a, b) => a - b)
  const scan = new LogScan(options.logger, limits.walLookaheadBytes)
  const opened: WalFile[] = []
  try {
    for (const sequence of sequences) {
      const path = segmentPath(sequence)
      const file = await files.openWalFile(path)
      opened.push(file)
      scan.segment(sequence, path, file)
    }
    return await settle(options, scan)
  } catch (error) {
    for (const file of opened) await file.close()
    throw error
  }
}

async function settle(options: WalOptions, scan: LogScan): Promise<Recovery> {
  const { logger } = options
  const { contents, last } = scan
  const cut = scan.checkEnd()
  const kept = last === null ? [] : scan.segments.filter(({ sequence }) => sequence <= last.segment.sequence)
  const spare = await removeUnused(options, scan, scan.segments.slice(kept.length))
  if (last === null) return begin(options)
  if (contents.hasLostDisk) throw unknownDisk(scan.segments[0]!.path)
  if (cut !== null) logger.log('debug', 'the log ends', { at: cut, batch: last.number })
  for (const { segment, at, bytes } of scan.mendings) await writeAndSync(segment, bytes, at)
  const nextAt = last.at + last.length
  await writeAndSync(last.segment, last.segment.file.readSync({ at: last.at, length: last.length }), last.at)
  const { segment, reach } = last
  // A file that was truncated gets its original length back.
  const isWhole = segment.file.size >= segment.bytes
  await zero(segment, { from: nextAt, to: isWhole ? Math.min(segment.bytes, nextAt + 2 ** reach) : segment.bytes })
  return { contents, segments: new Segments(options, kept, spare), nextNumber: last.number + 1, nextAt, reach }
}

function unknownDisk(path: string): WalDataLossError {
  return new WalDataLossError({
    path,
    offset: 0,
    what: 'and what follows hold no whole record of the directory they belong to',
  })
}

/** Removes segments without a batch, except the spare one directly after the last batch's segment, which is returned. */
async function removeUnused(options: WalOptions, scan: LogScan, unused: readonly Segment[]): Promise<Segment | null> {
  const { files } = options
  const first = unused[0]
  const isSpare = first?.sequence === (scan.last?.segment.sequence ?? 0) + 1 && scan.isEmpty(first)
  const spare = scan.last !== null && isSpare && first.bytes >= options.limits.walSegmentBytes ? first : null
  // The first one is removed last, as a later one alone would count as damage.
  for (const segment of unused.filter((each) => each !== spare).reverse()) {
    await segment.file.close()
    await files.remove(segment.path)
  }
  await files.syncDirectory(WAL_DIRECTORY)
  return spare
}

async function begin(options: WalOptions): Promise<Recovery> {
  const path = segmentPath(1)
  const bytes = options.limits.walSegmentBytes
  const file = await options.files.createWalFile(path, bytes)
  const segments = new Segments(options, [{ sequence: 1, path, bytes, file }], null)
  return { contents: new LogContents(), segments, nextNumber: 1, nextAt: 0, reach: ANY_REACH }
}

const ZEROS_BYTES = 1024 * 1024

async function zero(segment: Segment, { from, to }: { from: number; to: number }): Promise<void> {
  const zeros = new Uint8Array(new SharedArrayBuffer(Math.min(ZEROS_BYTES, to - from)))
  for (let at = from; at < to; at += zeros.length) {
    await writeAndSync(segment, zeros.subarray(0, Math.min(zeros.length, to - at)), at)
  }
}

function writeAndSync({ file, path }: Segment, bytes: Uint8Array, at: number): Promise<void> {
  return new Promise((resolve, reject) => {
    file.writeAndSync({ bytes, at }, (error) => {
      if (error === null) return resolve()
      reject(new HoldfastError('INTERNAL', failure(`cannot write to ${path}`, error), { cause: error }))
    })
  })
}
