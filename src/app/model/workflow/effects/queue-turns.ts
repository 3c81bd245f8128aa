/**
 * A run of a workflow with the option `queue` holds a permit, as under an ordered limit. But no limiter grants it. The
 * run's listing puts it into an index of its shard, whose owner gives the turn to the first run of each queue. So joining
 * and leaving a queue send no message, and take no commit of their own (decision 0090).
 */
import { HoldfastError } from '../../../../common/base/errors.js'
import type { HostedType } from '../../entity/app-format.js'
import { RejectedError } from '../../entity/calls/outcome.js'
import { HandlerContext } from '../../entity/context.js'
import { isQueue, type LimitSpec, limiterIdOf } from '../../limit/protocol.js'
import { describeForeignId, fitsQueue, idOfNameInQueue } from '../api/queue-ids.js'
import type { Graph } from '../graphs/graph.js'
import { type RunContext, requireRun } from '../reducers/context.js'
import { formatOfNewRun } from '../rows/run-format.js'
import { queuePermitOf } from '../state/permit-state.js'
import { keepsRulesOf09 } from '../state/run.js'

/**
 * The code of the rejection of a start whose id belongs to another shard. Its details have an `id` that fits. They must not
 * have the key, because the log keeps them under an id that no erasure would find.
 */
export const FOREIGN_ID = 'NOT_A_QUEUED_ID'

/** What a run learns from its shard's owner, through `Sender.driverData`. */
export interface QueueDelivery {
  readonly queues: {
    /** Whether the queue is known to have no run. */
    isEmpty(key: string): boolean
    /** Returns a higher number than that of any run which has joined a queue of the shard. */
    nextArrival(): number
  }
  /** See `PendingMessage.queue`. */
  readonly queueKey?: string | undefined
}

/** @throws HoldfastError `FAILED_PRECONDITION` while a host of 0.8.0 might still deliver the starts, in any order. */
export function expectFormatWithQueues(workflow: string, host: Partial<HostedType>): void {
  if (keepsRulesOf09(formatOfNewRun(host))) return
  const advice = 'upgrade all runners and hosts, and then run holdfast app finalize-upgrade'
  throw new HoldfastError(
    'FAILED_PRECONDITION',
    `${workflow} has a queue, which Holdfast 0.8 would not keep; ${advice}`,
  )
}

/** The queue of the run that a new one replaces. */
export interface EarlierQueue {
  /** Set for a run that is started over. */
  readonly earlierQueueKey?: string | undefined
  /** Set for a successor, whose start has been accepted long ago. */
  readonly predecessorQueueKey?: string | undefined
}

/**
 * Returns the graph of a run that begins now, with the queue that the run will join. A message has made its id for the
 * key that its sender has chosen, and a run that is started over for its earlier key. Those hold even if a deploy has
 * changed the key since. So does the key of a successor's predecessor, unless the id fits the new one.
 *
 * @throws RejectedError `FOREIGN_ID` if the queue is in another shard.
 */
export function withQueueOfStart<Built extends Graph>(ctx: RunContext, graph: Built, earlier: EarlierQueue): Built {
  const own = graph.limits?.find(isQueue)
  if (own === undefined) return graph
  const { definition } = HandlerContext.senderOf(ctx)
  expectFormatWithQueues(definition.type, definition)
  const chosen = earlier.earlierQueueKey ?? deliveryOf(ctx).queueKey ?? own.key
  const key = fitsId(ctx, chosen) ? chosen : (earlier.predecessorQueueKey ?? chosen)
  expectFitsId(ctx, key)
  return { ...graph, limits: graph.limits!.map((spec) => (spec === own ? { ...own, key } : spec)) }
}

/**
 * Refuses a start that joins an open run, if its successor would belong to a queue in another shard. `chooseKey` returns
 * undefined if this host lacks the version of the start.
 *
 * @throws RejectedError `FOREIGN_ID`
 */
export function expectQueueForSuccessor(ctx: RunContext, chooseKey: () => string | undefined): void {
  if (!requireRun(ctx).limits?.some(isQueue)) return
  const key = deliveryOf(ctx).queueKey ?? chooseKey()
  if (key !== undefined) expectFitsId(ctx, key)
}

function fitsId(ctx: RunContext, key: string): boolean {
  return fitsQueue({ id: ctx.id, key, shards: HandlerContext.senderOf(ctx).definition.shards })
}

function expectFitsId(ctx: RunContext, key: string): void {
  if (fitsId(ctx, key)) return
  const message = describeForeignId(HandlerContext.senderOf(ctx).definition.type, { id: ctx.id, key })
  throw new RejectedError('NOT_A_QUEUED_ID' satisfies typeof FOREIGN_ID, { message, id: idOfNameInQueue(key, ctx.id) })
}

/** Puts the run at the end of its queue. With `mayTakeTurn`, it gets the turn at once if the queue is empty. */
export function joinQueue(ctx: RunContext, spec: LimitSpec & { key: string }, { mayTakeTurn = false } = {}): void {
  const { queues } = deliveryOf(ctx)
  ctx.emit('permitRequested', { at: ctx.nowMs, limit: limiterIdOf(spec, '') })
  if (mayTakeTurn && queues.isEmpty(spec.key)) return takeTurn(ctx)
  const serial = requireRun(ctx).permitSerial!
  ctx.emit('permitQueued', { at: ctx.nowMs, serial, position: [0, 0, queues.nextArrival(), 0] })
}

export function takeTurn(ctx: RunContext): void {
  const { serial } = queuePermitOf(requireRun(ctx))!
  ctx.emit('permitGranted', {
    at: ctx.nowMs,
    serial,
    grant: { hasConcurrency: true, hasRate: false, since: ctx.nowMs },
  })
}

function deliveryOf(ctx: RunContext): QueueDelivery {
  return HandlerContext.senderOf(ctx).driverData as QueueDelivery
}
