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
import { describeForeignId, fitsQueue, idInQueue } from '../api/queue-ids.js'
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

/**
 * Returns the graph of a run that begins now, with the queue that the run will join. A message has made its id for the
 * key that its sender has chosen, and a run that is started over for its `earlierKey`. Those hold even if a deploy has
 * changed the key since.
 *
 * @throws RejectedError `FOREIGN_ID` if the queue is in another shard.
 */
export function withQueueOfStart<Built extends Graph>(ctx: RunContext, graph: Built, earlierKey?: string): Built {
  const own = graph.limits?.find(isQueue)
  if (own === undefined) return graph
  const { definition } = HandlerContext.senderOf(ctx)
  expectFormatWithQueues(definition.type, definition)
  const key = earlierKey ?? deliveryOf(ctx).queueKey ?? own.key
  if (!fitsQueue({ id: ctx.id, key, shards: definition.shards }))
    throw new RejectedError('NOT_A_QUEUED_ID' satisfies typeof FOREIGN_ID, {
      message: describeForeignId(definition.type, { id: ctx.id, key }),
      id: idInQueue(key, ctx.id),
    })
  return { ...graph, limits: graph.limits!.map((spec) => (spec === own ? { ...own, key } : spec)) }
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
