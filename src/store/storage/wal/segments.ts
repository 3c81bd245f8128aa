import type { Limits } from '../../../common/base/limits.js'
import type { Buggify, Clock, Fatal, Logger } from '../../../common/base/ports.js'
import { isDiskFull, isFileMissing } from '../disk-full.js'
import type { Files, WalFile } from '../files.js'

export const WAL_DIRECTORY = 'wal'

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
  /** Lets the simulator force rare code paths. Off by default. */
  readonly buggify?: Buggify
}

export function segmentPath(sequence: number): string {
  return `${WAL_DIRECTORY}/${String(sequence).padStart(10, '0')}.seg`
}

/** Parses the sequence number from a segment's file name. Returns null for other files. */
export function segmentSequence(name: string): number | null {
  const digits = /^(\d{10,})\.seg$/.exec(name)?.[1]
  return digits === undefined ? null : Number(digits)
}

/** An error message for the operator, with the reason in plain words if it is a known one. */
export function failureMessage(problem: string, error: unknown): string {
  const code = (error as { code?: unknown } | null)?.code
  const reason =
    code === 'ENOSPC' || code === 'EDQUOT'
      ? `no space is left on the device (${code})`
      : String((error as Error)?.message ?? error)
  return `${problem}: ${reason}`
}

const RETRY_MS = 1_000

/**
 * Manages the WAL's segment files. Writes go to the newest segment, one spare is preallocated, and the oldest are
 * deleted once they hold nothing live.
 *
 * Only creating a segment needs free space. Batches overwrite blocks that were already zero-filled and synced, which
 * cannot run out of space on file systems that write in place, such as ext4 and XFS. On a copy-on-write file system it
 * can, and ENOSPC is then as fatal as EIO.
 */
export class WalSegments {
  readonly #options: WalOptions
  /** Oldest first; at least one. */
  readonly #segments: Segment[]
  readonly #bySequence = new Map<number, Segment>()
  #spare: Segment | null
  #creating: Promise<void> | null = null
  #cancelRetry: (() => void) | null = null
  /** The call to `advance` that is waiting for the spare to be created, if any. */
  #waiting: { readonly bytes: number; readonly done: (segment: Segment) => void } | null = null
  #isFull = false
  #spaceWaiters: (() => void)[] = []
  #blockedWaiters: (() => void)[] = []
  /** Deletions are serialized, so that a crash never leaves a hole in the sequence of segments. */
  #deleting: Promise<void> = Promise.resolve()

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

  /** The size of all segments except the spare. */
  get writtenBytes(): number {
    return this.#segments.reduce((sum, segment) => sum + segment.bytes, 0)
  }

  get isFull(): boolean {
    return this.#isFull
  }

  whenSpaceAvailable(action: () => void): void {
    if (this.#isFull) this.#spaceWaiters.push(action)
    else action()
  }

  whenBlocked(action: () => void): void {
    this.#blockedWaiters.push(action)
    this.#notifyIfBlocked()
  }

  #notifyIfBlocked(): void {
    if (this.#isFull && this.#waiting !== null) for (const action of this.#blockedWaiters.splice(0)) action()
  }

  get(sequence: number): Segment {
    return this.#bySequence.get(sequence)!
  }

  /** Starts to create the spare segment, unless there is one. */
  prepareNext(bytes: number): void {
    if (this.#spare === null && this.#creating === null && this.#cancelRetry === null) this.#createSpare(bytes)
  }

  /** Switches to a new segment of at least `bytes`, waiting for it to be created if necessary. */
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
    // The spare is too small, so replace it.
    this.#creating = this.#remove(spare).then(() => this.#createSpare(bytes))
  }

  /**
   * Deletes old segments in the background, stopping at the first one that is needed or current. Returns whether there
   * were any.
   */
  deleteUnused(isNeeded: (sequence: number) => boolean): boolean {
    let freed = false
    while (this.#segments.length > 1 && !isNeeded(this.oldest.sequence)) {
      const segment = this.#segments.shift()!
      this.#bySequence.delete(segment.sequence)
      this.#deleting = this.#deleting.then(() => this.#remove(segment))
      freed = true
    }
    return freed
  }

  async close(): Promise<void> {
    this.#waiting = null
    await this.#deleting
    this.#cancelRetry?.()
    while (this.#creating !== null) await this.#creating
    this.#cancelRetry?.()
    const spare = this.#spare === null ? [] : [this.#spare]
    for (const segment of [...this.#segments, ...spare]) await segment.file.close()
  }

  #createSpare(bytes: number): void {
    const sequence = this.current.sequence + 1
    const path = segmentPath(sequence)
    this.#cancelRetry = null
    this.#creating = this.#options.files.createWalFile(path, bytes).then(
      (file) => this.#onCreated({ sequence, path, bytes, file }),
      (error: unknown) => this.#onCreateFailed({ path, bytes, error }),
    )
  }

  #onCreated(segment: Segment): void {
    this.#creating = null
    this.#spare = segment
    if (this.#isFull) this.#options.logger.log('info', 'disk space is available for the WAL again')
    this.#isFull = false
    for (const action of this.#spaceWaiters.splice(0)) action()
    const waiting = this.#waiting
    this.#waiting = null
    if (waiting !== null) this.advance(waiting.bytes, waiting.done)
  }

  #onCreateFailed({ path, bytes, error }: { path: string; bytes: number; error: unknown }): void {
    this.#creating = null
    const reason = failureMessage(`cannot create the WAL segment ${path}`, error)
    // Without its directory, the WAL waits as on a full disk. Exiting would destroy the deleted segments for good.
    if (!(error instanceof Error && (isDiskFull(error) || isFileMissing(error)))) this.#options.fatal(reason, error)
    if (!this.#isFull) this.#options.logger.log('warn', reason)
    this.#isFull = true
    this.#cancelRetry = this.#options.clock.setTimer(RETRY_MS, () => this.#createSpare(bytes))
    this.#notifyIfBlocked()
  }

  async #remove(segment: Segment): Promise<void> {
    const { files, fatal, logger } = this.#options
    try {
      await segment.file.close()
      await files.remove(segment.path)
      await files.syncDirectory(WAL_DIRECTORY)
      logger.log('debug', 'deleted a WAL segment', { path: segment.path })
    } catch (error) {
      if (isFileMissing(error)) return
      fatal(failureMessage(`cannot delete the WAL segment ${segment.path}`, error), error)
    }
  }
}
