import { invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import { type Definition, definitionOf, expectId, handlerOf } from './definition.js'
import type { AppLimits } from './limits.js'
import { messageOf } from './outcome.js'
import { type Commit, type EntityKey, nameOf } from './rows.js'
import { decode, encodeChecked, synchronous } from './values.js'

/** The entity that a turn works on, before its step. */
interface Subject {
  readonly definition: Definition
  readonly limits: AppLimits
  readonly key: EntityKey
  readonly state: unknown
  readonly n: number
}

const IN_PLACE = 'it returned a new state, which would be dropped; change the state in place'
/** A thousand years. */
const TIMER_MS_MAX = 1_000 * 365 * 86_400_000

/** The `Turn` that a handler gets. It writes what the handler does into a commit. */
export class OpenTurn {
  readonly id: string
  readonly state: unknown
  readonly caller: string | null
  readonly nowMs: number
  readonly #subject: Subject
  readonly #commit: Commit
  #isOver = false
  #reducerError: HoldfastError | null = null

  /** Runs the handler and returns its result. If it throws, the state may have changed if the commit has events. */
  static run(subject: Subject, commit: Commit, handler: (turn: OpenTurn) => unknown): unknown {
    const turn = new OpenTurn(subject, commit)
    try {
      const result = synchronous('it', handler(turn))
      // Half an event has changed the state, even if the handler caught the error.
      if (turn.#reducerError !== null) throw turn.#reducerError
      return result
    } finally {
      turn.#isOver = true
    }
  }

  private constructor(subject: Subject, commit: Commit) {
    this.id = subject.key.id
    this.state = subject.state
    this.caller = commit.call?.caller ?? null
    this.nowMs = commit.at
    this.#subject = subject
    this.#commit = commit
  }

  readonly emit = (name: string, data?: unknown): void => {
    const commit = this.#open()
    const { definition, limits, state } = this.#subject
    const reducer = handlerOf(definition, 'events', name)
    // Built-in kinds emit only what was decoded, and never change it.
    const bytes = data === undefined || definition.type !== 'entity' ? null : encodeChecked('an event', data, limits)
    const copy = () => (bytes === null ? data : decode(bytes))
    commit.events ??= []
    commit.events.push(data === undefined ? [name] : [name, copy()])
    try {
      // A copy of its own: the reducer may keep it in the state, where the next event changes it.
      const result = synchronous('it', reducer(state, copy()))
      if (isNewState(result, state as object)) throw new HoldfastError('COMMAND_FAILED', IN_PLACE)
    } catch (error) {
      const message = `the reducer ${name} failed: ${messageOf(error)}`
      this.#reducerError = new HoldfastError('COMMAND_FAILED', message, { cause: error })
      throw this.#reducerError
    }
  }

  readonly timer = (name: string, inMs: number | null): void => {
    const commit = this.#open()
    if (inMs !== null) handlerOf(this.#subject.definition, 'timers', name)
    if (inMs !== null && !(Number.isFinite(inMs) && inMs <= TIMER_MS_MAX)) {
      throw invalidArgument(`the delay of the timer ${name}`, inMs, 'milliseconds, or null to cancel it')
    }
    commit.timers ??= []
    commit.timers.push([name, inMs === null ? null : commit.at + Math.max(0, Math.ceil(inMs))])
  }

  readonly send = (receiver: unknown, to: string): Record<string, (...args: unknown[]) => void> => {
    const { kind, commands } = definitionOf(receiver, 'the receiver')
    expectId("the receiver's id", to)
    const sender = (name: string) => {
      return (...given: unknown[]) => {
        const commit = this.#open()
        const { key, limits, n } = this.#subject
        const args = decode<unknown[]>(encodeChecked('a message', given, limits))
        commit.sends ??= []
        const id = `${nameOf(key)}#${n + 1}.${commit.sends.length}`
        commit.sends.push({ id, n: n + 1, since: commit.at, kind, to, name, args })
      }
    }
    return Object.fromEntries([...commands.keys()].map((name) => [name, sender(name)]))
  }

  #open(): Commit {
    if (!this.#isOver) return this.#commit
    throw new HoldfastError('COMMAND_FAILED', 'this turn is over: use it only until its handler returns')
  }
}

/** As reducers of Redux return it. Other results are harmless: an arrow function returns its last assignment. */
function isNewState(result: unknown, state: object): boolean {
  if (typeof result !== 'object' || result === null || result === state || Array.isArray(state)) return false
  const fields = Object.keys(state)
  return fields.length > 0 && fields.every((field) => field in result) && !Object.values(state).includes(result)
}
