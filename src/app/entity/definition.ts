import { parseDuration } from '../../common/base/duration.js'
import { expectArgument, expectOptions, formatArgument, invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import { RejectedError } from './outcome.js'
import type { Commands, Entity, EntityBehavior, EntityModel, Reducers, Context, Views } from './types.js'

/** A function of the user. */
export type Handler = (...args: unknown[]) => unknown

/** Runs of workflows and parts of consumers are entities whose code is built in. */
export type EntityCategory = 'entity' | 'workflow' | 'consumer'

/** How an entity stands in the indexes and counts of its group. */
export interface Listing {
  /** Its status, and since when it has it. */
  readonly status: string
  readonly updatedAt: number
  /** Its fairness key, if it owes tasks. */
  readonly busyKey: string | null
  /** What it is counted under besides. Changes only with the status. */
  tags(): Iterable<string>
}

/** An `Entity` as hosts see it: checked, with defaults, without types. */
export interface EntityDefinition {
  readonly category: EntityCategory
  readonly type: string
  readonly schemaVersion: number
  readonly shards: number
  readonly retentionMs: number
  readonly initialState: Handler
  readonly migrations: ReadonlyMap<string, Handler>
  readonly events: ReadonlyMap<string, Handler>
  readonly commands: ReadonlyMap<string, Handler>
  readonly timers: ReadonlyMap<string, Handler>
  readonly views: ReadonlyMap<string, Handler>
  readonly onRejected: Handler | undefined
  /** For kinds that are listed by status. Their initial state is `{}`. */
  readonly listing?: (state: unknown, createdMs: number) => Listing
}

/** Methods of handles, and names that JavaScript looks up on any object. */
export const RESERVED_NAMES: readonly string[] = [
  'as',
  'query',
  'stateAt',
  'watch',
  'withOptions',
  'then',
  'toJSON',
  'toString',
  'valueOf',
  'constructor',
]

/** The caller of the built-in commands. Neither `as` nor a request over HTTP can take this name. */
export const INTERNAL_CALLER = '/'

export const TASK_BRAND = Symbol.for('holdfast.task')
const BRAND = Symbol.for('holdfast.entity')
const SHARDS_DEFAULT = 64
const SHARDS_MAX = 65_536
const ID_LENGTH_MAX = 256

/**
 * Defines a kind of entity. It takes two objects, so that TypeScript knows state and events when it checks the
 * commands.
 * @throws HoldfastError INVALID_ARGUMENT, naming the part of the definition that is wrong.
 */
export function entity<S, E extends Reducers<S>, C extends Commands<S, E>, V extends Views<S>>(
  type: string,
  model: EntityModel<S, E>,
  behavior: EntityBehavior<S, E, C, V>,
): Entity<S, E, C, V> {
  expectName('the kind', type)
  expectOptions(model, {
    initialState: 'a function',
    events: 'an object',
    version: 'a whole number from 1 or nothing',
    migrations: 'an object or nothing',
    retention: 'a string or a number or nothing',
    shards: 'a whole number from 1 or nothing',
  })
  expectOptions(behavior, {
    commands: 'an object',
    timers: 'an object or nothing',
    views: 'an object or nothing',
    onRejected: 'a function or nothing',
  })
  const { version: schemaVersion = 1, shards = SHARDS_DEFAULT, retention = '1h', migrations = {} } = model
  if (shards > SHARDS_MAX) throw invalidArgument('shards', shards, `at most ${SHARDS_MAX}`)
  const reserved = RESERVED_NAMES.find((name) => Object.hasOwn(behavior.commands, name))
  if (reserved !== undefined) {
    throw invalidArgument(`a command of ${type}`, reserved, `a name other than ${RESERVED_NAMES.join(', ')}`)
  }
  const badMigration = Object.keys(migrations).find((old) => !/^[1-9]\d*$/.test(old) || Number(old) >= schemaVersion)
  if (badMigration !== undefined) throw invalidArgument('a key of from', badMigration, `a shape below ${schemaVersion}`)
  const definition: EntityDefinition = {
    category: 'entity',
    type,
    schemaVersion,
    shards,
    retentionMs: retentionMs('retention', retention),
    initialState: model.initialState as Handler,
    migrations: handlerMap('migrations', migrations),
    events: handlerMap('events', model.events),
    commands: handlerMap('commands', behavior.commands),
    timers: handlerMap('timers', behavior.timers),
    views: handlerMap('views', behavior.views),
    onRejected: behavior.onRejected as Handler | undefined,
  }
  return Object.assign(definition, { [BRAND]: true })
}

/** A kind whose commands are only for their own handles, and for messages. */
export function builtInEntity<S, E extends Reducers<S>>(
  category: EntityCategory,
  type: string,
  model: EntityModel<S, E>,
  behavior: EntityBehavior<S, E, Commands<S, E>, Views<S>>,
): EntityDefinition {
  expectName(`the name of the ${category}`, type)
  const guarded = Object.entries(behavior.commands).map(([name, command]) => {
    const handler = (ctx: Context<S, E>, ...args: never[]) => {
      if (ctx.caller?.includes('/')) return command(ctx, ...args)
      throw new RejectedError('NOT_AN_ENTITY', `${type} is a ${category}, and takes no calls as an entity`)
    }
    return [name, handler] as const
  })
  return { ...definitionOf(entity(type, model, { ...behavior, commands: Object.fromEntries(guarded) })), category }
}

/** @throws HoldfastError INVALID_ARGUMENT, if `entity` did not make the value. */
export function definitionOf(value: unknown, name = 'the entity'): EntityDefinition {
  if (isDefinition(value)) return value
  throw invalidArgument(name, value, 'what entity() returns')
}

/** The options that list definitions of a single category, and the function that creates such definitions. */
const DEFINITION_LISTS = { entities: 'entity', workflows: 'workflow', tasks: 'task', consumers: 'consumer' } as const

/** The expected types of all options that list definitions, for `expectOptions`. */
export const DEFINITION_OPTION_TYPES = {
  entities: 'an array or nothing',
  workflows: 'an array or nothing',
  tasks: 'an array or nothing',
  consumers: 'an array or nothing',
  modules: 'an array or nothing',
} as const

/**
 * Merges the options that list definitions into one list of definitions and modules.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if an item is in the wrong list, such as a task in `entities`.
 */
export function listedDefinitions(
  options: { readonly [Name in keyof typeof DEFINITION_OPTION_TYPES]?: readonly object[] | undefined },
): readonly object[] {
  const all = [...(options.modules ?? [])]
  for (const [option, category] of Object.entries(DEFINITION_LISTS)) {
    for (const [at, item] of (options[option as keyof typeof DEFINITION_LISTS] ?? []).entries()) {
      const matches = category === 'task' ? TASK_BRAND in Object(item) : isDefinition(item) && item.category === category
      if (!matches) throw invalidArgument(`${option}[${at}]`, item, `the result of ${category}()`)
      all.push(item)
    }
  }
  return all
}

/** The definitions in a list of definitions and of modules that export some, by kind. */
export function definitionsIn(modules: readonly object[]): ReadonlyMap<string, EntityDefinition> {
  return exportedBy(modules, isDefinition, ({ type }) => type)
}

/** The chosen ones among all that a host can run, by name. */
export function exportedBy<T>(
  modules: readonly object[],
  isChosen: (value: unknown) => value is T,
  nameOf: (chosen: T) => string,
): ReadonlyMap<string, T> {
  const isRunnable = (value: unknown) => isDefinition(value) || TASK_BRAND in Object(value)
  const found = new Map<string, T>()
  for (const [at, item] of modules.entries()) {
    const all: unknown[] = isRunnable(item) ? [item] : Object.values(item ?? {}).filter(isRunnable)
    if (all.length === 0) {
      throw invalidArgument(`modules[${at}]`, item, 'an entity, workflow, task or consumer, or a module that exports one')
    }
    for (const chosen of all.filter(isChosen)) {
      if ((found.get(nameOf(chosen)) ?? chosen) !== chosen) {
        throw new HoldfastError('INVALID_ARGUMENT', `runs has two definitions of ${nameOf(chosen)}; expected one`)
      }
      found.set(nameOf(chosen), chosen)
    }
  }
  return found
}

/** @throws HoldfastError INVALID_ARGUMENT, with the names that the definition has. */
export function handlerOf(definition: EntityDefinition, section: 'events' | 'commands' | 'timers' | 'views', name: string): Handler {
  const handler = definition[section].get(name)
  if (handler !== undefined) return handler
  const known = definition[section].size === 0 ? `it has no ${section}` : `expected ${[...definition[section].keys()].join(', ')}`
  throw new HoldfastError('INVALID_ARGUMENT', `${definition.type} has no ${section.slice(0, -1)} ${formatArgument(name)}; ${known}`)
}

/** Names of apps and kinds stand in URLs and on command lines. */
export function expectName(what: string, name: unknown): void {
  if (typeof name === 'string' && /^\w[\w.-]{0,63}$/.test(name)) return
  throw invalidArgument(what, name, '1 to 64 letters, digits, "_", "." or "-"')
}

export function isId(id: unknown): boolean {
  return typeof id === 'string' && id.length > 0 && id.length <= ID_LENGTH_MAX && id.isWellFormed()
}

export function expectId(what: string, id: unknown): void {
  if (isId(id)) return
  throw invalidArgument(what, id, `a string of 1 to ${ID_LENGTH_MAX} characters`)
}

/** Names with a slash are left to entities, so that a command can trust `turn.caller` of a message. */
export function expectCaller(caller: string): void {
  expectId('the caller', caller)
  if (caller.includes('/')) throw invalidArgument('the caller', caller, 'a name without "/", which only entities have')
}

function isDefinition(value: unknown): value is EntityDefinition {
  return typeof value === 'object' && value !== null && BRAND in value
}

function handlerMap(section: string, functions: object = {}): ReadonlyMap<string, Handler> {
  const entries = Object.entries(functions)
  for (const [name, handler] of entries) expectArgument(`${section}.${name}`, handler, 'a function')
  return new Map(entries.map(([name, handler]) => [name, (handler as Handler).bind(functions)]))
}

/** Validates the retention option `name` and returns it in milliseconds. `'forever'` becomes Infinity. */
export function retentionMs(name: string, value: unknown): number {
  const ms = value === 'forever' ? Number.POSITIVE_INFINITY : parseDuration(value)
  if (ms >= 1_000) return ms
  throw invalidArgument(name, value, "'forever', or a duration of at least one second, such as '90s', '1h' or '30d'")
}
