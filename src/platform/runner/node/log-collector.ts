import { inspect } from 'node:util'
import { coalesced, maskSecrets } from '../../../app/for-runners.js'
import type { Clock, LogLevel } from '../../../common/base/ports.js'
import { TokenBucket } from '../../../common/base/token-bucket.js'
import { LOG_LEVELS, type LogLine, sizeOfLine } from '../../deploy/logs.js'
import { DROPPED_PREFIX, type OutputRecord, RECORD_SEPARATOR, TEXT_LENGTH_MAX } from './protocol.js'
import { linesOf, partsOfSecret, strongTextsOf } from './secret-parts.js'

/** Masking shorter strings would garble the log, and show by their context what they are. */
const MASKED_LENGTH_MIN = 4
const FLUSH_INTERVAL_MS = 250
const BYTES_PER_SECOND = 64 * 1024
/** Standard error may exceed the rate by this much, so that a flood on standard output cannot hide a crash report. */
const STDERR_RESERVE_BYTES = 16 * 1024
/** What is buffered while the store is unavailable. It must fit in one value. */
const PENDING_BYTES_MAX = 512 * 1024
/** The rest of a longer line is discarded. This is enough for any record, even with every character escaped. */
const RAW_LENGTH_MAX = 16 * TEXT_LENGTH_MAX
/** Limits each field of a printed line, other than its text. */
const FIELD_LENGTH_MAX = 1_024

type StreamName = 'stdout' | 'stderr'

interface LogCollectorDeps {
  readonly clock: Clock
  readonly source: Pick<LogLine, 'host' | 'release'>
  /** Stores a batch. Calls never overlap. */
  store(lines: readonly LogLine[]): Promise<void>
  /** Writes a line to the runner's own output, whether or not the store is available. */
  print(level: LogLevel, fields: Record<string, unknown>): void
}

/** Prints the output of one process, and stores it in batches of lines. What it cannot keep, it drops and counts. */
export class LogCollector {
  readonly #deps: LogCollectorDeps
  readonly #partial: Record<StreamName, string> = { stdout: '', stderr: '' }
  #maskedInErrors: readonly string[] = []
  #secrets: readonly string[] = []
  #pending: LogLine[] = []
  #pendingBytes = 0
  #dropped = 0
  /** A token is a byte of output. */
  readonly #budget: TokenBucket
  #cancelTimer: (() => void) | null = null

  constructor(deps: LogCollectorDeps) {
    this.#deps = deps
    const rate = { capacity: BYTES_PER_SECOND, tokensPerMs: BYTES_PER_SECOND / 1_000 }
    this.#budget = new TokenBucket(rate, deps.clock.monotonicMs())
  }

  /** Sets the values that `mask` hides. Each part and line of a value counts separately, as it may be printed that way. */
  setSecrets(values: readonly string[]): void {
    const lines = values.flatMap(partsOfSecret).flatMap(linesOf)
    this.#secrets = maskedTextsOf(lines.filter(({ length }) => length >= MASKED_LENGTH_MIN))
    this.#maskedInErrors = maskedTextsOf(values.flatMap(strongTextsOf))
  }

  /** The texts that the app's process masks in its errors. Visitors see those, so the guessable ones are left out. */
  get maskedInErrors(): readonly string[] {
    return this.#maskedInErrors
  }

  /** The texts that `mask` hides. */
  get maskedInLogs(): readonly string[] {
    return this.#secrets
  }

  mask(text: string): string {
    return maskSecrets(text, this.#secrets)
  }

  /** Masks and shortens the fields that the process has supplied for a line of the runner's output. */
  maskFields(fields: object): Record<string, unknown> {
    const printable = (value: unknown) =>
      typeof value === 'string' ? this.#maskAndCut(value, FIELD_LENGTH_MAX) : value
    return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, printable(value)]))
  }

  write(stream: StreamName, chunk: string): void {
    this.#budget.refill(this.#deps.clock.monotonicMs())
    const lines = (this.#partial[stream] + chunk).split('\n')
    this.#partial[stream] = lines.pop()!.slice(0, RAW_LENGTH_MAX)
    for (const line of lines) this.#onLine(stream, line)
    this.#flushSoon()
  }

  /** Adds a line of the runner's own, regardless of the limits. */
  note(level: LogLevel, text: string): void {
    this.#add({ level, text })
    this.#flushSoon()
  }

  /** Stores the remaining output, followed by the reason why the process ended, if there is one. Never rejects. */
  close(last?: OutputRecord): Promise<void> {
    for (const stream of ['stdout', 'stderr'] as const) this.#onLine(stream, this.#partial[stream])
    if (last !== undefined) this.#add(last)
    return this.#flush()
  }

  #onLine(stream: StreamName, line: string): void {
    if (line === '') return
    const reserve = stream === 'stderr' ? STDERR_RESERVE_BYTES : 0
    if (line.startsWith(DROPPED_PREFIX)) this.#dropped += Number(line.slice(DROPPED_PREFIX.length)) || 0
    else if (this.#budget.tokens + reserve <= 0) this.#dropped++
    else this.#parseLine(stream, line)
  }

  #parseLine(stream: StreamName, line: string): void {
    const start = line.indexOf(RECORD_SEPARATOR)
    const record = start < 0 ? null : parseRecord(line.slice(start + 1))
    const plain = record === null ? line : line.slice(0, start)
    if (plain !== '') this.#addOutput({ level: stream === 'stderr' ? 'error' : 'info', text: plain })
    if (record !== null) this.#addOutput(record)
  }

  /** A line that finds the buffer full is still printed, because an outage of the store is when it is needed most. */
  #addOutput(record: OutputRecord): void {
    if (this.#pendingBytes <= PENDING_BYTES_MAX) return this.#add(record)
    this.#print(record)
    this.#dropped++
  }

  #add(record: OutputRecord): void {
    const line = this.#print(record)
    this.#pending.push(line)
    this.#pendingBytes += sizeOfLine(line)
  }

  /** Prints a record, counts it toward the rate limit, and returns the line to store. */
  #print({ level, text: rawText, ...labels }: OutputRecord): LogLine {
    const { clock, source, print } = this.#deps
    const text = this.#maskAndCut(rawText, TEXT_LENGTH_MAX)
    print(level, { ...source, ...this.maskFields(labels), text })
    const line = { time: Math.floor(clock.wallMs()), ...source, level, text, ...labels }
    this.#budget.take(sizeOfLine(line))
    return line
  }

  #maskAndCut(text: string, lengthMax: number): string {
    const masked = this.mask(text)
    return (masked.length > lengthMax ? `${masked.slice(0, lengthMax)}…` : masked).toWellFormed()
  }

  #flushSoon(): void {
    this.#cancelTimer ??= this.#deps.clock.setTimer(FLUSH_INTERVAL_MS, () => void this.#flush())
  }

  readonly #flush = coalesced(async () => {
    this.#cancelTimer?.()
    this.#cancelTimer = null
    const count = this.#pending.length + this.#dropped
    if (count === 0) return
    if (this.#dropped > 0) {
      const why = `the host wrote more than ${BYTES_PER_SECOND / 1024} KiB per second, or the store was unavailable`
      this.#add({ level: 'warn', text: `${this.#dropped} lines were dropped: ${why}` })
    }
    const lines = this.#pending
    this.#pending = []
    this.#pendingBytes = 0
    this.#dropped = 0
    await this.#deps.store(lines).catch(() => {
      this.#dropped += count
    })
  })
}

/** Longer texts come first, as they may contain shorter ones. */
function maskedTextsOf(texts: readonly string[]): string[] {
  return [...new Set(texts)].flatMap(spellingsOf).sort((a, b) => b.length - a.length)
}

/** Returns a text as it appears by itself, in JSON, in an object passed to `console.log`, and in a URL. */
function spellingsOf(text: string): string[] {
  const quoted = [JSON.stringify(text), inspect(text, { maxStringLength: null })].map((each) => each.slice(1, -1))
  return [...new Set([text, ...quoted, encodeURIComponent(text)])]
}

/** Returns null for anything other than a record, because an app can print the separator too. */
function parseRecord(json: string): OutputRecord | null {
  try {
    const { level, text, run, task, root } = JSON.parse(json)
    if (!LOG_LEVELS.includes(level) || typeof text !== 'string') return null
    if (typeof run !== 'string') return { level, text }
    return { level, text, run, ...(typeof task === 'string' && { task }), ...(typeof root === 'string' && { root }) }
  } catch {
    return null
  }
}
