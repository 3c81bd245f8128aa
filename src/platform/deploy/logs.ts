/**
 * Stores the output of deployed apps. `L` stands for the key group `['$app', '$logs', app]`.
 *
 * | key | value |
 * |---|---|
 * | `[L, 'batches', timeMs, id, bytes]` | `LogLine[]`, none of them later than `timeMs` |
 * | `[L, 'bytes']` | the sum of `bytes` over all batches |
 *
 * The sum changes atomically with the batches, so retention reads only the keys that it deletes.
 */

import { hasShape, LOG_AGE_MS_MAX } from '../../app/for-runners.js'
import type { BatchOperation, Holdfast } from '../../client/types.js'
import { deployKeys } from '../../common/base/app-keys.js'
import { HoldfastError } from '../../common/base/errors.js'
import { estimateMemoryBytes } from '../../common/base/memory-size.js'
import type { LogLevel } from '../../common/base/ports.js'
import { isLogBatch } from './row-shapes.js'

/**
 * The message of each line that a runner prints for an app. The app's own words go in the field `text`, so that they
 * cannot pass for a message of the runner.
 */
export const APP_OUTPUT = 'app'

/** From the least to the most severe. */
export const LOG_LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error']

export const LOG_RETENTION = { ageMs: LOG_AGE_MS_MAX, bytes: 64 * 2 ** 20 }
/** A line takes up to four times its stored size in memory, so only a forged log exceeds this. */
const READ_BYTES_MAX = 4 * LOG_RETENTION.bytes
/** Trimming frees a little more than necessary, so that not every later write needs it again. */
const TRIM_TARGET_RATIO = 0.95
const TRIM_PAGE_ROWS = 256
/** The approximate encoded size of a line's field names and numbers. */
const LINE_OVERHEAD_BYTES = 64

export interface LogLine {
  /** Milliseconds since the Unix epoch, by the runner's clock. */
  readonly time: number
  readonly level: LogLevel
  /** The output of one `console` call, which may span several lines. */
  readonly text: string
  /** `host-N`, or `check` for the process that loads a release before it is activated. */
  readonly host: string
  readonly release: number
  /** `WORKFLOW/ID`, if a run has caused the line. */
  readonly run?: string
  readonly task?: string
  /** If `run` is a child, its topmost ancestor as `WORKFLOW/ID`. */
  readonly root?: string
}

export interface LogQuery {
  readonly sinceMs?: number | undefined
  /** `WORKFLOW/ID`. Unless this run is a child itself, the lines of its descendants match too. */
  readonly run?: string | undefined
  /** Selects the lines of this level and of the more severe ones. */
  readonly level?: LogLevel | undefined
  /** Selects the lines that contain this text, in any case. It is not a pattern. */
  readonly text?: string | undefined
  /** Selects only the last so many stored lines. */
  readonly limit?: number | undefined
}

type BatchKey = [group: unknown, tag: 'batches', timeMs: number, id: string, bytes: number]

const batchKey = (app: string, ...rest: (string | number)[]) => [...deployKeys.logs(app), 'batches', ...rest]
const sizeKey = (app: string) => [...deployKeys.logs(app), 'bytes']

function parseBatchKey([, , timeMs, , bytes]: BatchKey): { timeMs: number; bytes: number } {
  return { timeMs, bytes }
}

export function sizeOfLine({ text, run = '', task = '', root = '' }: LogLine): number {
  return LINE_OVERHEAD_BYTES + Buffer.byteLength(text) + Buffer.byteLength(run + task + root)
}

/** Stores one or more lines under an `id` that is never used again. Returns the new size of the app's log. */
export async function appendLogs(db: Holdfast, app: string, id: string, lines: readonly LogLine[]): Promise<number> {
  const bytes = lines.reduce((sum, line) => sum + sizeOfLine(line), 0)
  const { results } = await db.batch(
    [
      { increment: sizeKey(app), by: bytes },
      { put: batchKey(app, lines.at(-1)!.time, id, bytes), value: lines },
    ],
    { codec: 'msgpack', timeout: '1m' },
  )
  return results[0]!
}

/** Deletes the oldest lines until the log is within its retention. Gives way if another runner is doing the same. */
export async function trimLogs(db: Holdfast, app: string, nowMs: number, retention = LOG_RETENTION): Promise<void> {
  const size = (await db.get<number>(sizeKey(app))) ?? 0
  let excess = size > retention.bytes ? size - retention.bytes * TRIM_TARGET_RATIO : 0
  let deletes: BatchOperation[] = []
  let freed = 0
  const commit = async () => {
    await db.batch([...deletes, { increment: sizeKey(app), by: -freed }], { codec: 'msgpack' })
    deletes = []
    freed = 0
  }
  try {
    for await (const { key, version } of db.scan({ prefix: batchKey(app), keysOnly: true })) {
      const { timeMs, bytes } = parseBatchKey(key as BatchKey)
      if (excess <= 0 && timeMs >= nowMs - retention.ageMs) break
      excess -= bytes
      freed += bytes
      deletes.push({ delete: key, ifVersion: version })
      if (deletes.length === TRIM_PAGE_ROWS) await commit()
    }
    if (deletes.length > 0) await commit()
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== 'CONDITION_FAILED') throw error
  }
}

/** Returns the stored lines that match the query, oldest first. Batches after the version `upTo` are left out. */
export async function readLogs(
  db: Holdfast,
  app: string,
  query: LogQuery = {},
  upTo = Number.POSITIVE_INFINITY,
): Promise<LogLine[]> {
  const { sinceMs = 0, limit = Number.POSITIVE_INFINITY } = query
  const span = { start: batchKey(app, sinceMs), end: batchKey(app, Number.MAX_SAFE_INTEGER) }
  const batches: LogLine[][] = []
  let count = 0
  let bytes = 0
  for await (const { value, version } of db.scan<LogLine[]>({ ...span, reverse: true })) {
    if (count >= limit) break
    const lines = version <= upTo ? matching(value, query) : []
    if (lines.length > 0) batches.push(lines)
    count += lines.length
    for (const line of lines) bytes += estimateMemoryBytes(line, READ_BYTES_MAX)
    if (bytes > READ_BYTES_MAX)
      throw new HoldfastError('TOO_LARGE', `the log of ${app} is far larger than runners keep it; select fewer lines`)
  }
  const lines = batches.reverse().flat()
  return lines.sort((a, b) => a.time - b.time).slice(Math.max(0, count - limit))
}

/** Yields the stored lines and then new ones, each exactly once. Throws `CANCELLED` when `signal` aborts. */
export async function* followLogs(db: Holdfast, app: string, query: LogQuery, signal: AbortSignal) {
  let storedVersion: number | undefined
  for await (const { changes } of db.watch<LogLine[]>({ prefix: batchKey(app), signal })) {
    if (storedVersion === undefined) {
      // The watch has started, so it will deliver every batch after this version.
      storedVersion = (await db.getEntry(sizeKey(app)))?.version ?? 0
      yield await readLogs(db, app, query, storedVersion)
    }
    for (const change of changes) {
      if (!change.deleted && change.version > storedVersion) yield matching(change.value, query)
    }
  }
}

function matching(lines: readonly LogLine[], { sinceMs = 0, run, level = 'debug', text }: LogQuery): LogLine[] {
  // No runner writes a malformed batch, so it has no line of the app.
  if (!hasShape(lines, isLogBatch)) return []
  const levels = LOG_LEVELS.slice(LOG_LEVELS.indexOf(level))
  const wanted = text?.toLowerCase()
  return lines
    .filter((line) => line.time >= sinceMs && levels.includes(line.level))
    .filter((line) => run === undefined || line.run === run || line.root === run)
    .filter((line) => wanted === undefined || line.text.toLowerCase().includes(wanted))
}
