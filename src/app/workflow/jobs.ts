/**
 * Turns the reports of workers into events of a run. A job is one attempt at a task. After a failover, several workers
 * may be running copies of the same job, and only one result is accepted.
 */
import { lackOfRoom, type RunTurn, runOf, timed } from './commands.js'
import { inputValue, type Node, type Run, type Valued } from './run.js'

const PAUSE_MS = { first: 1_000, last: 60_000 }
/**
 * How often a job is reassigned before its task is sidelined. Otherwise a task that crashes its process would kill
 * hosts forever.
 */
const LOSSES_MAX = 10

/** Identifies a job within a run. `startedAt` distinguishes the run from deleted earlier runs with the same id. */
export interface JobId {
  readonly startedAt: number
  readonly node: number
  readonly jobNumber: number
  readonly execution: number
}

export type Ending =
  | ({ readonly type: 'completed' } & Valued)
  /** The handler returned after it had timed out or been aborted. */
  | ({ readonly type: 'late'; readonly error: string } & Valued)
  | { readonly type: 'failed'; readonly error: string; readonly maxAttempts: number }
  | { readonly type: 'skipped'; readonly error: string }

export interface Report {
  readonly jobId: JobId
  readonly host: string
  readonly durationMs: number
  readonly ending: Ending
}

/** Whether the run is still waiting for this job. */
export function isWanted(run: Run | undefined, { startedAt, node, jobNumber }: JobId): boolean {
  return run?.startedAt === startedAt && run.nodes[node]?.status === 'running' && run.nodes[node].jobNumber === jobNumber
}

export function argumentsOf(run: Run, { spec }: Node): unknown[] {
  return spec.inputs.filter((input) => !('after' in input)).map((input) => inputValue(run, input))
}

/**
 * Whether a report should be committed. Failures of obsolete jobs are ignored, and so are duplicates of the report that
 * completed the task.
 */
export function isNews(run: Run | undefined, { jobId, ending }: Report): boolean {
  const node = run?.startedAt === jobId.startedAt ? run.nodes[jobId.node] : undefined
  if (node === undefined) return false
  if (ending.type === 'late' || isWanted(run, jobId)) return true
  return ending.type === 'completed' && (node.jobNumber !== jobId.jobNumber || node.status !== 'completed')
}

/** Emits the event for a job's outcome, and schedules a retry if the task failed and has attempts left. */
export function takeReport(t: RunTurn, { jobId, host, durationMs, ending }: Report): void {
  const run = runOf(t)
  const node = run.nodes[jobId.node]!
  const about = { at: t.nowMs, node: jobId.node, host, durationMs }
  timed(t, () => {
    if (ending.type === 'skipped') return t.emit('skipped', { ...about, ...(ending.error && { error: ending.error }) })
    if (ending.type === 'failed') {
      const pauseMs = Math.min(PAUSE_MS.last, PAUSE_MS.first * 2 ** node.count)
      const dueAt = node.count + 1 < ending.maxAttempts ? t.nowMs + pauseMs : null
      return t.emit('failed', { ...about, error: ending.error, dueAt })
    }
    const { value, bytes } = ending
    if (ending.type === 'late' || !isWanted(run, jobId)) {
      const error = ending.type === 'late' ? ending.error : 'the result is no longer needed'
      return t.emit('discarded', { ...about, execution: jobId.execution, value, error })
    }
    const lack = lackOfRoom(run, node, bytes)
    if (lack === null) t.emit('completed', { at: t.nowMs, node: jobId.node, host, durationMs, value, bytes })
    else t.emit('failed', { ...about, error: `${lack.code}: ${lack.message}`, dueAt: null })
  })
}

/**
 * Records that a job which may already have started is being dispatched again, or sidelines its task if that has
 * happened too often.
 */
export function reassign(t: RunTurn, node: number, why: string): void {
  const about = { at: t.nowMs, node }
  if (runOf(t).nodes[node]!.losses < LOSSES_MAX) return t.emit('reassigned', { ...about, error: why })
  const error = `the task was lost with its host more than ${LOSSES_MAX} times; check whether it crashes or blocks the process`
  t.emit('failed', { ...about, error, dueAt: null })
}

export function markUnserved(t: RunTurn, node: number): void {
  t.emit('noWorker', { at: t.nowMs, node, error: unservedText(runOf(t).nodes[node]!) })
}

export function unservedText({ spec }: Node): string {
  return `no worker for task ${spec.of}; the run continues once a host lists it in createApp(db, { tasks })`
}
