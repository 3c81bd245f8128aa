import type { Limits } from '../../../common/base/limits.js'
import type { Buggify, Clock, Fatal, Logger } from '../../../common/base/ports.js'
import { isDiskFull } from '../disk-full.js'
import type { Files, WalFile } from '../files.js'

export const WAL_DIRECTORY = 'log'

export interface Segment {
  readonly sequence: number
  readonly path: string
  readonly file: WalFile
  readonly bytes: number
}

export interface WalOptions {
  readonly files: Files
  /** A batch that is larger than a segment gets a segment of its own size. */
  readonly limits: Pick<Limits, 'walSegmentBytes' | 'walLookaheadBytes' | 'walReadBytesMax' | 'hit' | 'exceeds'>
  readonly clock: Pick<Clock, 'monotonicMs' | 'setTimer'>
  readonly fatal: Fatal
  readonly logger: Logger
  /** Default: never. */
  readonly buggify?: Buggify
}

export function segmentPath(sequence: number): string {
  return `${WAL_DIRECTORY}/${String(sequence).padStart(10, '0')}.seg`
}

/** null: not the name of a segment. */
export function segmentSequence(name: string): number | null {
  const digits = /^(\d{10,})\.seg$/.exec(name)?.[1]
  return digits === undefined ? null : Number(digits)
}

/** An error message for the operator, with the reason in plain words if it is a known one. */
export function failure(what: string, error: unknown): string {
  const code = (error as { code?: unknown } | null)?.code
  const why =
    code === 'ENOSPC' || code === 'EDQUOT'
      ? `no space is left on the device (${code})`
      : String((error as Error)?.message ?? error)
  return `${what}: ${why}`
}

const RETRY_MS = 1_000

/**
 * The segment files: writes go to the newest, one spare segment is always created in advance, and the oldest are
 * deleted.
 *
 * Only creating a segment needs disk space. Batches are written into blocks that were filled with zeros and synced
 * before, so this can't fail for lack of space on file systems that write in place, like ext4 and xfs. On a
 * copy-on-write file system it can, and ENOSPC is then as fatal as EIO.
 */
export class Segments {
  readonly #options: WalOptions
  /** Oldest first; at least one. */
  readonly #segments: Segment[]
  readonly #bySequence = new Map<number, Segment>()
  #spare: Segment | null
  #making: Promise<void> | null = null
  #cancelRetry: (() => void) | null = null
  #waiting: { readonly bytes: number; readonly done: (segment: Segment) => void } | null = null
  #isFull = false
  #spaceActions: (() => void)[] = []
  /** Deletions run one after another: after a crash only the oldest segments may be missing. */
  #freeing: Promise<void> = Promise.resolve()

  constructor(options: WalOptions, segments: readonly Segment[], spare: Segment | null) {
    this.#options = options
    this.#segments = [...segments]
    this.#spare = spare
    for (const segment of segments) this.#bySequence.set(segment.sequence, segment)
  }

  get current(): Segment {
    return this.#segments.at(-1)!
  }

  get oldest(): Segment {
    return this.#segments[0]!
  }

  get diskBytes(): number {
    return this.writtenBytes + (this.#spare?.bytes ?? 0)
  }

  /** Without the spare segment. */
  get writtenBytes(): number {
    return this.#segments.reduce((sum, segment) => sum + segment.bytes, 0)
  }

  get isFull(): boolean {
    return this.#isFull
  }

  whenSpaceAvailable(action: () => void): void {
    if (this.#isFull) this.#spaceActions.push(action)
    else action()
  }

  get(sequence: number): Segment {
    return this.#bySequence.get(sequence)!
  }

  /** Starts to create the spare segment, unless there is one. */
  prepareNext(bytes: number): void {
    if (this.#spare === null && this.#making === null && this.#cancelRetry === null) this.#make(bytes)
  }

  /** Switches to the next segment, with room for `bytes`, as soon as it exists. */
  advance(bytes: number, done: (segment: Segment) => void): void {
    this.#options.limits.hit('walSegmentBytes')
    const spare = this.#spare
    if (spare !== null && spare.bytes >= bytes && this.#options.buggify?.('spare lost') !== true) {
      this.#spare = null
      this.#segments.push(spare)
      this.#bySequence.set(spare.sequence, spare)
      return done(spare)
    }
    this.#waiting = { bytes, done }
    if (spare === null) return this.prepareNext(Math.max(bytes, this.#options.limits.walSegmentBytes))
    this.#spare = null
    this.#making = this.#remove(spare).then(() => this.#make(bytes))
  }

  /** Deletes, in the background and oldest first, the segments before the current one from which nothing is needed. */
  maybeFree(isNeeded: (sequence: number) => boolean): boolean {
    let freed = false
    while (this.#segments.length > 1 && !isNeeded(this.oldest.sequence)) {
      const segment = this.#segments.shift()!
      this.#bySequence.delete(segment.sequence)
      this.#freeing = this.#freeing.then(() => this.#remove(segment))
      freed = true
    }
    return freed
  }

  async close(): Promise<void> {
    await this.#freeing
    this.#cancelRetry?.()
    while (this.#making !== null) await this.#making
    this.#cancelRetry?.()
    const spare = this.#spare === null ? [] : [this.#spare]
    for (const segment of [...this.#segments, ...spare]) await segment.file.close()
  }

  #make(bytes: number): void {
    const sequence = this.current.sequence + 1
    const path = segmentPath(sequence)
    this.#cancelRetry = null
    this.#making = this.#options.files.createWalFile(path, bytes).then(
      (file) => this.#made({ sequence, path, bytes, file }),
      (error: unknown) => this.#failed({ path, bytes, error }),
    )
  }

  #made(segment: Segment): void {
    this.#making = null
    this.#spare = segment
    if (this.#isFull) this.#options.logger.log('info', 'there is room for the log again')
    this.#isFull = false
    for (const action of this.#spaceActions.splice(0)) action()
    const waiting = this.#waiting
    this.#waiting = null
    if (waiting !== null) this.advance(waiting.bytes, waiting.done)
  }

  #failed({ path, bytes, error }: { path: string; bytes: number; error: unknown }): void {
    this.#making = null
    const reason = failure(`cannot make the log segment ${path}`, error)
    if (!(error instanceof Error && isDiskFull(error))) this.#options.fatal(reason, error)
    if (!this.#isFull) this.#options.logger.log('warn', reason)
    this.#isFull = true
    this.#cancelRetry = this.#options.clock.setTimer(RETRY_MS, () => this.#make(bytes))
  }

  async #remove(segment: Segment): Promise<void> {
    const { files, fatal, logger } = this.#options
    try {
      await segment.file.close()
      await files.remove(segment.path)
      await files.syncDirectory(WAL_DIRECTORY)
      logger.log('debug', 'freed a log segment', { path: segment.path })
    } catch (error) {
      fatal(failure(`cannot free the log segment ${segment.path}`, error), error)
    }
  }
}
