import { expectArgument, expectOptions, invalidArgument } from '../../../common/base/arguments.js'
import { limits as storeLimits } from '../../../common/base/limits.js'
import { expectCaller, expectId, RESERVED_NAMES } from '../../entity/definition.js'
import { encode, encodeChecked } from '../../entity/values.js'
import { KEYED, type Target } from '../messages.js'
import type { HandleOptions } from '../types.js'
import { type AnyWatchOptions, type WatchContext, watch } from './watch.js'

export interface HandleContext extends WatchContext {
  nowMs(): number
  /** Never the same twice, in any process. */
  newCallId(): string
}

export interface HandleSettings {
  readonly caller: string | null
  readonly deadlineMs: number
  readonly isStale: boolean
  readonly key: { readonly text: string; readonly since: number } | null
}

const NO_ARGUMENTS = new Uint8Array(encode([]))

/** Implements `Handle`. Any name that it lacks is a command, so callers need no definition at run time. */
export class EntityHandle {
  readonly #context: HandleContext
  readonly #target: Target
  readonly #settings: HandleSettings

  static {
    const commands = new Proxy(
      {},
      {
        get(plain, name, handle: object) {
          const isCommand = typeof name === 'string' && !RESERVED_NAMES.includes(name) && #context in handle
          return isCommand ? (...args: unknown[]) => handle.#call(name, args) : Reflect.get(plain, name, handle)
        },
      },
    )
    Object.setPrototypeOf(EntityHandle.prototype, commands)
  }

  constructor(context: HandleContext, target: Target, settings: HandleSettings) {
    this.#context = context
    this.#target = target
    this.#settings = settings
  }

  as(caller: string): EntityHandle {
    expectCaller(caller)
    return new EntityHandle(this.#context, this.#target, { ...this.#settings, caller })
  }

  with(options: HandleOptions): EntityHandle {
    expectOptions(options, {
      deadlineMs: 'a number or nothing',
      consistency: 'a string or nothing',
      idempotencyKey: 'a string or nothing',
    })
    const before = this.#settings
    const { deadlineMs = before.deadlineMs, consistency, idempotencyKey } = options
    expectDeadline(deadlineMs)
    if (consistency !== undefined && consistency !== 'stale' && consistency !== 'linearizable') {
      throw invalidArgument('consistency', consistency, 'linearizable or stale')
    }
    const isStale = consistency === undefined ? before.isStale : consistency === 'stale'
    const key = idempotencyKey === undefined ? before.key : parseKey(idempotencyKey)
    return new EntityHandle(this.#context, this.#target, { caller: before.caller, deadlineMs, isStale, key })
  }

  look(view: string, ...given: unknown[]): Promise<unknown> {
    try {
      expectId('the name of the view', view)
      const { kind, id } = this.#target
      const { deadlineMs, isStale } = this.#settings
      const request = { op: 'look', kind, id, view, args: this.#encode(given), isStale } as const
      return this.#context.requests.query(request, deadlineMs).promise
    } catch (error) {
      return Promise.reject(error)
    }
  }

  async at(n?: number): Promise<unknown> {
    expectArgument('n', n, 'a whole number or nothing')
    const request = { op: 'state', ...this.#target, n: n ?? null } as const
    return this.#context.requests.query(request, this.#settings.deadlineMs).promise
  }

  watch(options: AnyWatchOptions): AsyncIterable<object> {
    return watch(this.#context, this.#target, options, this.#settings.deadlineMs)
  }

  #call(name: string, given: readonly unknown[]): Promise<unknown> {
    try {
      expectId('the name of the command', name)
      const context = this.#context
      const { caller, deadlineMs, key } = this.#settings
      const nowMs = context.nowMs()
      // Its host would put off the call, and with it all that this app makes to the entity.
      if (key !== null && key.since > nowMs + context.limits.sinceAheadMsMax) {
        throw invalidArgument('the time of the idempotency key', key.since, `at most the cluster's, ${nowMs}`)
      }
      // No caller gets at the outcomes of another one.
      const id = key === null ? context.newCallId() : `${KEYED}${caller ?? ''}/${name}/${key.text}`
      const call = { id, since: key?.since ?? nowMs, name, caller, args: this.#encode(given) }
      return context.requests.call(this.#target, call, deadlineMs)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  #encode(args: readonly unknown[]): Uint8Array {
    return args.length === 0 ? NO_ARGUMENTS : encodeChecked('the arguments', args, this.#context.limits)
  }
}

export function expectDeadline(deadlineMs: number): void {
  if (deadlineMs > 0 && deadlineMs <= storeLimits.timeoutMsMax) return
  throw invalidArgument('deadlineMs', deadlineMs, `above 0 and at most ${storeLimits.timeoutMsMax}`)
}

function parseKey(text: string): HandleSettings['key'] {
  const since = /^[!-~]{1,128}@(\d{1,15})$/.exec(text)?.[1]
  if (since !== undefined) return { text, since: Number(since) }
  const expected = "up to 128 unique ASCII characters, @, and the cluster's time before the first try in milliseconds"
  throw invalidArgument('the idempotency key', text, expected)
}
