import { formatArgument, invalidArgument } from '../../common/base/arguments.js'
import { assert } from '../../common/base/assert.js'
import { HoldfastError } from '../../common/base/errors.js'
import { type Definition, handlerOf, type Listing } from './definition.js'
import type { AppLimits } from './limits.js'
import { messageOf, type Outcome, Refused, refusalOf } from './outcome.js'
import { Owed } from './owed.js'
import {
  type Commit,
  type EntityKey,
  keys,
  NO_VALUE,
  nameOf,
  type OwedMessage,
  type RowWrite,
  type Snapshot,
} from './rows.js'
import type { Relisting } from './summary.js'
import { OpenTurn } from './turn.js'
import { decode, decodeArguments, encode, encodeChecked, encodeStrictly, synchronous } from './values.js'

const NO_REPLY = encode({}).slice()

export interface Call {
  readonly id: string
  /** Any time that is the same for all copies of the call. Its commit gets no earlier one, so a search can end there. */
  readonly since: number
  readonly name: string
  readonly caller: string | null
  /** An encoded array. */
  readonly args: Uint8Array
  /** The caller has drawn the entity's id for this call, so nothing else can have created it. */
  readonly isFirst?: true
}

/** The end of a log: the last snapshot, and the commits after it, oldest first. */
export interface Tail {
  readonly snapshot: Snapshot
  readonly commits: readonly Commit[]
  /** Number and time of the last commit. */
  readonly n: number
  readonly at: number
  readonly snapshotBytes: number
  readonly commitBytes: number
}

/** Commit `n`, and the rows that have to be written with it, atomically. */
export interface Step {
  readonly n: number
  readonly commit: Commit
  readonly rows: RowWrite[]
  readonly hasSnapshot: boolean
  readonly relisting: Relisting | null
}

export interface CallStep {
  readonly step: Step
  /** An encoded `Outcome`. */
  readonly outcome: Uint8Array
  /** Why the call failed; null if it has a reply or was refused. */
  readonly failure: HoldfastError | null
}

/** An entity in memory: takes calls and times, and returns rows. Whoever drives it writes them, in order. */
export class Machine {
  readonly definition: Definition
  readonly key: EntityKey
  readonly limits: AppLimits
  owed: Owed
  /** Number and time of the last commit, and the time of the first. */
  n = 0
  at = 0
  created = 0
  /** A step failed halfway, so memory no longer is what the rows say. The entity has to be loaded again. */
  isStale = false
  /** Size of the last snapshot. */
  snapshotBytes = 0
  /** Null, unless its kind is listed and it has a commit. */
  listing: Listing | null = null
  /** The state as objects, as bytes, or both. */
  #state: unknown = null
  #packed: Uint8Array | null = null
  /** Size of the commits after it; Infinity if the next step needs a snapshot anyway. */
  #commitBytes = Number.POSITIVE_INFINITY
  /** The last wake row that was deleted together with a message. */
  #wakeDropped: number | null = null

  /**
   * Folds the tail, which it takes over; null: a new entity.
   * @throws HoldfastError SUSPENDED, if this definition can't.
   */
  constructor(definition: Definition, key: EntityKey, tail: Tail | null, limits: AppLimits) {
    this.definition = definition
    this.key = key
    this.limits = limits
    this.owed = new Owed(tail?.snapshot)
    try {
      if (tail === null) this.#reset()
      else this.#fold(tail)
    } catch (error) {
      const advice = 'Its rows are unchanged: run a version that can load them'
      throw new HoldfastError('SUSPENDED', `${nameOf(key)} can't be loaded: ${messageOf(error)}. ${advice}`, {
        cause: error,
      })
    }
  }

  get state(): unknown {
    this.#state ??= decode(this.#packed!)
    return this.#state
  }

  /** About the size of the state when stored. */
  get bytes(): number {
    const since = Number.isFinite(this.#commitBytes) ? this.#commitBytes : 0
    // A run keeps what its commits have. Most commits of other entities replace what was there.
    return this.listing === null ? Math.max(this.snapshotBytes, since / 4) : this.snapshotBytes + since
  }

  /** Keeps the state only as bytes, which take about a third of the memory, until it is needed again. */
  pack(): void {
    try {
      this.#packed ??= encodeStrictly(this.#state).slice()
      this.#state = null
      this.listing &&= detached(this.listing)
    } catch {
      // It can't be stored, which its next snapshot reports.
    }
  }

  /** Runs a command. A refusal or a failure is a commit too, so that it is fenced and later copies find it. */
  call({ id, since, name, caller, args }: Call, nowMs: number): CallStep {
    const call = { id, name, caller }
    const at = this.#time(Math.max(nowMs, since))
    const commit: Commit = { at, call }
    try {
      const command = handlerOf(this.definition, 'commands', name)
      const reply = OpenTurn.run(this, commit, (turn) => command(turn, ...decodeArguments(args)))
      commit.outcome = reply === undefined ? {} : { reply }
      const outcome = reply === undefined ? NO_REPLY : encodeChecked('the reply', commit.outcome, this.limits)
      return { step: this.#seal(commit), outcome, failure: null }
    } catch (error) {
      this.#abandon(commit)
      const { outcome, failure } = this.#outcomeOf(error, 'commands', name)
      return { step: this.#seal({ at, call, outcome }), outcome: encode(outcome), failure }
    }
  }

  /** @throws HoldfastError, if the handler fails. The timer then stays owed. */
  fire(name: string, nowMs: number): Step {
    return this.#handle({ at: this.#time(nowMs), fired: name }, `the timer ${name}`, (turn) => {
      return handlerOf(this.definition, 'timers', name)(turn)
    })
  }

  /**
   * A step of a built-in kind that neither a call nor a timer has caused.
   * @throws HoldfastError, if the handler fails.
   */
  step(handler: (turn: OpenTurn) => void, nowMs: number): Step {
    return this.#handle({ at: this.#time(nowMs) }, 'a step', handler)
  }

  /**
   * Strikes out a message that its receiver has answered.
   * @throws HoldfastError, if the handler `refused` fails. The message then stays owed.
   */
  settle(message: OwedMessage, outcome: Outcome, nowMs: number): Step {
    const commit: Commit = { at: this.#time(nowMs), settled: message.id }
    if (!('refused' in outcome || 'failed' in outcome)) return this.#seal(commit)
    const { refused } = this.definition
    if (refused === undefined || ('failed' in outcome && outcome.failed === 'OUTCOME_UNKNOWN')) {
      const step = this.#seal(commit)
      // Without details, and with a short code: together with the message they might not fit into a row.
      const brief = 'refused' in outcome ? { refused: messageOf(outcome.refused) } : outcome
      const value = encode({ message, outcome: brief })
      step.rows.push({ key: keys.index(this.key.group, 'aside', this.key.id, message.id), value })
      return step
    }
    const why =
      'refused' in outcome
        ? new Refused(outcome.refused, outcome.details)
        : new Refused(outcome.failed, outcome.message)
    const { kind, to, name, args } = decode<OwedMessage>(encode(message))
    return this.#handle(commit, 'the handler refused', (turn) => refused(turn, { kind, to, name, args }, why))
  }

  /**
   * From when on the wake row has to be moved. Periods end for all entities at once, so each group waits for a part of
   * the next one.
   */
  get wakeMovesAtMs(): number {
    const { wakePeriodMs } = this.limits
    const atMs = this.owed.wakeMovesAtMs(wakePeriodMs)
    return atMs === 0 ? 0 : atMs + Math.floor((wakePeriodMs * this.key.group[2]) / this.definition.groups)
  }

  /** A step that only moves the wake row, if that is due. */
  maybeMoveWake(nowMs: number): Step | null {
    return nowMs < this.wakeMovesAtMs ? null : this.#seal({ at: this.#time(nowMs) })
  }

  /** A step that only writes a snapshot, if that is overdue: steps that are undone can't write one. */
  maybeCatchUpSnapshot(nowMs: number): Step | null {
    const isDue = this.n > 0 && this.#commitBytes >= Math.max(this.snapshotBytes, this.limits.snapshotAfterBytes)
    return isDue ? this.#seal({ at: this.#time(nowMs) }) : null
  }

  /** The next step writes one. */
  requireSnapshot(): void {
    this.#commitBytes = Math.max(this.#commitBytes, this.limits.rowBytesMax)
  }

  /** The encoded `Outcome` of a view, which is a copy. */
  view(name: string, args: Uint8Array): Uint8Array {
    try {
      const view = handlerOf(this.definition, 'views', name)
      const reply = synchronous('it', view(this.state, ...decodeArguments(args)))
      return encodeChecked('its value', { reply }, this.limits)
    } catch (error) {
      return encode(this.#outcomeOf(error, 'views', name).outcome)
    }
  }

  #reset(): void {
    this.#packed = null
    this.owed = new Owed()
    this.isStale = false
    if (this.definition.listing !== undefined) {
      this.#state = {}
      this.#commitBytes = 0
      return
    }
    this.#state = this.#copyOfState('initial', this.definition.initial(this.key.id))
    // Commit 1 must be possible.
    encodeChecked('the initial state', { ...this.snapshot(), created: Number.MAX_SAFE_INTEGER }, this.limits)
  }

  #copyOfState(source: string, state: unknown): unknown {
    if (typeof synchronous(source, state) === 'object' && state !== null) return decode(encodeStrictly(state))
    throw invalidArgument(`the state from ${source}`, state, 'an object or an array, which reducers can change')
  }

  #fold({ snapshot, commits, n, at, snapshotBytes, commitBytes }: Tail): void {
    const { definition } = this
    if (snapshot.shape > definition.shape) throw invalidArgument('its shape', snapshot.shape, `${definition.shape}`)
    this.#state = snapshot.state
    for (let shape = snapshot.shape; shape < definition.shape; shape++) {
      const convert = definition.from.get(String(shape))
      if (convert !== undefined) this.#state = this.#copyOfState(`from[${shape}]`, convert(this.state))
    }
    for (const commit of commits) {
      for (const [name, data] of commit.events ?? []) {
        synchronous(`the reducer ${name}`, handlerOf(definition, 'events', name)(this.state, data))
      }
      this.owed.apply(commit)
    }
    this.n = n
    this.at = at
    this.created = snapshot.created
    this.listing = definition.listing?.(this.state, this.created) ?? null
    this.snapshotBytes = snapshotBytes
    if (snapshot.shape === definition.shape) this.#commitBytes = commitBytes
  }

  #time(nowMs: number): number {
    assert(!this.isStale, 'a stale entity takes no step')
    return Math.max(this.at, nowMs)
  }

  #handle(commit: Commit, what: string, handler: (turn: OpenTurn) => unknown): Step {
    try {
      OpenTurn.run(this, commit, handler)
      return this.#seal(commit)
    } catch (error) {
      this.#abandon(commit)
      throw this.#failure(what, error)
    }
  }

  #abandon(commit: Commit): void {
    this.isStale ||= commit.events !== undefined
    // Commit 1 needs a snapshot, whatever its outcome.
    if (this.n === 0) this.#reset()
  }

  #outcomeOf(
    error: unknown,
    part: 'commands' | 'views',
    name: string,
  ): { outcome: Outcome; failure: HoldfastError | null } {
    if (error instanceof Refused) {
      try {
        // As deeply nested as in its commit, which must not fail.
        return decode(encodeChecked('the refusal', { outcome: refusalOf(error), failure: null }, this.limits))
      } catch (unfit) {
        return this.#outcomeOf(unfit, part, name)
      }
    }
    const isKnown = this.definition[part].has(name)
    const failure = isKnown ? this.#failure(`the ${part.slice(0, -1)} ${formatArgument(name)}`, error) : (error as HoldfastError)
    return { outcome: { failed: failure.code, message: failure.message.toWellFormed() }, failure }
  }

  #failure(what: string, error: unknown): HoldfastError {
    const code = error instanceof HoldfastError && error.code === 'TOO_LARGE' ? 'TOO_LARGE' : 'COMMAND_FAILED'
    const advice = error instanceof HoldfastError ? '' : '; mend it (a command says no by throwing Refused)'
    const message = `${what} of ${nameOf(this.key)} failed, and changed nothing: ${messageOf(error)}${advice}`
    return new HoldfastError(code, message, { cause: error })
  }

  /** Encodes the rows of a step. Throws only for a step that adds something, so any other can always be recorded. */
  #seal(commit: Commit): Step {
    const { key, limits, isStale } = this
    const n = this.n + 1
    const rows: RowWrite[] = []
    const adds = commit.events !== undefined || commit.sends !== undefined || commit.timers !== undefined
    if (commit.events !== undefined) this.#packed = null
    this.isStale = true
    if (!isStale) {
      this.owed.apply(commit)
      this.#maybeMoveWakeRow(commit, rows)
    }
    if (n === 1) {
      this.created = commit.at
      if (this.definition.listing !== undefined) commit.isOrigin = true
      else rows.push({ key: keys.index(key.group, 'all', key.id), value: NO_VALUE })
    }
    const value = adds ? encodeChecked('the step', commit, limits, encode) : encode(commit)
    rows.push({ key: keys.commit(key, n), value })
    this.#commitBytes += value.length
    const snapshot = isStale ? null : this.#maybeSnapshot(adds || n === 1)
    if (snapshot !== null) rows.push({ key: keys.snapshot(key, n), value: snapshot })
    this.n = n
    this.at = commit.at
    this.isStale = isStale
    return { n, commit, rows, hasSnapshot: snapshot !== null, relisting: isStale ? null : this.#maybeRelist() }
  }

  #maybeRelist(): Relisting | null {
    const before = this.listing
    const after = this.definition.listing?.(this.state, this.created) ?? null
    if (before?.is === after?.is && before?.atMs === after?.atMs && before?.busy === after?.busy) return null
    this.listing = after
    return { id: this.key.id, before, after }
  }

  #maybeMoveWakeRow(commit: Commit, rows: RowWrite[]): void {
    const { owed, key, limits } = this
    // A row that stays costs a load at a takeover, and a step. Only who sends again and again is better off with it.
    const isDone = commit.settled !== undefined && owed.messages.size === 0 && owed.timers.size === 0
    if (isDone && owed.wake !== this.#wakeDropped) this.#wakeDropped = owed.wake
    else if (commit.at < this.wakeMovesAtMs) return
    const write = (ms: number | null, value: Uint8Array | null) => {
      if (ms !== null) rows.push({ key: keys.index(key.group, 'wake', ms, key.id), value, slot: `${ms} ${key.id}` })
    }
    write(owed.wake, null)
    commit.wake = owed.wake = owed.wakeNeeded(limits.wakePeriodMs)
    write(owed.wake, NO_VALUE)
  }

  /**
   * Snapshots at most double what is written. Near the bound they come sooner, so that the step that takes the state
   * over it is the one that fails.
   */
  #maybeSnapshot(isRequired: boolean): Uint8Array | null {
    const { limits, snapshotBytes } = this
    const dueBytes = Math.min(Math.max(snapshotBytes, limits.snapshotAfterBytes), limits.rowBytesMax - snapshotBytes)
    if (this.#commitBytes < dueBytes) return null
    try {
      const bytes = encodeChecked('the state, with the messages that it owes,', this.snapshot(), limits)
      if (this.n > 0) limits.met('snapshotAfterBytes')
      this.snapshotBytes = bytes.length
      this.#commitBytes = 0
      return bytes
    } catch (error) {
      if (isRequired) throw error
      return null
    }
  }

  /** It shares the state. */
  snapshot(): Snapshot {
    const { definition, state, owed, created } = this
    const messages = [...owed.messages.values()]
    return { shape: definition.shape, state, timers: [...owed.timers], messages, wake: owed.wake, created }
  }
}

/** `tags` would keep the objects of the state alive. */
function detached(listing: Listing): Listing {
  const tags = [...listing.tags()]
  return { ...listing, tags: () => tags }
}
