/** Validates the definition of a live state. */
import { expectOptions, formatArgument, invalidArgument } from '../../../../common/base/arguments.js'
import { type Duration, durationMs } from '../../../../common/base/duration.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { expectSchema, type Schema } from '../../../../common/base/schema.js'
import { schemaMap } from '../values/schema.js'
import { type ViewDefinition, viewMap } from '../views/view.js'
import type { LiveDefinition, LiveHandler } from './types.js'

interface UncheckedOptions {
  readonly input?: Schema
  readonly initialState: LiveHandler
  readonly migrations?: object
  readonly tick: LiveHandler
  readonly views: object
  readonly schemas?: object
  readonly interval?: Duration
  readonly checkpoint?: Duration
}

/** Validates the option `live` of `entity()`, and applies its defaults. */
export function liveDefinitionOf(unchecked: object, schemaVersion: number): LiveDefinition {
  const { input, ...options } = unchecked as UncheckedOptions
  expectSchema('live.input', input)
  expectOptions(options, {
    initialState: 'a function',
    migrations: 'an object or undefined',
    tick: 'a function',
    views: 'an object',
    schemas: 'an object or undefined',
    interval: 'a duration or undefined',
    checkpoint: 'a duration or undefined',
  })
  if (options.initialState.length > 1) {
    const advice = 'convert the last live state in live.migrations'
    throw new HoldfastError('INVALID_ARGUMENT', `live.initialState takes only the durable state; ${advice}`)
  }
  const intervalMs = durationMs('live.interval', options.interval ?? '50ms', { minMs: 10, maxMs: 60_000 })
  const checkpointMs = durationMs('live.checkpoint', options.checkpoint ?? Math.max(1_000, intervalMs))
  if (checkpointMs < intervalMs)
    throw invalidArgument('live.checkpoint', options.checkpoint, `at least the interval of ${intervalMs} ms`)
  const schemas = schemaMap('live.schemas', options.schemas, Object.keys(options.views))
  return {
    input,
    initialState: options.initialState.bind(unchecked),
    migrations: migrationMap(options.migrations ?? {}, schemaVersion),
    tick: options.tick.bind(unchecked),
    views: viewMap('live.views', options.views, schemas),
    intervalMs,
    ticksPerCheckpoint: Math.floor(checkpointMs / intervalMs),
  }
}

function migrationMap(migrations: object, schemaVersion: number): Map<number, LiveHandler> {
  const byVersion = new Map<number, LiveHandler>()
  for (const [key, migrate] of Object.entries(migrations)) {
    if (!/^[1-9]\d*$/.test(key) || Number(key) >= schemaVersion)
      throw invalidArgument('a key of live.migrations', key, `a version below the entity's, which is ${schemaVersion}`)
    if (typeof migrate !== 'function') throw invalidArgument(`live.migrations[${key}]`, migrate, 'a function')
    byVersion.set(Number(key), migrate)
  }
  return byVersion
}

/**
 * Looks up a live view.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if there is none. The message lists the names that exist.
 */
export function liveViewOf(
  { type, live }: { readonly type: string; readonly live?: LiveDefinition | undefined },
  name: string,
): ViewDefinition {
  const view = live?.views.get(name)
  if (view !== undefined) return view
  const known = live?.views.size ? `expected ${[...live.views.keys()].join(', ')}` : 'it has no live views'
  throw new HoldfastError('INVALID_ARGUMENT', `${type} has no live view ${formatArgument(name)}; ${known}`)
}
