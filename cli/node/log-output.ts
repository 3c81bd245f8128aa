import { write as writeAsync, writeSync } from 'node:fs'

const STANDARD_OUTPUT = 1
const WAITING_BYTES_MAX = 4 * 1024 * 1024
/** How long to wait before retrying a write that failed because the pipe was full. */
const RETRY_MS = 100

export interface DroppedLines {
  readonly lines: number
  /** Why the most recent line was dropped. */
  readonly reason: string
}

/** The functions of node:fs that are used; tests replace them. */
export interface OutputWriter {
  write(bytes: Buffer, done: (error: NodeJS.ErrnoException | null, written: number) => void): void
  writeSync(bytes: Buffer): number
}

const standardOutput: OutputWriter = {
  write: (bytes, done) => writeAsync(STANDARD_OUTPUT, bytes, done),
  writeSync: (bytes) => writeSync(STANDARD_OUTPUT, bytes),
}

/**
 * Writes log lines to standard output, in order and without blocking the event loop. Lines wait in memory up to a limit
 * if nobody reads them. Beyond it, or if they can't be written (a full disk), they are dropped and counted: a log must
 * not stop the node.
 */
export class LogOutput {
  readonly #writer: OutputWriter
  readonly #onResumed: (dropped: DroppedLines) => void
  #waiting: Buffer[] = []
  /** Size of the lines in memory, including those being written. */
  #bytes = 0
  #isWriting = false
  /** Whether the pipe was full and a retry is scheduled. */
  #isStalled = false
  #dropped = 0
  #dropReason = ''

  /** `onResumed` is called when a line was written after others had been dropped. */
  constructor(onResumed: (dropped: DroppedLines) => void, writer: OutputWriter = standardOutput) {
    this.#onResumed = onResumed
    this.#writer = writer
  }

  write(line: string): void {
    if (this.#enqueue(line)) this.#writeNext()
  }

  /** Like `write`, but leaves half of the memory to other lines. */
  writeLowPriority(line: string): void {
    if (this.#enqueue(line, WAITING_BYTES_MAX / 2)) this.#writeNext()
  }

  /** Writes the line synchronously, unless the pipe is full. */
  writeNow(line: string): void {
    if (this.#enqueue(line)) this.flush()
  }

  /** Writes all waiting lines synchronously, up to the first error. */
  flush(): void {
    while (this.#waiting.length > 0) {
      const bytes = this.#takeWaiting()
      try {
        this.#onWritten(bytes, this.#writer.writeSync(bytes))
      } catch (error) {
        this.#onError(bytes, error as NodeJS.ErrnoException)
        return
      }
    }
  }

  #enqueue(line: string, bytesMax = WAITING_BYTES_MAX): boolean {
    const bytes = Buffer.from(line)
    if (this.#bytes + bytes.length > bytesMax) {
      this.#drop(bytes, 'standard output is not being read')
      return false
    }
    this.#waiting.push(bytes)
    this.#bytes += bytes.length
    return true
  }

  #writeNext(): void {
    if (this.#isWriting || this.#isStalled || this.#waiting.length === 0) return
    this.#isWriting = true
    const bytes = this.#takeWaiting()
    this.#writer.write(bytes, (error, written) => {
      this.#isWriting = false
      if (error === null) this.#onWritten(bytes, written)
      else this.#onError(bytes, error)
      this.#writeNext()
    })
  }

  #takeWaiting(): Buffer {
    return Buffer.concat(this.#waiting.splice(0))
  }

  #onWritten(bytes: Buffer, written: number): void {
    this.#bytes -= written
    if (written < bytes.length) this.#waiting.unshift(bytes.subarray(written))
    if (this.#dropped === 0) return
    const dropped = { lines: this.#dropped, reason: this.#dropReason }
    this.#dropped = 0
    this.#onResumed(dropped)
  }

  #onError(bytes: Buffer, error: NodeJS.ErrnoException): void {
    if (error.code !== 'EAGAIN') {
      this.#bytes -= bytes.length
      return this.#drop(bytes, error.message)
    }
    this.#waiting.unshift(bytes)
    if (this.#isStalled) return
    this.#isStalled = true
    const retryTimer = setTimeout(() => {
      this.#isStalled = false
      this.#writeNext()
    }, RETRY_MS)
    retryTimer.unref()
  }

  #drop(bytes: Buffer, reason: string): void {
    this.#dropped += bytes.toString('latin1').split('\n').length - 1
    this.#dropReason = reason
  }
}
