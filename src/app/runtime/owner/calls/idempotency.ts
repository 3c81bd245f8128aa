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
import { hasRulesOf09 } from '../../../model/entity/app-format.js'
import type { Outcome } from '../../../model/entity/calls/outcome.js'
import { mayBeUndone } from '../../../model/entity/lifecycle/undone.js'
import type { Call, EntityMachine, Transition } from '../../../model/entity/machine.js'
import { type EntityKey, entityName, keys, NO_VALUE, type RowKey, type RowWrite } from '../../../model/entity/rows.js'
import { decode, decodeArguments, encode } from '../../../model/entity/values/values.js'
import { IDEMPOTENT_CALL_PREFIX, RECORDED_CALL_PREFIX } from '../../base/messages.js'
import type { ShardDriver } from '../driver.js'
import { withHashedId } from '../erasure/tombstones.js'
import type { LogPosition } from './recent-calls.js'

/** 96 bits in base64. */
const HASH_LENGTH = 16
/** The CLI recognizes a reused key by this beginning of the message, also from hosts of other releases. */
export const REUSED_KEY = 'the idempotency key was already used'

type ArgumentRules = Pick<ShardDriver<unknown>, 'essentialArguments'> | null

/** What the log or an idempotency record says about an earlier call with the same id. */
export interface EarlierCall {
  /** An encoded `Outcome`. */
  readonly outcome: Uint8Array
  readonly argsHash?: string | undefined
  /** The commit of the call. Receipts lack it, and so do the records that 0.8.0 or an erasure has written. */
  readonly commit?: LogPosition
}

/** Whether the call gets an idempotency record. Its key has no time at which a search of the log could stop. */
export function hasRecord({ id, needsRecord }: Pick<Call, 'id' | 'needsRecord'>): boolean {
  return needsRecord === true || !mayBeOnlyInLog({ id })
}

/** Whether an attempt of the call may have run without writing a record. See `Call.needsRecord`. */
export function mayBeOnlyInLog({ id }: Pick<Call, 'id'>): boolean {
  return !id.startsWith(RECORDED_CALL_PREFIX)
}

/** A record outlasts an erasure, so its key must not show the caller or the idempotency key. */
function recordIdOf(id: string): string {
  return mayBeOnlyInLog({ id }) ? RECORDED_CALL_PREFIX + createHash('sha256').update(id).digest('base64url') : id
}

export function recordKey({ shard, id }: EntityKey, callId: string): RowKey {
  return keys.index(shard, 'idempotency', id, callId)
}

/** Returns the idempotency record of a commit's call, and the entry that tells the log cleaner when to delete it. */
export function recordRows(
  { key: entity, limits }: EntityMachine,
  { revision, commit: { cause, timeMs } }: Transition,
  outcome: Uint8Array,
): RowWrite[] {
  assert(cause.kind === 'call', 'only a call has an idempotency record')
  const id = recordIdOf(cause.call.id)
  const record: EarlierCall = { outcome, argsHash: cause.call.argsHash, commit: { revision, timeMs } }
  return [
    { key: recordKey(entity, id), value: encode(record) },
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
  const places = [entity, withHashedId(entity)].map((each) => recordKey(each, recordIdOf(callId)))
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
  const problem = `${REUSED_KEY} for a call of ${call.name} with other arguments`
  const message = `${problem}; use a new key for a new call, and the same arguments for a retry`
  return encode({ failed: 'INVALID_ARGUMENT', message } satisfies Outcome)
}

/**
 * Returns an error for the retry of a call whose effect a restore has taken back, and otherwise null. Its first outcome
 * would claim that effect. Running it again would repeat its messages, which a restore does not take back.
 *
 * Without an idempotency key, a retry belongs to a call that was still open during the restore, and so came before it.
 */
export function undoneOutcome(machine: EntityMachine, call: Call, earlier: EarlierCall): Uint8Array | null {
  const { lastRestore, definition, key } = machine
  if (lastRestore === undefined || !call.id.startsWith(IDEMPOTENT_CALL_PREFIX) || !hasRulesOf09(definition)) return null
  const outcome = decode<Outcome>(earlier.outcome)
  const hadNoEffect = 'rejected' in outcome || 'failed' in outcome
  if (hadNoEffect || !mayBeUndone(lastRestore, earlier.commit)) return null
  const problem = `the call has already run, but ${entityName(key)} has been restored to a state that may lack its effect`
  const message = `${problem}; check the entity's state, and use a new key to make the call again`
  return encode({ failed: 'OUTCOME_UNKNOWN', message } satisfies Outcome)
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
