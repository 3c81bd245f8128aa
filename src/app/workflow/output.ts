/**
 * Decides whose chunks belong to a run's output (decision 0092). The chunks are rows beside the run's log. The state
 * only names each step's *writer*: the call of a handler whose chunks have followed the step's last reset.
 *
 * Invariant: if a step has a result, then its output since its last reset is all that the handler with that result has
 * written, and nothing else.
 */
import { HandlerContext } from '../entity/context.js'
import type { RunContext } from './commands.js'
import type { JobReport } from './jobs.js'
import type { OutputContent } from './output-rows.js'
import { type NodeState, nodesOf, numberOf, type OutputWriter, type RunEntityState, type RunState } from './run.js'

type ChildOutput = Omit<Extract<OutputContent, { type: 'child' }>, 'type'>

/** These events change no step, so the history omits them. */
export const outputReducers = {
  outputOpened({ run }: RunEntityState, { node, writer }: { node: number; writer: OutputWriter }): void {
    run!.nodes[node]!.writer = writer
    run!.hasOutput = true
  },
  outputReset({ run }: RunEntityState, { node }: { node: number; step: string }): void {
    delete run!.nodes[node]!.writer
  },
  childWrote({ run }: RunEntityState, _: ChildOutput): void {
    run!.hasOutput = true
  },
}

export function isOutputEvent(name: string): name is keyof typeof outputReducers {
  return Object.hasOwn(outputReducers, name)
}

/** Returns what an event of the run adds to its stream. */
export function outputOfEvent(name: string, data: unknown): OutputContent[] {
  if (name === 'outputReset') return [{ type: 'reset', step: (data as { step: string }).step }]
  return name === 'childWrote' ? [{ type: 'child', ...(data as ChildOutput) }] : []
}

/** The name under which a step appears in the stream. */
export function outputNameOf(_: RunState, node: NodeState): string {
  return node.name
}

export function isWriter({ writer }: NodeState, { host, serial }: Pick<JobReport, 'host' | 'serial'>): boolean {
  return writer?.host === host && writer.serial === serial
}

/** Whether the stream has all that the reporting handler has written. Otherwise its step must not use its result. */
export function hasCompleteOutput(node: NodeState, report: JobReport): boolean {
  const { output } = report.outcome
  return output === undefined || (output === 'stored' && isWriter(node, report))
}

/** Makes the reporting handler the writer of its step. `revision` is that of this commit. */
export function openOutput(ctx: RunContext, { jobId, host, serial }: JobReport, revision: number): void {
  const run = ctx.state.run as RunState
  maybeResetOutput(ctx, run, jobId.node)
  maybeTellParent(ctx, run)
  const writer = { host, serial: serial!, jobNumber: jobId.jobNumber, revision }
  ctx.emit('outputOpened', { node: jobId.node, writer })
}

/** Adds a link to a child's stream. */
export function linkChildOutput(ctx: RunContext, child: { node: number; item: number; child: string }): void {
  const run = ctx.state.run as RunState
  const node = run.nodes[child.node]!
  const item = node.spec.type === 'child' ? {} : { item: child.item }
  maybeTellParent(ctx, run)
  ctx.emit('childWrote', { step: outputNameOf(run, node), workflow: node.spec.target, id: child.child, ...item })
}

/** Tells readers to discard what a step has written, if it has written anything. */
export function maybeResetOutput(ctx: RunContext, run: RunState, number: number): void {
  const node = run.nodes[number]!
  if (node.writer !== undefined) ctx.emit('outputReset', { node: number, step: outputNameOf(run, node) })
}

/** Resets the output of the steps that have started again, or that a rerun has made pending or skipped. */
export function resetRestartedSteps(ctx: RunContext, run: RunState): void {
  if (!run.hasOutput) return
  for (const node of nodesOf(run)) {
    if (node.writer === undefined) continue
    if (node.writer.jobNumber !== node.jobNumber || node.status === 'pending' || node.startedAt === undefined)
      maybeResetOutput(ctx, run, numberOf(run, node))
  }
}

/** Precedes a run's first output. The message is delivered before the run's outcome, because messages keep their order. */
function maybeTellParent(ctx: RunContext, { hasOutput, parent }: RunState): void {
  // The tag of a run's child is the number of its step. A schedule has no stream.
  if (hasOutput || typeof parent?.tag !== 'number') return
  HandlerContext.senderOf(ctx).send({ type: parent.type, to: parent.id, name: 'childWrote', args: [parent.tag] })
}
