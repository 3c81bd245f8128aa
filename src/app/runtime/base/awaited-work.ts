import type { Clock } from '../../../common/base/ports.js'
import type { VisitorWait } from '../../model/entity/calls/visitor.js'
import { Fifo } from './fifo.js'
import { StartPacer } from './start-pacer.js'
import { WorkQueue } from './work-queue.js'

/** Work counts as awaited for at most this long. What takes longer is background work, whoever waits for it. */
export const AWAITED_MS = 5_000
/** With this many clients in the queue, or this many waits of one client, the host has admitted enough of their work. */
const CROWD = 8
/** Runs leave the queue while they wait for a commit, so a crowd is assumed to be still there for this long. */
export const CROWD_MEMORY_MS = 300

/** The run or other entity that a piece of work belongs to. */
export interface WorkSubject {
  readonly type: string
  readonly id: string
}

/** Work that may be in two queues. It runs from the one in which it gets its turn first. */
interface Piece {
  /** Null once it has run. */
  run: (() => void) | null
  /** Set if the piece is awaited only for as long as this subject is. */
  readonly subject?: string
}

/** What this host knows of a `VisitorWait`. */
interface Wait {
  readonly id: string
  readonly client: string
  readonly untilMs: number
  /** They come before `pieces`, because a visitor's call to the same entity may wait behind one. */
  readonly stepCalls: Fifo<() => void>
  readonly pieces: Fifo<Piece>
  /** Since when the wait has been in the queue. Null while it is not. */
  queuedMs: number | null
}

/**
 * The work that visitors are waiting for, although it would otherwise be background work (decision 0270).
 *
 * Clients take turns, and so do the waits of one client. A wait has a single place in the queue however much work it
 * has. So the length of the queue tells a surge of visitors from one large batch.
 *
 * Awaited work also stays in the background queue. It therefore needs no care when its wait ends.
 */
export class AwaitedWork {
  readonly queue = new WorkQueue()
  /** How long the wait whose work was taken last had been in the queue. */
  lastDelayMs = 0
  readonly #clock: Clock
  readonly #pacer: StartPacer
  /** Both maps are roughly in the order in which their entries expire. */
  readonly #waitsById = new Map<string, Wait>()
  readonly #waitsBySubject = new Map<string, Wait>()
  /** The queued work of each subject, because a wait for a run may arrive after the run's work. */
  readonly #piecesBySubject = new Map<string, Set<Piece>>()
  /** When work was last taken from a crowded queue. */
  #crowdedMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
    this.#pacer = new StartPacer(clock)
  }

  /** Whether so many clients have work queued that no new request should begin. */
  get isCrowded(): boolean {
    const { keyCount } = this.queue
    const wasCrowded = this.#clock.monotonicMs() - this.#crowdedMs < CROWD_MEMORY_MS
    return keyCount >= CROWD || (keyCount > 0 && wasCrowded)
  }

  /** Whether a client has so many waits queued that none of its own requests should begin. */
  readonly isCrowdedBy = (client: string): boolean => this.queue.sizeOf(client) >= CROWD

  /** Returns false if the start of a run has to be refused. A request is asked only once, so that its batch completes. */
  maybeAdmitStart(awaitedBy: VisitorWait): boolean {
    const isAdmitted = this.#waitsById.has(awaitedBy.id) || this.#pacer.maybeAdmit()
    if (isAdmitted) this.#waitFor(awaitedBy)
    return isAdmitted
  }

  /** Records how long the work that was taken last has run. */
  recordWork(elapsedMs: number): void {
    this.#pacer.recordWork(elapsedMs, { isCrowded: this.isCrowded })
  }

  /** Charges a subject's work to a wait from now on, including what is already queued. Returns false if it already was. */
  add(subject: WorkSubject, awaitedBy: VisitorWait): boolean {
    const name = subjectNameOf(subject)
    const wait = this.#waitFor(awaitedBy)
    if (this.#waitsBySubject.get(name) === wait) return false
    this.#waitsBySubject.delete(name)
    this.#waitsBySubject.set(name, wait)
    for (const piece of this.#piecesBySubject.get(name) ?? []) this.#push(wait, piece)
    return true
  }

  /** Makes a subject's work background work again, unless another wait has taken it over. */
  remove(subject: WorkSubject, waitId: string): void {
    const name = subjectNameOf(subject)
    if (this.#waitsBySubject.get(name)?.id === waitId) this.#waitsBySubject.delete(name)
  }

  /** Returns the wait for a subject, in the form in which its calls, messages and jobs pass it on. */
  waitOf(subject: WorkSubject): VisitorWait | undefined {
    const wait = this.#waitsBySubject.size === 0 ? undefined : this.#waitsBySubject.get(subjectNameOf(subject))
    if (wait === undefined) return undefined
    const remainingMs = Math.ceil(wait.untilMs - this.#clock.monotonicMs())
    return remainingMs > 0 ? { id: wait.id, client: wait.client, remainingMs } : undefined
  }

  /**
   * Queues a subject's work if it is awaited, or as soon as it becomes so. `awaitedBy` is a wait for this work alone.
   * Returns the function for the background queue. Only one of the two queues runs the work.
   */
  track(subject: WorkSubject, run: () => void, awaitedBy?: VisitorWait): () => void {
    const name = subjectNameOf(subject)
    const pieces = this.#piecesBySubject.getOrInsertComputed(name, () => new Set())
    const runOnce = () => {
      piece.run = null
      pieces.delete(piece)
      if (pieces.size === 0) this.#piecesBySubject.delete(name)
      run()
    }
    const piece: Piece = awaitedBy === undefined ? { run: runOnce, subject: name } : { run: runOnce }
    pieces.add(piece)
    const wait = awaitedBy === undefined ? this.#waitsBySubject.get(name) : this.#waitFor(awaitedBy)
    if (wait !== undefined) this.#push(wait, piece)
    return () => piece.run?.()
  }

  /** Queues a call that a step of an awaited run has made. It is in no other queue, and so outlasts its wait here. */
  pushStepCall(awaitedBy: VisitorWait, run: () => void): void {
    const wait = this.#waitFor(awaitedBy)
    wait.stepCalls.push(run)
    this.#enqueue(wait)
  }

  #push(wait: Wait, piece: Piece): void {
    if (this.#hasExpired(wait)) return
    wait.pieces.push(piece)
    this.#enqueue(wait)
  }

  #enqueue(wait: Wait): void {
    if (wait.queuedMs !== null) return
    wait.queuedMs = this.#clock.monotonicMs()
    this.queue.push(wait.client, { run: () => this.#runNext(wait) }, wait.queuedMs)
  }

  #runNext(wait: Wait): void {
    this.lastDelayMs = this.#clock.monotonicMs() - wait.queuedMs!
    wait.queuedMs = null
    // The queue has just lost this wait.
    if (this.queue.keyCount + 1 >= CROWD) this.#crowdedMs = this.#clock.monotonicMs()
    const run = wait.stepCalls.shift() ?? this.#takePiece(wait)
    if (wait.stepCalls.size + wait.pieces.size > 0) this.#enqueue(wait)
    run?.()
  }

  /** Skips the pieces that have run already, or are no longer awaited. */
  #takePiece(wait: Wait): (() => void) | null {
    const hasExpired = this.#hasExpired(wait)
    while (wait.pieces.size > 0) {
      const { run, subject } = wait.pieces.shift()!
      const isAwaited = !hasExpired && (subject === undefined || this.#waitsBySubject.get(subject) === wait)
      if (isAwaited && run !== null) return run
    }
    return null
  }

  #waitFor({ id, client, remainingMs }: VisitorWait): Wait {
    this.#dropExpired(this.#waitsById)
    this.#dropExpired(this.#waitsBySubject)
    const known = this.#waitsById.get(id)
    if (known !== undefined && !this.#hasExpired(known)) return known
    const untilMs = this.#clock.monotonicMs() + Math.min(remainingMs, AWAITED_MS)
    const wait: Wait = { id, client, untilMs, stepCalls: new Fifo(), pieces: new Fifo(), queuedMs: null }
    this.#waitsById.delete(id)
    this.#waitsById.set(id, wait)
    return wait
  }

  #dropExpired(waits: Map<string, Wait>): void {
    for (const [key, wait] of waits) {
      if (!this.#hasExpired(wait)) return
      waits.delete(key)
    }
  }

  #hasExpired({ untilMs }: Wait): boolean {
    return this.#clock.monotonicMs() >= untilMs
  }
}

function subjectNameOf({ type, id }: WorkSubject): string {
  return `${type}/${id}`
}
