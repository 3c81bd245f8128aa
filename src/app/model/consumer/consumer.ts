/** Defines `consumer`, and validates its options. */
import {
  expectArgument,
  expectNoExtraArguments,
  expectOptions,
  invalidArgument,
  ONE_OPTIONS_OBJECT,
} from '../../../common/base/arguments.js'
import { durationMs, timeoutMs } from '../../../common/base/duration.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { definitionOf, type EntityDefinition, type Handler, retentionMs } from '../entity/definition.js'
import { type EntityKey, shardNumber } from '../entity/rows.js'
import { partitionDefinition } from './partition.js'
import type { ConsumedCommit, ConsumedState, Consumer, ConsumerContext, ConsumerOptions } from './types.js'

const MiB = 1024 * 1024
const PARTITIONS_DEFAULT = 4
const PARTITIONS_MAX = 1_024
/** A partition stores its position in each of its source shards, and all positions must fit into one row. */
const SHARDS_PER_PARTITION_MAX = 4_096

/** The internal form of a `Consumer`, validated and with defaults applied. */
export interface ConsumerDefinition extends EntityDefinition {
  readonly category: 'consumer'
  readonly source: EntityDefinition
  readonly from: NonNullable<ConsumerOptions<unknown>['from']>
  readonly withState: boolean
  readonly batch: { readonly maxSize: number; readonly maxBytes: number; readonly lingerMs: number }
  readonly maxAttempts: number
  readonly timeoutMs: number
  /** Null for `'forever'`. */
  readonly retentionHoldMs: number | null
  readonly handler: Handler
}

/**
 * Defines a consumer that gets the entity's state with each commit, for example to keep a copy in another system.
 *
 * @example
 * ```ts
 * const counts = consumer('counts', { source: Counter, from: 'state' }, (batch, ctx) => {
 *   for (const { id, state, deleted } of batch) {
 *     if (deleted) ctx.delete([id])
 *     else ctx.put([id], state.count)
 *   }
 * })
 * ```
 * @throws HoldfastError `INVALID_ARGUMENT` if the name or an option is invalid.
 */
export function consumer<E, S>(
  name: string,
  options: ConsumerOptions<E, S> & ({ readonly from: 'state' } | { readonly withState: true }),
  handler: (batch: readonly (ConsumedCommit<E> & ConsumedState<S>)[], ctx: ConsumerContext) => unknown,
): Consumer
/**
 * Defines a consumer, which receives the events of all entities of one type, in batches and in order per entity. Writes
 * and messages made through `ctx` take effect exactly once. The handler itself may see a commit again after an error or
 * a crash.
 *
 * @example
 * ```ts
 * const lastSeen = consumer('last-seen', { source: Counter }, (batch, ctx) => {
 *   for (const { id, timestamp } of batch) ctx.put([id], timestamp)
 * })
 * ```
 * @throws HoldfastError `INVALID_ARGUMENT` if the name or an option is invalid.
 */
export function consumer<E>(
  name: string,
  options: ConsumerOptions<E>,
  handler: (batch: readonly ConsumedCommit<E>[], ctx: ConsumerContext) => unknown,
): Consumer
export function consumer<E>(
  name: string,
  options: ConsumerOptions<E>,
  handler: (batch: never, ctx: ConsumerContext) => unknown,
  ...extra: unknown[]
): Consumer {
  expectNoExtraArguments('consumer', extra, ONE_OPTIONS_OBJECT)
  const count = 'a positive integer or undefined'
  const duration = 'a duration or undefined'
  expectOptions(options, {
    source: 'an object',
    from: 'a string or undefined',
    withState: 'true or false or undefined',
    partitions: count,
    batch: 'an object or undefined',
    maxAttempts: count,
    timeout: duration,
    retentionHold: "a duration or 'forever' or undefined",
  })
  expectOptions(options.batch ?? {}, { maxSize: count, maxBytes: count, linger: duration })
  expectArgument("the consumer's handler", handler, 'a function')
  const source = definitionOf(options.source, 'source')
  const { from = 'earliest', maxAttempts = 3, timeout = '1m', retentionHold = '7d' } = options
  const { withState = from === 'state' } = options
  const { maxSize = 500, maxBytes = MiB, linger = 0 } = options.batch ?? {}
  const { partitions = defaultPartitions(source) } = options
  if (source.category !== 'entity')
    throw invalidArgument('source', source.type, `an entity type, not a ${source.category}`)
  if (!['earliest', 'now', 'state'].includes(from)) throw invalidArgument('from', from, "'earliest', 'now' or 'state'")
  if (from === 'state' && !withState) throw invalidArgument('withState', withState, "true, given from: 'state'")
  if (withState && source.collections.length > 0) {
    const option = from === 'state' ? "from: 'state'" : 'withState'
    const problem = `the consumer ${name} cannot have ${option}, because ${source.type} has collections, whose changes it would miss`
    throw new HoldfastError('INVALID_ARGUMENT', `${problem}; emit an event for each change, and consume those`)
  }
  // If the source leaves its shards open, only the store knows their number. A host checks again with that.
  if (!source.hasDefaultShards) expectPartitions(partitions, source)
  else if (partitions > PARTITIONS_MAX) throw invalidArgument('partitions', partitions, `at most ${PARTITIONS_MAX}`)
  if (maxBytes > 4 * MiB) throw invalidArgument('batch.maxBytes', maxBytes, `at most ${4 * MiB}`)
  const definition: ConsumerDefinition = {
    ...partitionDefinition(name, partitions),
    category: 'consumer',
    source,
    from,
    withState,
    hasDefaultShards: options.partitions === undefined,
    batch: { maxSize, maxBytes, lingerMs: durationMs('batch.linger', linger, { maxMs: 60_000 }) },
    maxAttempts,
    timeoutMs: timeoutMs('timeout', timeout),
    retentionHoldMs: retentionHold === 'forever' ? null : retentionMs('retentionHold', retentionHold),
    handler: handler as Handler,
  }
  return definition
}

type Source = Pick<EntityDefinition, 'type' | 'shards'>

/** Returns how many partitions a consumer of this source can have. */
export function partitionBounds({ shards }: Pick<Source, 'shards'>): { min: number; max: number } {
  return { min: Math.ceil(shards / SHARDS_PER_PARTITION_MAX), max: Math.min(PARTITIONS_MAX, shards) }
}

/** Returns the number of partitions of a new consumer that does not choose one. */
export function defaultPartitions(source: Source): number {
  const { min, max } = partitionBounds(source)
  return Math.max(min, Math.min(PARTITIONS_DEFAULT, max))
}

/** @throws HoldfastError `INVALID_ARGUMENT` unless the source's shards can be divided among this many partitions. */
export function expectPartitions(partitions: number, source: Source): void {
  const { min, max } = partitionBounds(source)
  if (partitions >= min && partitions <= max) return
  throw invalidArgument('partitions', partitions, `${min} to ${max}, given the number of shards of ${source.type}`)
}

export function isConsumer(definition: EntityDefinition): definition is ConsumerDefinition {
  return definition.category === 'consumer'
}

/** Returns where an entity of a consumer's source is stored. */
export function sourceEntity(app: string, { type, shards }: EntityDefinition, id: string): EntityKey {
  return { shard: { app, type, number: shardNumber(id, shards) }, id }
}
