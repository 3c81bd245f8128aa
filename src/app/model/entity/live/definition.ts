import { expectArgument, expectOptions, formatArgument, invalidArgument } from '../../../../common/base/arguments.js'
import { type Duration, durationMs } from '../../../../common/base/duration.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { expectSchema, type Schema } from '../../../../common/base/schema.js'
import type { LiveDefinition, LiveHandler } from './types.js'

interface UncheckedOptions {
  readonly input?: Schema
  readonly initialState: LiveHandler
  readonly tick: LiveHandler
  readonly views: Readonly<Record<string, LiveHandler>>
  readonly interval?: Duration
  readonly checkpoint?: Duration
}

/** Matches the source of a function that declares at most one parameter, such as `(world) =>` or `({ ball }) =>`. */
const ONE_PARAMETER = /^(?:[\w$]+\s*=>|(?:function\s*)?[\w$]*\s*\(\s*(?:[\w$]*|\{[\w$\s,:]*\})\s*\))/

/** Validates the option `live` of `entity()`, and applies its defaults. */
export function liveDefinitionOf(unchecked: object): LiveDefinition {
  const { input, ...options } = unchecked as UncheckedOptions
  expectSchema('live.input', input)
  expectOptions(options, {
    initialState: 'a function',
    tick: 'a function',
    views: 'an object',
    interval: 'a duration or undefined',
    checkpoint: 'a duration or undefined',
  })
  const intervalMs = durationMs('live.interval', options.interval ?? '50ms', { minMs: 10, maxMs: 60_000 })
  const checkpointMs = durationMs('live.checkpoint', options.checkpoint ?? Math.max(1_000, intervalMs))
  if (checkpointMs < intervalMs)
    throw invalidArgument('live.checkpoint', options.checkpoint, `at least the interval of ${intervalMs} ms`)
  const views = Object.entries(options.views)
  for (const [name, view] of views) expectArgument(`live.views.${name}`, view, 'a function')
  return {
    input,
    initialState: options.initialState.bind(unchecked),
    tick: options.tick.bind(unchecked),
    views: new Map(views.map(([name, view]) => [name, view.bind(options.views)])),
    sharedViews: new Set(views.filter(([, view]) => ignoresViewer(view)).map(([name]) => name)),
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
): LiveHandler {
  const view = live?.views.get(name)
  if (view !== undefined) return view
  const known = live?.views.size ? `expected ${[...live.views.keys()].join(', ')}` : 'it has no live views'
  throw new HoldfastError('INVALID_ARGUMENT', `${type} has no live view ${formatArgument(name)}; ${known}`)
}

/**
 * Returns whether a view provably has no use for its second argument. `view.length` cannot tell, because it counts
 * neither default nor rest parameters. In any doubt the view is computed for each viewer, which is only slower.
 */
function ignoresViewer(view: LiveHandler): boolean {
  const source = Function.prototype.toString.call(view)
  return ONE_PARAMETER.test(source) && !/\barguments\b|\[native code\]/.test(source)
}
