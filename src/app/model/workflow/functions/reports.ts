/**
 * The owner's side of a function's job: what it tells the job, and how it turns the job's reports into events and
 * journal rows. See decision 0083.
 */
import { HandlerContext } from '../../entity/context.js'
import { decode, encode } from '../../entity/values.js'
import { availableBytesOf, type RunContext, requireRun } from '../commands.js'
import { outcomeOf } from '../compensation.js'
import { withEffects } from '../effects.js'
import { CHILDREN_MAX, isAction, NODES_MAX } from '../graph.js'
import { isCurrentJob, type JobReport, recordReport, reportToRecord } from '../jobs.js'
import { permitBytesOf } from '../permit-state.js'
import { unreportedStarts } from '../permits.js'
import {
  FUNCTION_NODE,
  type FunctionState,
  hasCompensation,
  inputValues,
  isFinished,
  mayHaveOutput,
  type NodeState,
  nodesOf,
  type RunState,
  stepErrorOf,
} from '../run.js'
import { nodeOf } from '../run-views.js'
import type { JournalTurn, StepFailure } from '../types.js'
import { journalOf } from './effects.js'
import { type JournalEntry, journalKeys, type StoredOutcome, type StoredTurn } from './journal.js'
import type {
  FaultReport,
  FunctionReply,
  FunctionReport,
  FunctionStart,
  InlineAttempt,
  TurnActions,
  TurnReport,
} from './protocol.js'
import { hasWork, isRunningInline, needsFirstTurn } from './state.js'

export function functionStartOf(run: RunState, claimId: string): FunctionStart {
  const state = run.function!
  const ready = readyOutcomes(run, state)
  // The row of a spilled value may not be committed yet, so its outcome waits for the reply to the first report.
  const spilled = ready.findIndex(({ isSpilled }) => isSpilled)
  const { round, entries } = state
  const call = { input: roundInputOf(run), failsOnUncaught: run.onFailure === 'fail' }
  return { claimId, ...call, round, entries, ready: spilled < 0 ? ready : ready.slice(0, spilled) }
}

export function roundInputOf(run: RunState): unknown {
  const values = inputValues(run, run.nodes[FUNCTION_NODE]!)
  return values.length === 0 ? run.input : values[0]
}

/**
 * Decides whether a report comes from the one job that may append to the journal.
 *
 * A job becomes that one with its first report. It may have been dispatched from a state that was never committed, so
 * only the claim that dispatched it can accept that report. `claimId` is null if another worker has taken its place.
 */
export function classifyReport(
  run: RunState | undefined,
  report: FunctionReport,
  claimId: string | null,
): 'new' | 'repeated' | 'fenced' {
  if (!isCurrentJob(run, report.jobId)) return 'fenced'
  const { job, entries } = run!.function!
  if (job === undefined)
    return report.sequence === 1 && report.claimId === claimId && report.entries === entries ? 'new' : 'fenced'
  if (job.host !== report.host || job.serial !== report.serial) return 'fenced'
  return report.sequence > job.sequence ? 'new' : 'repeated'
}

/** Whether a report about an inline step comes from another host than the one that runs the function now. */
export function isStrayInlineReport(run: RunState | undefined, { jobId, host }: JobReport): boolean {
  return run?.nodes[jobId.node]?.spec.type === 'step' && run.function!.job?.host !== host
}

/** Whether a new report only asks for work, and so needs no commit. */
export function isPoll(run: RunState, { state, results, turns }: FunctionReport): boolean {
  return run.function!.job !== undefined && state === 'busy' && results.length + turns.length === 0
}

/** Records the results of inline steps by the rules for tasks. Returns the steps that they have completed. */
export function recordResults(ctx: RunContext, results: readonly Uint8Array[], isSuperseded: boolean): Set<number> {
  const completed = new Set<number>()
  for (const bytes of results) {
    const run = requireRun(ctx)
    const report = reportToRecord(run, decode<JobReport>(bytes), isSuperseded)
    if (report === null) continue
    recordReport(ctx, report)
    const { node } = report.jobId
    if (report.outcome.type === 'completed' && run.nodes[node]?.status === 'completed') completed.add(node)
  }
  return completed
}

/** Records a new report. Returns which limit a turn would have exceeded, if any. */
export function recordFunctionReport(ctx: RunContext, report: FunctionReport): string | undefined {
  const { jobId, host, serial, sequence, fault } = report
  const run = requireRun(ctx)
  ctx.emit('jobReported', { host, serial, sequence })
  const completed = recordResults(ctx, report.results, false)
  const refusal = report.turns.length === 0 ? undefined : withEffects(ctx, () => recordTurns(ctx, report, completed))
  // A job that is told of a refusal reports it as its fault.
  if (report.state === 'busy' || refusal !== undefined || !isCurrentJob(run, jobId)) return refusal
  const hasMoreWork = run.stop === undefined && hasWork(run, run.function!)
  if (report.state === 'idle' && hasMoreWork) return refusal
  if (fault !== undefined) recordFault(ctx, report, fault)
  else withEffects(ctx, () => ctx.emit('jobEnded', { at: ctx.nowMs }))
  return refusal
}

export function replyTo(run: RunState, { jobId }: FunctionReport, refusal?: string): FunctionReply {
  const state = run.function!
  if (!isCurrentJob(run, jobId)) {
    const isSuspended = run.stop === undefined && !isFinished(run.status)
    return { entries: state.entries, work: null, ...(isSuspended && { isSuspended }) }
  }
  const attempts = nodesOf(run)
    .filter(isRunningInline)
    .map((node) => attemptOf(run, node))
  const work = { ready: readyOutcomes(run, state), attempts, isStopping: run.stop !== undefined }
  return { entries: state.entries, work, ...(refusal && { refusal }) }
}

/** Returns the part of a turn that a replay compares, or needs to answer `ctx.patched`. */
export function journalTurnOf(at: number, { steps, patches, ending }: TurnActions): Omit<JournalTurn, 'outcome'> {
  return {
    at,
    steps: steps.map(({ name, spec, hash }) => ({
      name,
      type: spec.type as JournalTurn['steps'][number]['type'],
      ...(hash && { hash }),
      ...(spec.isTransaction && { isTransaction: true }),
      ...(spec.compensates !== undefined && { compensates: steps[spec.compensates]!.name }),
    })),
    ...(patches.length > 0 && { patches }),
    ...(ending && { ending: ending.type }),
  }
}

/** Commits turns until one is not based on the outcome that the run has recorded, or would exceed a limit. */
function recordTurns(ctx: RunContext, report: FunctionReport, completed: ReadonlySet<number>): string | undefined {
  const run = requireRun(ctx)
  const state = run.function!
  const entries: StoredTurn[] = []
  let refusal: string | undefined
  for (const turn of report.turns) {
    const delivered = turn.node === undefined ? undefined : run.nodes[turn.node]
    const isReady = turn.node === undefined ? needsFirstTurn(state) : delivered?.delivery === 'ready'
    const isOpen = run.stop === undefined && isCurrentJob(run, report.jobId)
    if (!isOpen || !isReady || (turn.isEarly && !completed.has(turn.node!))) break
    refusal = limitExceededBy(run, turn, delivered)
    if (refusal !== undefined) break
    entries.push(Object.assign(journalTurnOf(turn.at, turn), delivered && deliveryOf(ctx, run, delivered)))
    const { node, ending } = turn
    const steps = turn.steps.map(({ name, spec, bytes }) => ({
      name,
      spec,
      bytes: bytes + permitBytesOf(spec, run.fairnessKey),
    }))
    ctx.emit('resumed', {
      at: ctx.nowMs,
      ...(node !== undefined && { node }),
      ...(steps.length > 0 && { steps }),
      ...(ending && { ending }),
    })
  }
  if (entries.length > 0) appendEntries(ctx, run, entries)
  return refusal
}

function deliveryOf(
  ctx: RunContext,
  run: RunState,
  node: NodeState,
): Pick<StoredTurn, 'outcome' | 'shown' | 'hasOutput'> {
  const outcome = readyOutcomeOf(run.function!, node)
  const output = mayHaveOutput(run, node) ? ({ hasOutput: true } as const) : undefined
  const { spec, status, count, isUncertain, hasLateResult, startedAt, updatedAt } = node
  const isPlain = spec.type === 'step' && status === 'completed' && count === 0 && !isUncertain && !hasLateResult
  if (isPlain) return { outcome, shown: [startedAt!, updatedAt, node.askedAfter ?? null], ...output }
  const { value: _, ...shown } = nodeOf(HandlerContext.senderOf(ctx).name, run, node.number!)
  return { outcome, shown, ...output }
}

/** Writes the row for entries that the state already counts. */
export function appendEntries(ctx: RunContext, run: RunState, entries: readonly JournalEntry[]): void {
  const state = run.function!
  const key = journalKeys.entries(journalOf(ctx, run, state), state.entries - entries.length)
  HandlerContext.senderOf(ctx).write({ key, value: encode(entries) })
}

function limitExceededBy(run: RunState, { steps, ending }: TurnReport, delivered?: NodeState): string | undefined {
  if (ending?.type === 'failed' || (steps.length === 0 && ending === undefined)) return undefined
  const leaving = delivered !== undefined && !hasCompensation(run, delivered) ? delivered : undefined
  const staying = nodesOf(run).filter((node) => node !== leaving && node.number !== FUNCTION_NODE)
  const what = steps.length > 0 ? `the step ${steps.at(-1)!.name}` : 'its result'
  // The number of retained steps has its own limit.
  const held = staying.filter((node) => node.delivery !== 'delivered').length + steps.length
  if (held > NODES_MAX) {
    const problem = `with ${what}, the function would have ${held} open steps and compensations`
    return `${problem}; expected at most ${NODES_MAX}: use ctx.map, or start the steps in batches`
  }
  const concurrency = [...staying, ...steps].reduce((sum, { spec }) => sum + (spec.concurrency ?? 0), 0)
  if (concurrency > CHILDREN_MAX)
    return `with ${what}, the function's maps would have a total concurrency of ${concurrency}; expected at most ${CHILDREN_MAX}`
  const bytes = steps.reduce(
    (sum, step) => sum + step.bytes + permitBytesOf(step.spec, run.fairnessKey),
    ending?.bytes ?? 0,
  )
  const available = availableBytesOf(run) + (leaving === undefined ? 0 : leaving.bytes + leaving.specBytes!)
  if (bytes <= available) return undefined
  const problem = `with ${what}, the function needs ${bytes} more bytes, but only ${available} are available in this run`
  return `${problem}; keep large data in the store and pass its key, or start fewer steps at once`
}

function recordFault(ctx: RunContext, report: FunctionReport, fault: FaultReport): void {
  const { uncaught, abandonsSteps, ...outcome } = fault
  const run = requireRun(ctx)
  // The placeholder that a restart has made for a step cannot be retried.
  const step = uncaught && nodesOf(run).find(({ name, spec }) => name === uncaught.step && isAction(spec))
  const isWithdrawn = uncaught?.withdraws !== undefined
  if (run.stop === undefined && step?.delivery === (isWithdrawn ? 'delivered' : 'ready')) {
    return withEffects(ctx, () => {
      ctx.emit('uncaught', { at: ctx.nowMs, node: step.number!, ...(isWithdrawn && { isWithdrawn }) })
      if (isWithdrawn) appendEntries(ctx, run, [{ withdraws: uncaught!.withdraws! }])
      ctx.emit('jobEnded', { at: ctx.nowMs })
    })
  }
  if (!abandonsSteps) ctx.emit('jobEnded', { at: ctx.nowMs, hasFailed: true })
  recordReport(ctx, { jobId: report.jobId, host: report.host, serial: report.serial, durationMs: 0, outcome })
}

function readyOutcomes(run: RunState, state: FunctionState): StoredOutcome[] {
  return state.ready.map((number) => readyOutcomeOf(state, run.nodes[number]!))
}

function readyOutcomeOf({ signals }: FunctionState, state: NodeState): StoredOutcome {
  const { name: step, spec, status, spilledBytes } = state
  const node = state.number!
  if (state.outcomeEntry !== undefined) return { step, node, bytes: 0, isSpilled: true, entry: state.outcomeEntry }
  if (isAction(spec) && status !== 'completed') return { step, node, bytes: 0, error: failureOf(state) }
  if (spilledBytes !== undefined) return { step, node, bytes: spilledBytes, isSpilled: true }
  const isSignal = spec.type === 'signal' && status === 'triggered'
  const { value, bytes } = isSignal ? signals.find(({ name }) => name === spec.target)! : state
  return value === undefined ? { step, node, bytes } : { step, node, bytes, value }
}

function failureOf(node: NodeState): StepFailure {
  return { ...stepErrorOf(node), mayHaveBeenApplied: outcomeOf(node).status !== 'failed' }
}

function attemptOf(run: RunState, node: NodeState): InlineAttempt {
  const { startedAt } = run
  const { name, jobNumber, execution, count, deferrals, progress } = node
  return {
    name,
    jobId: { startedAt, node: node.number!, jobNumber, execution },
    attempt: count + 1,
    ...(node.spec.limits && unreportedStarts(run, node.number).length > 0 && { reportsStart: true }),
    ...(deferrals !== undefined && { deferrals }),
    ...(progress && { progress: encode([progress.value]) }),
  }
}
