import { expectArgument, expectOptions, shown, wrongArgument } from '../base/arguments.js'
import { HoldfastError } from '../base/errors.js'
import type { Commands, Entity, EntityBehavior, EntityModel, Reducers, Views } from './types.js'

/** A function of the user. */
export type Handler = (...args: unknown[]) => unknown

/** An `Entity` as hosts see it: checked, with defaults, without types. */
export interface Definition {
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

const BRAND = Symbol.for('holdfast.entity')
const GROUPS_DEFAULT = 64
const GROUPS_MAX = 65_536
const ID_LENGTH_MAX = 256
const UNIT_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }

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
  if (groups > GROUPS_MAX) throw wrongArgument('groups', groups, `at most ${GROUPS_MAX}`)
  const reserved = RESERVED_NAMES.find((name) => Object.hasOwn(behavior.commands, name))
  if (reserved !== undefined) {
    throw wrongArgument(`a command of ${kind}`, reserved, `a name other than ${RESERVED_NAMES.join(', ')}`)
  }
  const unused = Object.keys(from).find((old) => !/^[1-9]\d*$/.test(old) || Number(old) >= shape)
  if (unused !== undefined) throw wrongArgument('a key of from', unused, `a shape below ${shape}`)
  const definition: Definition = {
    kind,
    shape,
    groups,
    historyMs: historyMsOf(history),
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

/** @throws HoldfastError INVALID_ARGUMENT, if `entity` did not make the value. */
export function definitionOf(value: unknown, name = 'the entity'): Definition {
  if (isDefinition(value)) return value
  throw wrongArgument(name, value, 'what entity() returns')
}

/** The definitions in a list of definitions and of modules that export some, by kind. */
export function definitionsIn(runs: readonly object[]): ReadonlyMap<string, Definition> {
  const found = new Map<string, Definition>()
  for (const [at, item] of runs.entries()) {
    const definitions = isDefinition(item) ? [item] : Object.values(item ?? {}).filter(isDefinition)
    if (definitions.length === 0) throw wrongArgument(`runs[${at}]`, item, 'an entity, or a module that exports one')
    for (const definition of definitions) {
      if ((found.get(definition.kind) ?? definition) !== definition) {
        throw new HoldfastError('INVALID_ARGUMENT', `runs has two entities of kind ${definition.kind}; expected one`)
      }
      found.set(definition.kind, definition)
    }
  }
  return found
}

/** @throws HoldfastError INVALID_ARGUMENT, with the names that the definition has. */
export function handlerOf(of: Definition, part: 'events' | 'commands' | 'timers' | 'views', name: string): Handler {
  const handler = of[part].get(name)
  if (handler !== undefined) return handler
  const known = of[part].size === 0 ? `it has no ${part}` : `expected ${[...of[part].keys()].join(', ')}`
  throw new HoldfastError('INVALID_ARGUMENT', `${of.kind} has no ${part.slice(0, -1)} ${shown(name)}; ${known}`)
}

/** Names of apps and kinds stand in URLs and on command lines. */
export function expectName(what: string, name: unknown): void {
  if (typeof name === 'string' && /^\w[\w.-]{0,63}$/.test(name)) return
  throw wrongArgument(what, name, '1 to 64 letters, digits, "_", "." or "-"')
}

export function expectId(what: string, id: unknown): void {
  if (typeof id === 'string' && id.length > 0 && id.length <= ID_LENGTH_MAX && id.isWellFormed()) return
  throw wrongArgument(what, id, `a string of 1 to ${ID_LENGTH_MAX} characters`)
}

/** Names with a slash are left to entities, so that a command can trust `turn.caller` of a message. */
export function expectCaller(caller: string): void {
  expectId('the caller', caller)
  if (caller.includes('/')) throw wrongArgument('the caller', caller, 'a name without "/", which only entities have')
}

function isDefinition(value: unknown): value is Definition {
  return typeof value === 'object' && value !== null && BRAND in value
}

function handlers(part: string, given: object = {}): ReadonlyMap<string, Handler> {
  const entries = Object.entries(given)
  for (const [name, handler] of entries) expectArgument(`${part}.${name}`, handler, 'a function')
  return new Map(entries.map(([name, handler]) => [name, (handler as Handler).bind(given)]))
}

function historyMsOf(history: string): number {
  if (history === 'forever') return Number.POSITIVE_INFINITY
  const ms = Number(history.slice(0, -1)) * (UNIT_MS[history.slice(-1)] ?? Number.NaN)
  if (ms >= 1_000) return ms
  throw wrongArgument('history', history, "'forever', or at least a second, as in '90s', '10m', '1h', '30d'")
}
