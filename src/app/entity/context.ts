import { type Duration, durationMs } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import { type EntityDefinition, definitionOf, expectId, handlerOf } from './definition.js'
import type { AppLimits } from './limits.js'
import { messageOf } from './outcome.js'
import { type Commit, type EntityKey, entityName } from './rows.js'
import { decode, encodeChecked, expectSynchronous } from './values.js'

/** The entity that a turn works on, before its step. */
interface ContextEntity {
  readonly definition: EntityDefinition
  readonly limits: AppLimits
  readonly key: EntityKey
  readonly state: unknown
  readonly revision: number
}

const RETURNED_NEW_STATE = 'it returned a new state, which would be dropped; change the state in place'

/** The `Turn` that a handler gets. It writes what the handler does into a commit. */
export class HandlerContext {
  readonly id: string
  readonly state: unknown
  readonly caller: string | null
  readonly nowMs: number
  readonly #entity: ContextEntity
  readonly #commit: Commit
  #hasReturned = false
  #reducerError: HoldfastError | null = null

  /** Runs the handler and returns its result. If it throws, the state may have changed if the commit has events. */
  static run(entity: ContextEntity, commit: Commit, handler: (ctx: HandlerContext) => unknown): unknown {
    const ctx = new HandlerContext(entity, commit)
    try {
      const result = expectSynchronous('it', handler(ctx))
      // Half an event has changed the state, even if the handler caught the error.
      if (ctx.#reducerError !== null) throw ctx.#reducerError
      return result
    } finally {
      ctx.#hasReturned = true
    }
  }

  private constructor(entity: ContextEntity, commit: Commit) {
    this.id = entity.key.id
    this.state = entity.state
    this.caller = commit.call?.caller ?? null
    this.nowMs = commit.timeMs
    this.#entity = entity
    this.#commit = commit
  }

  readonly emit = (name: string, data?: unknown): void => {
    const commit = this.#currentCommit()
    const { definition, limits, state } = this.#entity
    const reducer = handlerOf(definition, 'events', name)
    // Built-in kinds emit only what was decoded, and never change it.
    const bytes = data === undefined || definition.category !== 'entity' ? null : encodeChecked('an event', data, limits)
    const copy = () => (bytes === null ? data : decode(bytes))
    commit.events ??= []
    commit.events.push(data === undefined ? [name] : [name, copy()])
    try {
      // A copy of its own: the reducer may keep it in the state, where the next event changes it.
      const result = expectSynchronous('it', reducer(state, copy()))
      if (isNewState(result, state as object)) throw new HoldfastError('COMMAND_FAILED', RETURNED_NEW_STATE)
    } catch (error) {
      const message = `the reducer ${name} failed: ${messageOf(error)}`
      this.#reducerError = new HoldfastError('COMMAND_FAILED', message, { cause: error })
      throw this.#reducerError
    }
  }

  readonly setTimer = (name: string, delay: Duration): void => {
    const commit = this.#currentCommit()
    handlerOf(this.#entity.definition, 'timers', name)
    // A delay computed from a time that has already passed is negative. The timer is then due immediately.
    const clamped = typeof delay === 'number' ? Math.max(0, delay) : delay
    const dueMs = commit.timeMs + durationMs(`the delay of the timer ${name}`, clamped)
    commit.timers ??= []
    commit.timers.push([name, dueMs])
  }

  readonly cancelTimer = (name: string): void => {
    const commit = this.#currentCommit()
    commit.timers ??= []
    commit.timers.push([name, null])
  }

  readonly send = (receiver: unknown, to: string): Record<string, (...args: unknown[]) => void> => {
    const { type, commands } = definitionOf(receiver, 'the receiver')
    expectId("the receiver's id", to)
    const sender = (name: string) => {
      return (...values: unknown[]) => {
        const commit = this.#currentCommit()
        const { key, limits, revision } = this.#entity
        const args = decode<unknown[]>(encodeChecked('a message', values, limits))
        commit.sends ??= []
        const id = `${entityName(key)}#${revision + 1}.${commit.sends.length}`
        commit.sends.push({ id, revision: revision + 1, issuedAt: commit.timeMs, type, to, name, args })
      }
    }
    return Object.fromEntries([...commands.keys()].map((name) => [name, sender(name)]))
  }

  #currentCommit(): Commit {
    if (!this.#hasReturned) return this.#commit
    throw new HoldfastError('COMMAND_FAILED', 'this turn is over: use it only until its handler returns')
  }
}

/** As reducers of Redux return it. Other results are harmless: an arrow function returns its last assignment. */
function isNewState(result: unknown, state: object): boolean {
  if (typeof result !== 'object' || result === null || result === state || Array.isArray(state)) return false
  const fields = Object.keys(state)
  return fields.length > 0 && fields.every((field) => field in result) && !Object.values(state).includes(result)
}
