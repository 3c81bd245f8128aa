import { expectArgument, expectOptions, formatArgument, invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import { Refused } from './outcome.js'
import type { Commands, Entity, EntityBehavior, EntityModel, Reducers, Turn, Views } from './types.js'

/** A function of the user. */
export type Handler = (...args: unknown[]) => unknown

/** Runs of workflows and parts of consumers are entities whose code is built in. */
export type KindType = 'entity' | 'workflow' | 'consumer'

/** How an entity stands in the indexes and counts of its group. */
export interface Listing {
  /** Its status, and since when it has it. */
  readonly is: string
  readonly atMs: number
  /** Its fairness key, if it owes tasks. */
  readonly busy: string | null
  /** What it is counted under besides. Changes only with the status. */
  tags(): Iterable<string>
}

/** An `Entity` as hosts see it: checked, with defaults, without types. */
export interface Definition {
  readonly type: KindType
  readonly kind: string
  readonly shape: number
  readonly groups: number
  readonly historyMs: number
  readonly initial: Handler
  readonly from: ReadonlyMap<string, Handler>
  readonly events: ReadonlyMap<string, Handler>
  readonly commands: ReadonlyMap<string, Handler>
  readonly timers: ReadonlyMap<string, Handler>
  readonly views: ReadonlyMap<string, Handler>
  readonly refused: Handler | undefined
  /** For kinds that are listed by status. Their initial state is `{}`. */
  readonly listing?: (state: unknown, createdMs: number) => Listing
}

/** Methods of handles, and names that JavaScript looks up on any object. */
export const RESERVED_NAMES: readonly string[] = [
  'as',
  'at',
  'look',
  'watch',
  'with',
  'then',
  'toJSON',
  'toString',
  'valueOf',
  'constructor',
]

/** The caller of the built-in commands. Neither `as` nor a request over HTTP can take this name. */
export const OWN_CALLER = '/'

export const TASK_BRAND = Symbol.for('holdfast.task')
const BRAND = Symbol.for('holdfast.entity')
const GROUPS_DEFAULT = 64
const GROUPS_MAX = 65_536
const ID_LENGTH_MAX = 256
const DURATION_MS_MAX = 36_500 * 86_400_000
const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }

/**
 * Defines a kind of entity. It takes two objects, so that TypeScript knows state and events when it checks the
 * commands.
 * @throws HoldfastError INVALID_ARGUMENT, naming the part of the definition that is wrong.
 */
export function entity<S, E extends Reducers<S>, C extends Commands<S, E>, V extends Views<S>>(
  kind: string,
  model: EntityModel<S, E>,
  behavior: EntityBehavior<S, E, C, V>,
): Entity<S, E, C, V> {
  expectName('the kind', kind)
  expectOptions(model, {
    initial: 'a function',
    events: 'an object',
    shape: 'a whole number from 1 or nothing',
    from: 'an object or nothing',
    history: 'a string or nothing',
    groups: 'a whole number from 1 or nothing',
  })
  expectOptions(behavior, {
    commands: 'an object',
    timers: 'an object or nothing',
    views: 'an object or nothing',
    refused: 'a function or nothing',
  })
  const { shape = 1, groups = GROUPS_DEFAULT, history = '1h', from = {} } = model
  if (groups > GROUPS_MAX) throw invalidArgument('groups', groups, `at most ${GROUPS_MAX}`)
  const reserved = RESERVED_NAMES.find((name) => Object.hasOwn(behavior.commands, name))
  if (reserved !== undefined) {
    throw invalidArgument(`a command of ${kind}`, reserved, `a name other than ${RESERVED_NAMES.join(', ')}`)
  }
  const unused = Object.keys(from).find((old) => !/^[1-9]\d*$/.test(old) || Number(old) >= shape)
  if (unused !== undefined) throw invalidArgument('a key of from', unused, `a shape below ${shape}`)
  const definition: Definition = {
    type: 'entity',
    kind,
    shape,
    groups,
    historyMs: retentionMs('history', history),
    initial: model.initial as Handler,
    from: handlers('from', from),
    events: handlers('events', model.events),
    commands: handlers('commands', behavior.commands),
    timers: handlers('timers', behavior.timers),
    views: handlers('views', behavior.views),
    refused: behavior.refused as Handler | undefined,
  }
  return Object.assign(definition, { [BRAND]: true })
}

/** A kind whose commands are only for their own handles, and for messages. */
export function builtIn<S, E extends Reducers<S>>(
  type: KindType,
  kind: string,
  model: EntityModel<S, E>,
  behavior: EntityBehavior<S, E, Commands<S, E>, Views<S>>,
): Definition {
  expectName(`the name of the ${type}`, kind)
  const guarded = Object.entries(behavior.commands).map(([name, command]) => {
    const handler = (turn: Turn<S, E>, ...args: never[]) => {
      if (turn.caller?.includes('/')) return command(turn, ...args)
      throw new Refused('NOT_AN_ENTITY', `${kind} is a ${type}, and takes no calls as an entity`)
    }
    return [name, handler] as const
  })
  return { ...definitionOf(entity(kind, model, { ...behavior, commands: Object.fromEntries(guarded) })), type }
}

/** @throws HoldfastError INVALID_ARGUMENT, if `entity` did not make the value. */
export function definitionOf(value: unknown, name = 'the entity'): Definition {
  if (isDefinition(value)) return value
  throw invalidArgument(name, value, 'what entity() returns')
}

/** The definitions in a list of definitions and of modules that export some, by kind. */
export function definitionsIn(runs: readonly object[]): ReadonlyMap<string, Definition> {
  return exportedBy(runs, isDefinition, ({ kind }) => kind)
}

/** The chosen ones among all that a host can run, by name. */
export function exportedBy<T>(
  runs: readonly object[],
  isChosen: (value: unknown) => value is T,
  nameOf: (chosen: T) => string,
): ReadonlyMap<string, T> {
  const isRunnable = (value: unknown) => isDefinition(value) || TASK_BRAND in Object(value)
  const found = new Map<string, T>()
  for (const [at, item] of runs.entries()) {
    const all: unknown[] = isRunnable(item) ? [item] : Object.values(item ?? {}).filter(isRunnable)
    if (all.length === 0) {
      throw invalidArgument(`runs[${at}]`, item, 'an entity, workflow, task or consumer, or a module that exports one')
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
export function handlerOf(of: Definition, part: 'events' | 'commands' | 'timers' | 'views', name: string): Handler {
  const handler = of[part].get(name)
  if (handler !== undefined) return handler
  const known = of[part].size === 0 ? `it has no ${part}` : `expected ${[...of[part].keys()].join(', ')}`
  throw new HoldfastError('INVALID_ARGUMENT', `${of.kind} has no ${part.slice(0, -1)} ${formatArgument(name)}; ${known}`)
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

function isDefinition(value: unknown): value is Definition {
  return typeof value === 'object' && value !== null && BRAND in value
}

function handlers(part: string, given: object = {}): ReadonlyMap<string, Handler> {
  const entries = Object.entries(given)
  for (const [name, handler] of entries) expectArgument(`${part}.${name}`, handler, 'a function')
  return new Map(entries.map(([name, handler]) => [name, (handler as Handler).bind(given)]))
}

/** @throws HoldfastError INVALID_ARGUMENT, unless the text is a `Duration`. */
export function durationMs(what: string, text: string): number {
  const ms = parseDuration(text)
  if (ms <= DURATION_MS_MAX) return ms
  throw invalidArgument(what, text, "a duration of up to a hundred years, as in '500ms', '90s', '10m', '1h', '30d'")
}

/** The option `within`, for a timer of a process: those end at 2^31 ms. */
export function timeoutMs(within: string): number {
  const ms = durationMs('within', within)
  if (ms >= 1 && ms <= 24 * 86_400_000) return ms
  throw invalidArgument('within', within, "'1ms' to '24d'")
}

export function retentionMs(what: string, text: string): number {
  const ms = text === 'forever' ? Number.POSITIVE_INFINITY : parseDuration(text)
  if (ms >= 1_000) return ms
  throw invalidArgument(what, text, "'forever', or at least a second, as in '90s', '10m', '1h', '30d'")
}

function parseDuration(text: string): number {
  const [, amount, unit = ''] = /^([\d.]+(?:e[+-]?\d+)?)(ms|[smhd])$/.exec(text) ?? []
  return Math.round(Number(amount) * (UNIT_MS[unit] ?? Number.NaN))
}
