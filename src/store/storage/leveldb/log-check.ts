import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { readLogFile } from './log-format.js'
import { type Manifest, numbered, readWhole } from './manifest.js'
import { readBytes, readUint32 } from './varint.js'

const SEQUENCE_BYTES = 8
const HEAD_BYTES = 12
const PUT = 1

export interface LogCheck {
  /** The witness is in one of the log files. Otherwise it must be in a table, together with everything written before it. */
  readonly found: boolean
  /** Problems before the witness. Data after the witness may be missing, as replay writes it again. */
  readonly holes: readonly string[]
  /** There are no problems, not even after the witness. */
  readonly isWhole: boolean
}

/**
 * Looks for gaps in the log files that LevelDB would replay when it is opened. Every batch begins with the sequence
 * number of its first record and the number of records, and the next batch continues from there, across all log files.
 * So a missing batch is detected, whether its block has a wrong checksum or is zero, or its file is missing. LevelDB
 * would silently skip it.
 *
 * `witness` is a key that was written after everything that must be there: the marker of the last state sync in our
 * log. Data after it may have been torn by a power cut. If the witness is in no log file it is in a table, and so is
 * everything before it, because LevelDB turns whole memtables into tables, in order. Throws CorruptionError if a log file
 * can't be read, wherever that is: we can't tell how much of it LevelDB would use.
 */
export async function checkLogs(directory: string, manifest: Manifest, witness: Uint8Array | null): Promise<LogCheck> {
  const logs = (await numbered(directory, '.log')).filter(({ number }) => number >= manifest.logNumber)
  const problems: string[] = []
  // LevelDB syncs the directory before it relies on a new log file.
  if (manifest.logNumber > 0 && logs[0]?.number !== manifest.logNumber) {
    return { found: true, holes: [`log file ${manifest.logNumber} is gone`], isWhole: false }
  }
  let next: number | null = null
  let before: number | null = null
  for (const { path, number } of logs) {
    for (const piece of readLogFile(await readWhole(path))) {
      if (piece.kind === 'bad') {
        problems.push(`log file ${number}: ${piece.what}`)
        continue
      }
      try {
        const { sequence, count, has } = readBatch(piece.bytes, witness)
        // The first log file was started before the last entry of the MANIFEST was written, or together with it.
        const isNext = next === null ? sequence <= manifest.lastSequence + 1 : sequence === next
        if (!isNext) problems.push(`log file ${number}: what came before record ${sequence} is missing`)
        next = sequence + count
        if (has) before = problems.length
      } catch (error) {
        if (!(error instanceof CorruptionError)) throw error
        problems.push(`log file ${number}: ${error.message}`)
      }
    }
  }
  return { found: before !== null, holes: problems.slice(0, before ?? 0), isWhole: problems.length === 0 }
}

function readBatch(bytes: Uint8Array, witness: Uint8Array | null): { sequence: number; count: number; has: boolean } {
  if (bytes.length < HEAD_BYTES) throw new CorruptionError('a batch ends early')
  const sequence = readUint32(bytes, 0) + readUint32(bytes, 4) * 0x1_0000_0000
  const count = readUint32(bytes, SEQUENCE_BYTES)
  let has = false
  let at = HEAD_BYTES
  for (let left = count; left > 0; left--) {
    const kind = bytes[at]
    const key = readBytes(bytes, at + 1)
    at = kind === PUT ? readBytes(bytes, key.end).end : key.end
    has ||= witness !== null && Buffer.compare(key.value, witness) === 0
  }
  return { sequence, count, has }
}
