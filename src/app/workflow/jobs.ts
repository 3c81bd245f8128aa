/** What a run does about its workers. A job is one attempt at a task; several hosts may run copies of it. */
import { lackOfRoom, type RunTurn, runOf, timed } from './commands.js'
import { inputValue, type Node, type Run, type Valued } from './run.js'

const PAUSE_MS = { first: 1_000, last: 60_000 }
/** A task that ends its process would else take one host after the other with it, for ever. */
const LOSSES_MAX = 10

/** Tells a job from all others of runs with this id. */
export interface Attempt {
  readonly startedMs: number
  readonly node: number
  readonly attempt: number
  readonly execution: number
}

export type Ending =
  | ({ readonly is: 'completed' } & Valued)
  /** A result after the time-out, or after the job was aborted. */
  | ({ readonly is: 'late'; readonly error: string } & Valued)
  | { readonly is: 'failed'; readonly error: string; readonly tries: number }
  | { readonly is: 'declined'; readonly error: string }

export interface Report {
  readonly of: Attempt
  readonly host: string
  readonly tookMs: number
  readonly ending: Ending
}

export function isWanted(run: Run | undefined, { startedMs, node, attempt }: Attempt): boolean {
  return run?.startedMs === startedMs && run.nodes[node]?.is === 'running' && run.nodes[node].attempt === attempt
}

export function argumentsOf(run: Run, { spec }: Node): unknown[] {
  return spec.inputs.filter((input) => !('after' in input)).map((input) => inputValue(run, input))
}

/** Whether a report takes a step. Late errors do not, nor do copies of the report that has completed the task. */
export function isNews(run: Run | undefined, { of, ending }: Report): boolean {
  const node = run?.startedMs === of.startedMs ? run.nodes[of.node] : undefined
  if (node === undefined) return false
  if (ending.is === 'late' || isWanted(run, of)) return true
  return ending.is === 'completed' && (node.attempt !== of.attempt || node.is !== 'completed')
}

export function takeReport(t: RunTurn, { of, host, tookMs, ending }: Report): void {
  const run = runOf(t)
  const node = run.nodes[of.node]!
  const about = { at: t.nowMs, node: of.node, host, tookMs }
  timed(t, () => {
    if (ending.is === 'declined') return t.emit('declined', { ...about, ...(ending.error && { error: ending.error }) })
    if (ending.is === 'failed') {
      const pauseMs = Math.min(PAUSE_MS.last, PAUSE_MS.first * 2 ** node.count)
      const dueMs = node.count + 1 < ending.tries ? t.nowMs + pauseMs : null
      return t.emit('failed', { ...about, error: ending.error, dueMs })
    }
    const { value, bytes } = ending
    if (ending.is === 'late' || !isWanted(run, of)) {
      const error = ending.is === 'late' ? ending.error : 'the result is no longer wanted'
      return t.emit('discarded', { ...about, execution: of.execution, value, error })
    }
    const lack = lackOfRoom(run, node, bytes)
    if (lack === null) t.emit('completed', { at: t.nowMs, node: of.node, host, tookMs, value, bytes })
    else t.emit('failed', { ...about, error: `${lack.code}: ${lack.message}`, dueMs: null })
  })
}

/** Before a job that may have been started already is handed out. */
export function reassign(t: RunTurn, node: number, why: string): void {
  const about = { at: t.nowMs, node }
  if (runOf(t).nodes[node]!.losses < LOSSES_MAX) return t.emit('reassigned', { ...about, error: why })
  const error = `it was lost with its host more than ${LOSSES_MAX} times; it may be what ends or blocks them`
  t.emit('failed', { ...about, error, dueMs: null })
}

export function markUnserved(t: RunTurn, node: number): void {
  t.emit('unserved', { at: t.nowMs, node, error: unservedText(runOf(t).nodes[node]!) })
}

export function unservedText({ spec }: Node): string {
  return `no host runs the task ${spec.of}; it goes on once one has it in open(db, { runs })`
}
