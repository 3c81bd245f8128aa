import { expectArgument, expectOptions, wrongArgument } from '../../common/base/arguments.js'
import { type Definition, definitionOf, type Handler, timeoutMs } from '../entity/definition.js'
import { partDefinition } from './part.js'
import type { ConsumedCommit, Consumer, ConsumerOptions, Output } from './types.js'

const MiB = 1024 * 1024
const PARTS_DEFAULT = 4
const PARTS_MAX = 1_024
/** A part has a cursor for each of its groups, all in one row. */
const PART_GROUPS_MAX = 4_096

/** A `Consumer` as hosts see it. */
export interface ConsumerDefinition extends Definition {
  readonly type: 'consumer'
  readonly source: Definition
  readonly isFromNow: boolean
  readonly batch: { readonly most: number; readonly bytes: number; readonly lingerMs: number }
  readonly tries: number
  readonly withinMs: number
  readonly handler: Handler
}

/**
 * Defines a consumer, which gets every commit with events of a kind, in order per entity. What the handler does through
 * `out` happens exactly once. The handler itself may get a commit again, after a failure or a crash.
 * @throws HoldfastError INVALID_ARGUMENT
 */
export function consumer<E>(
  name: string,
  options: ConsumerOptions<E>,
  handler: (batch: readonly ConsumedCommit<E>[], out: Output) => unknown,
): Consumer {
  const count = 'a whole number from 1 or nothing'
  const text = 'a string or nothing'
  expectOptions(options, {
    of: 'an object',
    from: text,
    parallel: count,
    batch: 'an object or nothing',
    tries: count,
    within: text,
  })
  expectOptions(options.batch ?? {}, { most: count, bytes: count, lingerMs: 'a whole number or nothing' })
  expectArgument('the function of the consumer', handler, 'a function')
  const source = definitionOf(options.of, 'of')
  const { from = 'beginning', tries = 3, within = '1m' } = options
  const { most = 500, bytes = MiB, lingerMs = 0 } = options.batch ?? {}
  const partsMax = Math.min(PARTS_MAX, source.groups)
  const partsMin = Math.ceil(source.groups / PART_GROUPS_MAX)
  const { parallel = Math.max(partsMin, Math.min(PARTS_DEFAULT, partsMax)) } = options
  if (source.type !== 'entity') throw wrongArgument('of', source.kind, `a kind of entity, not a ${source.type}`)
  if (from !== 'beginning' && from !== 'now') throw wrongArgument('from', from, 'beginning or now')
  if (parallel < partsMin || parallel > partsMax)
    throw wrongArgument('parallel', parallel, `${partsMin} to ${partsMax}, for the groups of ${source.kind}`)
  if (bytes > 4 * MiB) throw wrongArgument('bytes', bytes, `at most ${4 * MiB}`)
  if (lingerMs > 60_000) throw wrongArgument('lingerMs', lingerMs, 'at most 60000')
  const definition: ConsumerDefinition = {
    ...partDefinition(name, parallel),
    type: 'consumer',
    source,
    isFromNow: from === 'now',
    batch: { most, bytes, lingerMs },
    tries,
    withinMs: timeoutMs(within),
    handler: handler as Handler,
  }
  return definition
}

export function isConsumer(definition: Definition): definition is ConsumerDefinition {
  return definition.type === 'consumer'
}
