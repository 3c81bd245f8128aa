/**
 * Recognizes the retries of calls that have an idempotency key from their client.
 *
 * A key that the SDK has generated contains its time, so the entity's log can be searched back to that time. Any other
 * key could be of any age. Its call therefore writes an idempotency record, which holds the outcome under the call's
 * id. With both kinds, a hash of the arguments detects a key that is reused for a different call.
 */
import { createHash } from 'node:crypto'
import type { Holdfast } from '../../../../client/types.js'
import { assert } from '../../../../common/base/assert.js'
import type { Outcome } from '../../../model/entity/calls/outcome.js'
import type { Commit } from '../../../model/entity/log/commit.js'
import type { Call, EntityMachine } from '../../../model/entity/machine.js'
import { type EntityKey, keys, NO_VALUE, type RowKey, type RowWrite } from '../../../model/entity/rows.js'
import { decodeArguments, encode } from '../../../model/entity/values/values.js'
import { IDEMPOTENT_CALL_PREFIX, RECORDED_CALL_PREFIX } from '../../base/messages.js'
import type { ShardDriver } from '../driver.js'
import { withHashedId } from '../erasure/tombstones.js'

/** 96 bits in base64. */
const HASH_LENGTH = 16

type ArgumentRules = Pick<ShardDriver<unknown>, 'essentialArguments'> | null

/** What the log or an idempotency record says about an earlier call with the same id. */
export interface EarlierCall {
  /** An encoded `Outcome`. */
  readonly outcome: Uint8Array
  readonly argsHash?: string | undefined
}

/** Whether the call gets an idempotency record. Its key has no time at which a search of the log could stop. */
export function hasRecord({ id }: Pick<Call, 'id'>): boolean {
  return id.startsWith(RECORDED_CALL_PREFIX)
}

export function recordKey({ shard, id }: EntityKey, callId: string): RowKey {
  return keys.index(shard, 'idempotency', id, callId)
}

/** Returns the idempotency record of a commit's call, and the entry that tells the log cleaner when to delete it. */
export function recordRows(
  { key: entity, limits }: EntityMachine,
  { cause, timeMs }: Commit,
  outcome: Uint8Array,
): RowWrite[] {
  assert(cause.kind === 'call', 'only a call has an idempotency record')
  const { id, argsHash } = cause.call
  return [
    { key: recordKey(entity, id), value: encode({ outcome, argsHash } satisfies EarlierCall) },
    { key: keys.index(entity.shard, 'retention', timeMs + limits.idempotencyRecordMs, entity.id, id), value: NO_VALUE },
  ]
}

/** Like `recordRows`, for a record that only keeps its call from running again. It has neither the outcome nor the id. */
export function erasedRecordRows(entity: EntityKey, callId: string, indexMs: number): RowWrite[] {
  const hashed = withHashedId(entity)
  const message = 'the call has already run, but its outcome has been erased; use a new key for a new call'
  const outcome = encode({ failed: 'OUTCOME_UNKNOWN', message } satisfies Outcome).slice()
  return [
    { key: recordKey(hashed, callId), value: encode({ outcome } satisfies EarlierCall) },
    { key: keys.index(hashed.shard, 'retention', indexMs, hashed.id, callId), value: NO_VALUE },
  ]
}

/** Reads both places of a record at one instant, because an erasure may be moving it. */
export async function readRecord(db: Holdfast, entity: EntityKey, callId: string): Promise<EarlierCall | undefined> {
  const places = [entity, withHashedId(entity)].map((each) => recordKey(each, callId))
  const [record, erased] = await db.getMany<EarlierCall>(places)
  return record ?? erased
}

/** Hashes the arguments of a call with an idempotency key. Other calls need no hash, because their ids are generated. */
export function argsHashOf(call: Call, rules: ArgumentRules): string | undefined {
  if (!call.id.startsWith(IDEMPOTENT_CALL_PREFIX)) return undefined
  return createHash('sha256').update(canonical(call, rules)).digest('base64').slice(0, HASH_LENGTH)
}

/** Returns the outcome of the earlier call if `call` is a retry of it, and otherwise an error. */
export function repeatedOutcome(call: Call, { outcome, argsHash }: EarlierCall, rules: ArgumentRules): Uint8Array {
  if (argsHash === undefined || argsHash === argsHashOf(call, rules)) return outcome
  const problem = `the idempotency key was already used for a call of ${call.name} with other arguments`
  const message = `${problem}; use a new key for a new call, and the same arguments for a retry`
  return encode({ failed: 'INVALID_ARGUMENT', message } satisfies Outcome)
}

/** Ignores the order of properties, which the JSON libraries of some languages do not keep between attempts. */
function canonical(call: Call, rules: ArgumentRules): Uint8Array {
  try {
    const values = decodeArguments(call.args)
    return encode(withSortedProperties(rules?.essentialArguments?.(call, values) ?? values))
  } catch {
    // Malformed arguments must fail only their own command.
    return call.args
  }
}

function withSortedProperties(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withSortedProperties)
  if (value instanceof Map) return new Map(Array.from(value, ([key, inner]) => [key, withSortedProperties(inner)]))
  if (typeof value !== 'object' || value === null || Object.getPrototypeOf(value) !== Object.prototype) return value
  const entries = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
  return Object.fromEntries(entries.map(([name, inner]) => [name, withSortedProperties(inner)]))
}
