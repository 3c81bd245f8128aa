/**
 * Lets a run find out for certain whether a step of `ctx.transaction` has committed (decision 0083). This is the side
 * of the host that owns the run; a worker runs the transaction.
 *
 * A transaction step has an intent row exactly while it is running. So by the time that the step is in doubt, nothing
 * can commit any more, and the result row tells whether something has.
 */
import { HandlerContext } from '../../entity/context.js'
import { type EntityKey, elementsInIndex, keys, type RowKey } from '../../entity/rows.js'
import { encode } from '../../entity/values/values.js'
import type { RunContext } from '../reducers/context.js'
import { asKind, type RunState } from '../state/run.js'
import type { StepState, TransactionStep } from '../state/step.js'
import { requiredIntentOf } from '../state/step-groups.js'
import { indexOf } from '../state/step-index.js'

/** Identifies a transaction step. Step numbers are never reused, not even after the function has continued as new. */
export interface IntentId {
  readonly run: EntityKey
  readonly startedAt: number
  readonly node: number
}

/** The result row holds a `SizedValue`. Unlike all other rows of a shard, it is written by a worker. */
export function intentKey({ run, startedAt, node }: IntentId, row: 'intent' | 'result'): RowKey {
  return keys.index(run.shard, 'intents', run.id, startedAt, node, row)
}

export interface IntentKey {
  readonly id: string
  readonly startedAt: number
  readonly node: number
  readonly kind: 'intent' | 'result'
}

export function parseIntentKey(key: RowKey): IntentKey {
  const [id, startedAt, node, kind] = elementsInIndex<[string, number, number, IntentKey['kind']]>(key)
  return { id, startedAt, node, kind }
}

/** Writes and deletes rows, in the commit that starts or ends an attempt. */
export function syncIntents(ctx: RunContext, run: RunState): void {
  for (const step of indexOf(run).members('withStaleIntent')) {
    const intent = requiredIntentOf(asKind('transaction', step))
    writeRows(ctx, run, step, intent)
    ctx.emit('intentChanged', { node: step.number, intent })
  }
}

/** Deletes the rows of a step that a restart removes. It cannot commit afterwards, but may have committed before. */
export function discardIntent(ctx: RunContext, run: RunState, step: StepState): void {
  if (step.kind === 'transaction' && step.intent !== 'none') writeRows(ctx, run, step, 'none')
}

function writeRows(ctx: RunContext, run: RunState, step: StepState, intent: TransactionStep['intent']): void {
  const sender = HandlerContext.senderOf(ctx)
  const id = { run: sender.key, startedAt: run.startedAt, node: step.number }
  const write = (row: 'intent' | 'result', value: Uint8Array | null) =>
    sender.write({ key: intentKey(id, row), value, dedupKey: `${row} ${id.startedAt} ${id.node} ${ctx.id}` })
  write('intent', intent === 'open' ? encode(true) : null)
  if (intent === 'none') write('result', null)
}
