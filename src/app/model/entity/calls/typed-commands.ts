/**
 * Types for the commands of the built-in entities: runs, limiters, the scheduler and consumer partitions.
 *
 * The arguments of a command travel, and are stored, as a list. Its definition gives each position a name and a type, so
 * that senders and handlers both work with named fields, and the compiler checks one against the other.
 *
 * For example:
 *
 * ```
 * const commands = defineCommands({ skip: command<{ id: string; revision: number }>({ id: 0, revision: 1 }) })
 * commands.skip({ id: 'a', revision: 7 }) // { name: 'skip', args: ['a', 7] }
 * commands.skip.parse(['a', 7]) // { id: 'a', revision: 7 }
 * ```
 *
 * One object would need no positions. But handlers would have to accept both forms for as long as a dead letter is
 * kept, and a retry across an upgrade would no longer match the hash of its arguments. An absent field and an
 * `undefined` one give lists of different lengths, and the types are not checked at run time.
 */

import { assert } from '../../../../common/base/assert.js'

/** The key of properties that only carry a type, and do not exist at run time. */
declare const TYPES: unique symbol

/** A call in the form in which it is sent. `Reply` is what its handler returns. */
export interface CommandCall<Reply = unknown> {
  readonly name: string
  readonly args: readonly unknown[]
  readonly [TYPES]?: { readonly reply: Reply }
}

export interface Command<Fields, Reply> {
  /**
   * Makes a call. Its list ends with the last field that is present, even if that is `undefined`: `{ id }` gives `[id]`,
   * and `{ id, revision: undefined }` gives `[id, undefined]`. The two have different hashes in an idempotency record.
   */
  (fields: Fields): CommandCall<Reply>
  /** Names the arguments of a call. It does not validate them. */
  readonly parse: (args: readonly unknown[]) => Fields
}

/** For a command without arguments. */
export type NoFields = Record<never, never>

export type FieldsOf<C> = C extends Command<infer Fields, unknown> ? Fields : never
export type ReplyOf<C> = C extends (fields: never) => CommandCall<infer Reply> ? Reply : never

/** One handler for each command of a set. */
export type CommandHandlers<Commands, Context> = {
  readonly [Name in keyof Commands]: (ctx: Context, fields: FieldsOf<Commands[Name]>) => ReplyOf<Commands[Name]>
}

/** A command that `defineCommands` has yet to give its name. */
type UnnamedCommand<C> = (name: string) => C

/**
 * Defines a command by the position of each field in its list of arguments. Messages in outboxes and dead letters outlive
 * a release, so a position must never change. A new field takes the next position, and is optional.
 */
export function command<Fields extends object, Reply = void>(
  positions: Record<keyof Fields, number>,
): UnnamedCommand<Command<Fields, Reply>> {
  const order = Object.keys(positions) as (keyof Fields)[]
  const isInOrder = order.every((field, index) => positions[field] === index)
  assert(isInOrder, 'the positions of a command must be listed in order, from 0')

  function toArguments(fields: Fields): unknown[] {
    const length = order.findLastIndex((field) => field in fields) + 1
    return order.slice(0, length).map((field) => fields[field])
  }

  function parse(args: readonly unknown[]): Fields {
    const fields: Partial<Record<keyof Fields, unknown>> = {}
    for (const field of order) if (positions[field] < args.length) fields[field] = args[positions[field]]
    return fields as Fields
  }

  return (name) => Object.assign((fields: Fields) => ({ name, args: toArguments(fields) }), { parse })
}

/** Names each command after its key. Like the positions, the names are stored. */
export function defineCommands<Commands>(
  definitions: { readonly [Name in keyof Commands]: UnnamedCommand<Commands[Name]> },
): Readonly<Commands> {
  const entries = Object.entries<UnnamedCommand<unknown>>(definitions)
  return Object.fromEntries(entries.map(([name, withName]) => [name, withName(name)])) as Commands
}

/**
 * Converts handlers that take named fields into the commands of an entity type, which take a list of arguments. Each
 * handler runs inside `around`, which also gets the name of the command.
 */
export function toEntityCommands<
  Commands extends Record<string, { parse(args: readonly unknown[]): unknown }>,
  Context,
>(
  commands: Commands,
  handlers: CommandHandlers<NoInfer<Commands>, Context>,
  around: (ctx: Context, handle: () => unknown) => unknown = (_ctx, handle) => handle(),
): Record<string, (ctx: unknown, ...args: unknown[]) => unknown> {
  const entries = Object.entries(handlers) as [string, (ctx: Context, fields: unknown) => unknown][]
  return Object.fromEntries(
    entries.map(([name, handler]) => {
      const { parse } = commands[name]!
      const positional = (ctx: unknown, ...args: unknown[]) =>
        around(ctx as Context, () => handler(ctx as Context, parse(args)))
      return [name, positional]
    }),
  )
}
