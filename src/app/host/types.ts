import type { Duration } from '../../common/base/duration.js'
import type { Consumer, ConsumerHandle } from '../consumer/types.js'
import type { Patch } from '../entity/patch.js'
import type { Arguments, Entity, EventOf, Result } from '../entity/types.js'
import type { WorkflowClient } from './run-types.js'

/** Lists the code of an app. Every list is empty by default. */
export interface AppDefinitions {
  /** Entity types, as returned by `entity()`. */
  readonly entities?: readonly Entity[] | undefined
  /** Workflows, as returned by `workflow()`. Their tasks are listed separately, because other hosts may run them. */
  readonly workflows?: readonly object[] | undefined
  /** Tasks, as returned by `task()`. */
  readonly tasks?: readonly object[] | undefined
  /** Consumers, as returned by `consumer()`. */
  readonly consumers?: readonly Consumer[] | undefined
  /**
   * Imported modules, as in `import * as shop from './shop.js'`. Every entity type, workflow, task and consumer that
   * they export is included. The list may also contain single definitions.
   */
  readonly modules?: readonly object[] | undefined
}

/** The options of an app. A process that lists any definitions becomes a host, and runs them. */
export interface AppOptions extends AppDefinitions {
  /** Name of the app. Processes that open the same name in one cluster share its entities. */
  readonly name: string
  /** Default deadline of calls and queries, in milliseconds. Default 10,000; at most 600,000. */
  readonly timeout?: Duration | undefined
}

export interface HandleOptions {
  /** Milliseconds until a call or query fails at the latest. Default: that of the app. */
  readonly timeout?: Duration | undefined
  /** 'stale' lets `look` answer without asking the store whether the host still owns the entity. */
  readonly consistency?: 'linearizable' | 'stale' | undefined
  /**
   * Makes a call safe to repeat, also from another process: of all calls with the same key, caller, entity and command
   * one runs, and all get its outcome. The form is `unique text@time`, with `app.nowMs()` from before the first try;
   * `app.idempotencyKey()` makes one.
   */
  readonly idempotencyKey?: string | undefined
}

export interface WatchOptions {
  /** The `n` of the last update that the watcher has. Default: a view begins with its value, events with the next. */
  readonly from?: number | undefined
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal | undefined
}

/** The name of a view with its arguments. */
export type ViewCall<V, Name extends keyof V> = readonly [Name, ...Arguments<V[Name]>]

/** The methods that every handle has. `n` is the number of a commit of the entity, from 1. */
export interface HandleMethods<S, E, C, V> {
  /** A handle whose commands see this name as `turn.caller`. It can't contain "/". */
  as(caller: string): Handle<S, E, C, V>
  /** A handle with other options. */
  withOptions(options: HandleOptions): Handle<S, E, C, V>
  /** The value of a view. Linearizable: it reflects every call that was answered before. */
  query<Name extends keyof V & string>(view: Name, ...args: Arguments<V[Name]>): Promise<Result<V[Name]>>
  /**
   * The state after commit `n` (default: the last), folded from the log.
   * @throws HoldfastError COMPACTED, if `history` no longer reaches back to it.
   */
  stateAt(revision?: number): Promise<{ revision: number; state: S }>
  /**
   * The value of a view, and again whenever it changes. Continues by itself when hosts fail. A watcher that lags, or
   * whose host changed, skips to the present value.
   */
  watch<Name extends keyof V & string>(
    options: WatchOptions & { readonly view: ViewCall<V, Name>; readonly mode?: 'values' },
  ): AsyncIterable<{ revision: number; value: Result<V[Name]> }>
  /** The same as patches (RFC 6902) for `applyPatch`. The first one, and one that skips, replaces the whole value. */
  watch<Name extends keyof V & string>(
    options: WatchOptions & { readonly view: ViewCall<V, Name>; readonly mode: 'patches' },
  ): AsyncIterable<{ revision: number; patch: Patch }>
  /**
   * The events of every commit that has some, in order, none left out.
   * @throws HoldfastError COMPACTED, if `history` no longer has the next commit.
   */
  watch(options: WatchOptions & { readonly mode: 'events' }): AsyncIterable<{ revision: number; events: EventOf<E>[] }>
}

/**
 * One entity, with a method for each command. A call resolves once its step is on disk on a majority, and runs at most
 * once. Calls of one app to one entity run in the order in which they were made. A call throws `Refused` or a
 * HoldfastError; only after OUTCOME_UNKNOWN may it have run, or still run.
 */
export type Handle<S, E, C, V> = HandleMethods<S, E, C, V> & {
  readonly [Name in keyof C]: (...args: Arguments<C[Name]>) => Promise<Result<C[Name]>>
}

/** The reducers, commands or views of a kind that is known only by name. */
export type Untyped = Record<string, (first: never, ...args: unknown[]) => unknown>

/** The entities, runs and consumers of an app, wherever they are hosted. */
export interface App extends WorkflowClient {
  /** This process's name among the hosts; null if it runs nothing. */
  readonly host: string | null
  /** A handle; it costs nothing. An entity exists from its first call on. `id` has 1 to 256 characters. */
  entity<S, E, C, V>(definition: Entity<S, E, C, V>, id: string): Handle<S, E, C, V>
  entity(type: string, id: string): Handle<unknown, Untyped, Untyped, Untyped>
  /** A handle; it costs nothing. */
  consumer(of: Consumer | string): ConsumerHandle
  /** Lets a parked entity run again. Does nothing if it is not parked. */
  resumeEntity(definition: Entity | string, id: string): Promise<void>
  /** The cluster's time in milliseconds since the Unix epoch, as far as this process knows it. */
  nowMs(): number
  /** A new key for `with({ idempotencyKey })`. */
  idempotencyKey(): string
  /**
   * Gives running tasks three seconds, ends watchers, waits for open calls, and hands all groups to other hosts. Does not
   * close `db`.
   */
  close(): Promise<void>
  /** Calls {@link App.close}, so that `await using app = await createApp(…)` works. */
  [Symbol.asyncDispose](): Promise<void>
}
