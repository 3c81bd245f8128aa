/** The signals of a workflow function, which are queued until it reads them. */

import { formatArgument } from '../../../../common/base/arguments.js'
import { ValidationError } from '../../../../common/base/schema.js'
import { expectName } from '../../entity/definition.js'
import { hash } from '../../entity/rows.js'
import { encode } from '../../entity/values.js'
import { childIdFrom } from '../child-protocol.js'
import { expectActive, type RunContext, rejection, requireRun, sizeOf } from '../commands.js'
import type { SignalKey } from '../run.js'

const AT_ADVICE = 'a workflow function takes no scheduled signals; use ctx.sleep in it'
const UNREAD_MAX = { signals: 1_000, bytes: 128 * 1024 }

interface Signal {
  readonly name: string
  /** The data as it was sent, and as its schema has parsed it. */
  readonly data: unknown
  readonly value: unknown
  readonly atMs: number | undefined
  readonly idempotencyKey: string | undefined
}

/** A full queue rejects the signal. A message that waited for room would block a later `cancel` from the same sender. */
export function queueSignal(ctx: RunContext, { name, data, value, atMs, idempotencyKey }: Signal): void {
  const run = requireRun(ctx)
  const { signals, signalKeys, ending } = run.function!
  expectName('the name of the signal', name)
  if (atMs) throw new ValidationError(`the signal ${name}`, [{ path: ['at'], message: AT_ADVICE }])
  const key = idempotencyKey === undefined ? undefined : keyOf(name, idempotencyKey, data)
  const earlier = key && signalKeys?.find(([id]) => id === key[0])
  if (earlier !== undefined) {
    if (earlier[1] === key![1]) return
    const problem = `the idempotency key ${formatArgument(idempotencyKey)} was used for a signal ${name} with other data`
    throw rejection('ALREADY_SIGNALED', `${problem}; use a new key for each signal`)
  }
  expectActive(ctx, run, `signal ${name} is too late`)
  if (ending?.type === 'returned') throw rejection('FINISHED', `${ctx.id} has returned, so signal ${name} is too late`)
  const bytes = sizeOf(`the signal ${name}`, [name, value])
  const unreadBytes = signals.reduce((sum, each) => sum + each.bytes, bytes)
  if (signals.length >= UNREAD_MAX.signals || unreadBytes > UNREAD_MAX.bytes) {
    const problem = `${ctx.id} would have ${signals.length + 1} unread signals of ${unreadBytes} bytes`
    const expected = `expected at most ${UNREAD_MAX.signals} signals and ${UNREAD_MAX.bytes} bytes`
    throw rejection('TOO_MANY_SIGNALS', `${problem}; ${expected}: send less data, or wait until it has read some`)
  }
  ctx.emit('signalQueued', { at: ctx.nowMs, name, value, bytes, ...(key && { key }) })
}

function keyOf(name: string, idempotencyKey: string, data: unknown): SignalKey {
  return [childIdFrom(`${name}/${idempotencyKey}`), hash(encode([data]).join())]
}
