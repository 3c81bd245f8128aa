/**
 * Retries or restarts many runs that have ended, and keeps the order of each ordered queue among them.
 *
 * A run that starts again joins the end of its queue, and its start returns once it has a place. So the runs of one queue are
 * started one by one, in the order of their first starts.
 *
 * Ordering them by their ends would not do, because waiting runs are cancelled in any order. The caller stores nothing,
 * so a second call finishes an interrupted one.
 */

import { HoldfastError } from '../../../common/base/errors.js'
import { type MessagePosition, parseMessageId } from '../../model/entity/messages/message.js'
import { isOrdered, limiterIdOf } from '../../model/limit/protocol.js'
import type { RunFilter, RunSummary } from '../../model/workflow/api/run-types.js'
import type { RunStatus } from '../../model/workflow/api/types.js'
import { isJoiningQueue } from '../../model/workflow/state/permit-state.js'
import type { FirstStart, RunState } from '../../model/workflow/state/run.js'
import { firstStartOfRun } from '../storage/inspect/first-start.js'
import { readRun, searchRuns, selectOpenRuns } from '../storage/inspect/runs.js'
import { type BulkChange, forEachConcurrently, undefinedUnlessOutage } from './bulk-change.js'

const JOIN_POLL_MS = 100

type EndedFilter = Omit<RunFilter, 'workflow'> & { readonly status: RunStatus }

interface Selection {
  readonly unordered: string[]
  /** The runs of each ordered queue, by the id of its limiter. */
  readonly queues: Map<string, RunSummary[]>
}

/** The `FirstStart` of a run, in the form by which runs are sorted. */
interface ParsedStart {
  readonly id: string
  readonly timeMs: number
  /** Set if a message has started the run. */
  readonly message?: MessagePosition & { readonly sender: string }
}

export async function repeatInOrder(change: BulkChange, filter: EndedFilter): Promise<void> {
  const { unordered, queues } = await select(change, filter)
  const sequences = unordered.map((id) => [id])
  if (queues.size > 0) {
    // A limit selects the newest runs. Each queue keeps its share of them, but fills it with its first runs.
    const whole = filter.limit === undefined ? queues : (await select(change, { ...filter, limit: undefined })).queues
    const candidates = [...queues.keys()].flatMap((queue) => whole.get(queue) ?? [])
    const starts = await readFirstStarts(change, candidates)
    for (const [queue, { length }] of queues) {
      const ids = inStartOrder((whole.get(queue) ?? []).map(({ id }) => starts.get(id)!))
      sequences.push(ids.slice(0, length))
    }
    await awaitEarlierRepeats(change, queues, candidates)
  }
  await forEachConcurrently(sequences, (ids) => applyInTurn(change, ids))
}

/** No run goes after one that remains, because the next call would put that one behind it. */
async function applyInTurn(change: BulkChange, ids: readonly string[]): Promise<void> {
  for (const [at, id] of ids.entries()) {
    const isDone = await change.apply(id)
    if (!isDone) return change.leave(ids.length - at - 1)
  }
}

async function select(change: BulkChange, filter: EndedFilter): Promise<Selection> {
  const runs = await Array.fromAsync(searchRuns(change.context.db, change.workflow, [filter.status], filter))
  change.select(runs)
  const selection: Selection = { unordered: [], queues: new Map() }
  await forEachConcurrently(runs, async (summary) => {
    const queue = queueOf(await maybeReadRun(change, summary.id))
    if (queue === undefined) selection.unordered.push(summary.id)
    else selection.queues.getOrInsert(queue, []).push(summary)
  })
  return selection
}

async function readFirstStarts(change: BulkChange, runs: readonly RunSummary[]): Promise<Map<string, ParsedStart>> {
  const starts = new Map<string, ParsedStart>()
  const { db } = change.context
  await forEachConcurrently(runs, async ({ id, updatedAt }) => {
    const run = await maybeReadRun(change, id)
    const start = run && (await firstStartOfRun(db, change.keyOf(id), run).catch(undefinedUnlessOutage))
    starts.set(id, parseStart(id, start ?? { timeMs: updatedAt }))
  })
  return starts
}

function parseStart(id: string, { timeMs, messageId }: FirstStart): ParsedStart {
  if (messageId === undefined) return { id, timeMs }
  const { type, id: senderId, ...position } = parseMessageId(messageId)
  return { id, timeMs, message: { sender: `${type}/${senderId}`, ...position } }
}

/**
 * Sorts by time. But the starts of one entity race to their shards, so they then trade places among themselves, to stand in
 * the order in which they were sent.
 */
function inStartOrder(starts: readonly ParsedStart[]): string[] {
  const byTime = starts.toSorted((a, b) => a.timeMs - b.timeMs)
  const bySender = new Map<string, (MessagePosition & { readonly id: string })[]>()
  for (const { id, message } of byTime) if (message) bySender.getOrInsert(message.sender, []).push({ id, ...message })
  // The first message of each sender comes last, so that `pop` takes it first.
  for (const sent of bySender.values()) sent.sort((a, b) => b.revision - a.revision || b.position - a.position)
  return byTime.map(({ id, message }) => (message === undefined ? id : bySender.get(message.sender)!.pop()!.id))
}

/**
 * An earlier call may have been interrupted after it had started a run again, but before that run had its place. The next
 * run of that queue could overtake it on the way to the limiter, so this waits for the place.
 */
async function awaitEarlierRepeats(
  change: BulkChange,
  queues: Selection['queues'],
  ended: readonly RunSummary[],
): Promise<void> {
  const { db, clock, timeoutMs } = change.context
  const since = ended.reduce((min, { updatedAt }) => Math.min(min, updatedAt), Number.MAX_SAFE_INTEGER)
  const untilMs = clock.monotonicMs() + timeoutMs
  const open = await selectOpenRuns(db, change.workflow, { status: 'running', since })
  await forEachConcurrently(open, async ({ id }) => {
    for (let run = await maybeReadRun(change, id); isJoiningQueue(run); run = await maybeReadRun(change, id)) {
      const queue = queueOf(run)
      if (queue === undefined || !queues.has(queue)) return
      if (clock.monotonicMs() > untilMs) throw notQueuedError(`${change.workflow.type}/${id}`, queue)
      await new Promise<void>((resolve) => clock.setTimer(JOIN_POLL_MS, resolve))
    }
  })
}

function notQueuedError(run: string, queue: string): HoldfastError {
  const problem = `nothing was changed, because ${run} still waits for its place in ${queue}, and could be overtaken`
  const advice = 'repeat this once it has one: see holdfast outbox list'
  return new HoldfastError('UNAVAILABLE', `${problem}; ${advice}`, { mayHaveBeenApplied: false })
}

function maybeReadRun(change: BulkChange, id: string): Promise<RunState | undefined> {
  return readRun(change.context.db, change.keyOf(id)).catch(undefinedUnlessOutage)
}

function queueOf(run: RunState | undefined): string | undefined {
  const ordered = run?.limits?.find(isOrdered)
  return run && ordered && limiterIdOf(ordered, run.fairnessKey)
}
