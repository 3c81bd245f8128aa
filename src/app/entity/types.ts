import type { Duration } from '../../common/base/duration.js'
import type { RejectedError } from './outcome.js'

/** `T`, read-only at every depth. */
export type Immutable<T> = T extends Date | Uint8Array
  ? T
  : T extends object
    ? { readonly [Name in keyof T]: Immutable<T[Name]> }
    : T

/** The parameters of a function after its first. */
export type Arguments<F> = F extends (first: never, ...rest: infer Rest) => unknown ? Rest : never
export type Result<F> = F extends (...args: never) => infer R ? R : never

export type Reducers<S> = Record<string, (state: S, event: never) => void>
export type Commands<S, E> = Record<string, (ctx: Context<S, E>, ...args: never[]) => unknown>
export type Views<S> = Record<string, (state: Immutable<S>, ...args: never[]) => unknown>

/** One of the events that the reducers `E` understand: its name and its data. */
export type EventOf<E> = { [Name in keyof E & string]: [name: Name, ...data: Arguments<E[Name]>] }[keyof E & string]

/** What a command or timer can do. All of it is stored together with the reply, or none of it. */
export interface Context<S, E> {
  /** The id of this entity. */
  readonly id: string
  /** The present state, with the events emitted so far. Only reducers may change it. */
  readonly state: Immutable<S>
  /** The name given to `as`; `kind/id` of the sender for a message; else null. */
  readonly caller: string | null
  /** The cluster's time in milliseconds since the Unix epoch. Never decreases for one entity. */
  readonly nowMs: number
  /** Records an event and applies its reducer at once. The data is copied. */
  emit<Name extends keyof E & string>(name: Name, ...data: Immutable<Arguments<E[Name]>>): void
  /** Sets or moves the timer of this name; null cancels it. It fires once, and never early. */
  setTimer(name: string, delay: Duration): void
  /** Cancels the timer with this name. Does nothing if the timer is not set. */
  cancelTimer(name: string): void
  /**
   * Calls a command of another entity after this step is stored: once, and in order per receiver. Its reply is
   * dropped; its refusal or failure goes to the handler `refused`.
   */
  send<C>(
    to: Entity<unknown, unknown, C>,
    id: string,
  ): { readonly [Name in keyof C]: (...args: Immutable<Arguments<C[Name]>>) => void }
}

/** A message to the entity `to` of `kind`: a call of its command `name`. */
export interface Message {
  readonly type: string
  readonly to: string
  readonly name: string
  readonly args: readonly unknown[]
}

/** What an entity is: its state, and the events that change it. */
export interface EntityModel<S, E> {
  /** The state before the first event: a tree of values that `db.put` accepts, at most 900 KiB when stored. */
  readonly initialState: (id: string) => S
  /** A reducer per event, which changes the state in place. It runs again at every load: no clock, no randomness. */
  readonly events: E
  /**
   * Version of state and events; raise it when you add or change one. Hosts with a lower shape no longer take the
   * groups that this one has written. Default 1.
   */
  readonly version?: number
  /** `from[n]` converts a state of shape n to shape n + 1. Without an entry the state stays as it is. */
  readonly migrations?: Readonly<Record<number, (old: never) => unknown>>
  /** How long commits are kept at least: for `at`, for watchers of events, to recognise retries. Default '1h'. */
  readonly retention?: Duration | 'forever'
  /**
   * Number of groups, 1 to 65,536; fixed when the kind is first run. A group lives on one host and in one range, and
   * its entities share commits. Default 64.
   */
  readonly shards?: number
}

/** What an entity does. All functions are synchronous. */
export interface EntityBehavior<S, E, C, V> {
  /** Each runs once per call, so it may use randomness. It returns the reply, or throws `Refused`. */
  readonly commands: C
  /** A handler for each name given to `turn.timer`. */
  readonly timers?: Readonly<Record<string, (ctx: Context<S, E>) => void>>
  /** Functions of the state, for `look` and `watch`. Over HTTP the caller is their first argument. */
  readonly views?: V
  /** Called if the receiver of a message refused it or failed. Without it such a message is set aside. */
  readonly onRejected?: (ctx: Context<S, E>, message: Message, error: RejectedError) => void
}

/** A kind of entity, as `entity` returns it. */
export interface Entity<S = unknown, E = unknown, C = unknown, V = unknown> {
  readonly type: string
  /** For the compiler only. */
  readonly types?: { readonly state: S; readonly events: E; readonly commands: C; readonly views: V }
}
