import { expectOptions, formatArgument, invalidArgument } from '../../../../common/base/arguments.js'
import { type Duration, durationMs } from '../../../../common/base/duration.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { expectSchema, type Schema } from '../../../../common/base/schema.js'
import { schemaMap } from '../schema.js'
import { type ViewDefinition, viewMap } from '../view.js'
import type { LiveDefinition, LiveHandler } from './types.js'

interface UncheckedOptions {
  readonly input?: Schema
  readonly initialState: LiveHandler
  readonly tick: LiveHandler
  readonly views: object
  readonly schemas?: object
  readonly interval?: Duration
  readonly checkpoint?: Duration
}

/** Validates the option `live` of `entity()`, and applies its defaults. */
export function liveDefinitionOf(unchecked: object): LiveDefinition {
  const { input, ...options } = unchecked as UncheckedOptions
  expectSchema('live.input', input)
  expectOptions(options, {
    initialState: 'a function',
    tick: 'a function',
    views: 'an object',
    schemas: 'an object or undefined',
    interval: 'a duration or undefined',
    checkpoint: 'a duration or undefined',
  })
  const intervalMs = durationMs('live.interval', options.interval ?? '50ms', { minMs: 10, maxMs: 60_000 })
  const checkpointMs = durationMs('live.checkpoint', options.checkpoint ?? Math.max(1_000, intervalMs))
  if (checkpointMs < intervalMs)
    throw invalidArgument('live.checkpoint', options.checkpoint, `at least the interval of ${intervalMs} ms`)
  const schemas = schemaMap('live.schemas', options.schemas, Object.keys(options.views))
  return {
    input,
    initialState: options.initialState.bind(unchecked),
    tick: options.tick.bind(unchecked),
    views: viewMap('live.views', options.views, schemas),
    intervalMs,
    ticksPerCheckpoint: Math.floor(checkpointMs / intervalMs),
  }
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
