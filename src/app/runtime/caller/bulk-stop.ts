/**
 * Cancels or terminates many runs without starting any of them.
 *
 * A run that stops frees its permits and its slots at workers, and whatever waits for those begins. So a run is stopped only
 * after the selected runs that wait for something that it holds.
 *
 * A run does not record that a worker has taken its task, so the caller asks the run's owner. Pausing the app instead
 * would stop unrelated work, and an interrupted caller would leave it paused.
 */

import { HoldfastError } from '../../../common/base/errors.js'
import { awaitedLimitsOf } from '../../model/workflow/state/permit-state.js'
import { allSteps, isMainStep, type RunState } from '../../model/workflow/state/run.js'
import { isRunningTask } from '../../model/workflow/state/status.js'
import type { StepState } from '../../model/workflow/state/step.js'
import { readRun } from '../storage/inspect/runs.js'
import { type BulkChange, forEachConcurrently, undefinedUnlessOutage } from './bulk-change.js'

/** What a run holds and waits for. Each is named by the id of a limiter, or by the id of a task for a slot. */
interface Claims {
  readonly id: string
  readonly held: readonly string[]
  readonly awaited: readonly string[]
  /** Whether a worker has a job of the run. */
  readonly isExecuting: boolean
}

export async function stopWaitersFirst(change: BulkChange, ids: readonly string[]): Promise<void> {
  let remaining = ids
  while (remaining.length > 0) {
    const holders = await stopUnlessHolding(change, remaining)
    // The runs of that shard may wait for the holders, and would begin as soon as it has a host again.
    if (change.hasUnreachableShard) return change.leave(holders.length)
    const next = new Set(nextToStop(holders).map(({ id }) => id))
    await forEachConcurrently([...next], (id) => change.apply(id))
    remaining = holders.map(({ id }) => id).filter((id) => !next.has(id))
  }
}

/** Stops each run that holds nothing, right after reading it, so that the decision is fresh. Returns the other runs. */
async function stopUnlessHolding(change: BulkChange, ids: readonly string[]): Promise<Claims[]> {
  const holders: Claims[] = []
  await forEachConcurrently(ids, async (id) => {
    const claims = await change.attempt(id, () => readClaims(change, id))
    if (claims === undefined) return
    if (claims.held.length > 0) holders.push(claims)
    else await change.apply(id)
  })
  return holders
}

/**
 * Returns the holders for which no other one waits, or all of them if they wait for each other in a cycle. Those that are
 * executing come last, because a host's memory and its subprocesses are shared by all tasks, and no claim names them.
 */
function nextToStop(holders: readonly Claims[]): readonly Claims[] {
  const waiters = new Map<string, number>()
  for (const name of holders.flatMap(({ awaited }) => awaited)) waiters.set(name, (waiters.get(name) ?? 0) + 1)
  const isAwaitedByOthers = ({ held, awaited }: Claims) =>
    held.some((name) => (waiters.get(name) ?? 0) > (awaited.includes(name) ? 1 : 0))
  const unawaited = holders.filter((holder) => !isAwaitedByOthers(holder))
  const candidates = unawaited.length > 0 ? unawaited : holders
  const idle = candidates.filter(({ isExecuting }) => !isExecuting)
  return idle.length > 0 ? idle : candidates
}

async function readClaims(change: BulkChange, id: string): Promise<Claims> {
  const run = await readRun(change.context.db, change.keyOf(id)).catch(undefinedUnlessOutage)
  if (run === undefined) return { id, held: [], awaited: [], isExecuting: false }
  const ready = allSteps(run).filter(isRunningTask)
  const reported = ready.length === 0 ? [] : await readStepsAtWorkers(change, id)
  const isAtWorker = (step: StepState) => reported?.includes(step.number) ?? mayBeAtWorker(run, step)
  const executing = ready.filter(isAtWorker).map(({ spec }) => spec.target)
  const queued = ready.filter((step) => !isAtWorker(step)).map(({ spec }) => spec.target)
  const permits = permitClaimsOf(run)
  return {
    id,
    held: [...new Set([...permits.held, ...executing])],
    awaited: [...new Set([...permits.awaited, ...queued])],
    isExecuting: executing.length > 0,
  }
}

function permitClaimsOf(run: RunState): Pick<Claims, 'held' | 'awaited'> {
  const granted = (run.permits ?? []).filter(({ grant }) => grant !== undefined)
  return { held: granted.map(({ limit }) => limit), awaited: awaitedLimitsOf(run) }
}

/**
 * A run does not record when a worker takes one of its tasks, so this asks its owner. Returns undefined if the owner cannot
 * be asked, as when this caller lacks the permission.
 */
async function readStepsAtWorkers({ context, workflow }: BulkChange, id: string): Promise<number[] | undefined> {
  try {
    const request = { op: 'stepsAtWorkers', type: workflow.type, id } as const
    return (await context.requests.query(request, context.timeoutMs).promise) as number[]
  } catch (error) {
    if (error instanceof HoldfastError && error.code === 'PERMISSION_DENIED') return undefined
    return undefinedUnlessOutage(error)
  }
}

/** The run's state shows whether a workflow function has begun a job. Any other task may have. */
function mayBeAtWorker(run: RunState, step: StepState): boolean {
  return !isMainStep(run, step) || run.function?.job !== undefined
}
