/** What a run does about its workers. A job is one attempt at a task; several hosts may run copies of it. */
import { lackOfRoom, type RunTurn, runOf, timed } from './commands.js'
import { inputValue, type Node, type Run, type Valued } from './run.js'

const PAUSE_MS = { first: 1_000, last: 60_000 }
/** A task that ends its process would else take one host after the other with it, for ever. */
const LOSSES_MAX = 10

/** Tells a job from all others of runs with this id. */
export interface JobId {
  readonly startedAt: number
  readonly node: number
  readonly jobNumber: number
  readonly execution: number
}

export type Ending =
  | ({ readonly type: 'completed' } & Valued)
  /** A result after the time-out, or after the job was aborted. */
  | ({ readonly type: 'late'; readonly error: string } & Valued)
  | { readonly type: 'failed'; readonly error: string; readonly maxAttempts: number }
  | { readonly type: 'skipped'; readonly error: string }

export interface Report {
  readonly jobId: JobId
  readonly host: string
  readonly durationMs: number
  readonly ending: Ending
}

export function isWanted(run: Run | undefined, { startedAt, node, jobNumber }: JobId): boolean {
  return run?.startedAt === startedAt && run.nodes[node]?.status === 'running' && run.nodes[node].jobNumber === jobNumber
}

export function argumentsOf(run: Run, { spec }: Node): unknown[] {
  return spec.inputs.filter((input) => !('after' in input)).map((input) => inputValue(run, input))
}

/** Whether a report takes a step. Late errors do not, nor do copies of the report that has completed the task. */
export function isNews(run: Run | undefined, { jobId, ending }: Report): boolean {
  const node = run?.startedAt === jobId.startedAt ? run.nodes[jobId.node] : undefined
  if (node === undefined) return false
  if (ending.type === 'late' || isWanted(run, jobId)) return true
  return ending.type === 'completed' && (node.jobNumber !== jobId.jobNumber || node.status !== 'completed')
}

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
      const error = ending.type === 'late' ? ending.error : 'the result is no longer wanted'
      return t.emit('discarded', { ...about, execution: jobId.execution, value, error })
    }
    const lack = lackOfRoom(run, node, bytes)
    if (lack === null) t.emit('completed', { at: t.nowMs, node: jobId.node, host, durationMs, value, bytes })
    else t.emit('failed', { ...about, error: `${lack.code}: ${lack.message}`, dueAt: null })
  })
}

/** Before a job that may have been started already is handed out. */
export function reassign(t: RunTurn, node: number, why: string): void {
  const about = { at: t.nowMs, node }
  if (runOf(t).nodes[node]!.losses < LOSSES_MAX) return t.emit('reassigned', { ...about, error: why })
  const error = `it was lost with its host more than ${LOSSES_MAX} times; it may be what ends or blocks them`
  t.emit('failed', { ...about, error, dueAt: null })
}

export function markUnserved(t: RunTurn, node: number): void {
  t.emit('noWorker', { at: t.nowMs, node, error: unservedText(runOf(t).nodes[node]!) })
}

export function unservedText({ spec }: Node): string {
  return `no host runs the task ${spec.of}; it goes on once one has it in open(db, { runs })`
}
