import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { readLogFile } from './log-format.js'
import { type LevelManifest, listNumberedFiles, readWholeFile } from './manifest.js'
import { TimeSlice } from './time-slice.js'
import { readBytes, readUint32 } from './varint.js'

const SEQUENCE_BYTES = 8
/** A LevelDB write batch starts with a sequence number (8 bytes) and a record count (4 bytes). */
const HEADER_BYTES = 12
/** The tag of a record with a key and a value. The other kind, a delete, has only a key. */
const PUT = 1

export interface LogCheck {
  /**
   * Whether the sentinel key is in a log file. Otherwise it must be in a table, together with everything written before
   * it.
   */
  readonly hasSentinel: boolean
  /** The problems that precede the sentinel key. Later data may safely be missing, because WAL replay rewrites it. */
  readonly holes: readonly string[]
  /** Whether there are no problems at all, even after the sentinel key. */
  readonly isIntact: boolean
}

/**
 * Looks for missing batches in LevelDB's own log files, which LevelDB would silently skip when it replays them. Each
 * batch starts with its first sequence number and its record count, and the next batch continues from there, across
 * files. So a loss is detected whether a block has a wrong checksum, is zeroed, or its file is missing.
 *
 * `sentinelKey` was written after everything that must be present. At startup it is the last sync marker recorded in
 * the WAL. Data after it may have been torn by a power failure. If the key is in no log file, it is in a table and so
 * is everything before it, because LevelDB flushes whole memtables in order.
 *
 * @throws CorruptionError if any part of a log file is unreadable, since it is unknown how much of the file LevelDB would
 * use.
 */
export async function checkLogs(
  directory: string,
  manifest: LevelManifest,
  sentinelKey: Uint8Array | null,
): Promise<LogCheck> {
  const logs = (await listNumberedFiles(directory, '.log')).filter(({ number }) => number >= manifest.logNumber)
  const problems: string[] = []
  // LevelDB syncs the directory before the MANIFEST refers to a new log file, so a power failure cannot explain why
  // that file is missing.
  if (manifest.logNumber > 0 && logs[0]?.number !== manifest.logNumber) {
    return { hasSentinel: true, holes: [`log file ${manifest.logNumber} is missing`], isIntact: false }
  }
  let nextSequence: number | null = null
  let problemsBeforeSentinel: number | null = null
  const slice = new TimeSlice()
  for (const { path, number } of logs) {
    for (const item of readLogFile(await readWholeFile(path))) {
      if (slice.isOver) await slice.next()
      if (item.kind === 'bad') {
        problems.push(`log file ${number}: ${item.problem}`)
        continue
      }
      try {
        const { sequence, count, containsSentinel } = readBatch(item.bytes, sentinelKey)
        // Each batch must continue where the previous one ended. The first batch has no predecessor, so it is compared
        // with the MANIFEST. It may start below `lastSequence`, because the log may already have been in use when the
        // MANIFEST was last written, but it must not skip ahead.
        const isNext = nextSequence === null ? sequence <= manifest.lastSequence + 1 : sequence === nextSequence
        if (!isNext) problems.push(`log file ${number}: records before sequence number ${sequence} are missing`)
        nextSequence = sequence + count
        if (containsSentinel) problemsBeforeSentinel = problems.length
      } catch (error) {
        if (!(error instanceof CorruptionError)) throw error
        problems.push(`log file ${number}: ${error.message}`)
      }
    }
  }
  return {
    hasSentinel: problemsBeforeSentinel !== null,
    holes: problems.slice(0, problemsBeforeSentinel ?? 0),
    isIntact: problems.length === 0,
  }
}

function readBatch(
  bytes: Uint8Array,
  sentinelKey: Uint8Array | null,
): { sequence: number; count: number; containsSentinel: boolean } {
  if (bytes.length < HEADER_BYTES) throw new CorruptionError('a batch is truncated')
  const sequence = readUint32(bytes, 0) + readUint32(bytes, 4) * 0x1_0000_0000
  const count = readUint32(bytes, SEQUENCE_BYTES)
  let containsSentinel = false
  let offset = HEADER_BYTES
  for (let remaining = count; remaining > 0; remaining--) {
    const kind = bytes[offset]
    const key = readBytes(bytes, offset + 1)
    offset = kind === PUT ? readBytes(bytes, key.end).end : key.end
    containsSentinel ||= sentinelKey !== null && Buffer.compare(key.value, sentinelKey) === 0
  }
  return { sequence, count, containsSentinel }
}
