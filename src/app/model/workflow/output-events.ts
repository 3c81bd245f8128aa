/** The events of a run that concern its output stream. See output.ts. */
import type { OutputContent } from './output-rows.js'
import { type NodeState, numberOf, type OutputWriter, type RunEntityState, type RunState } from './run.js'

type ChildOutput = Omit<Extract<OutputContent, { type: 'child' }>, 'type'>

/** These events change no step, so the history omits them. */
export const outputReducers = {
  outputOpened({ run }: RunEntityState, { node, writer }: { node: number; writer: OutputWriter }): void {
    run!.nodes[node]!.writer = writer
    run!.hasOutput = true
  },
  /** `node` is missing if the step leaves the run's state, or has left it. */
  outputReset({ run }: RunEntityState, { node }: { node?: number; step: string }): void {
    if (node !== undefined) delete run!.nodes[node]!.writer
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

/** The name of a step in the stream. Later rounds of a function repeat names, but must not reset the earlier steps. */
export function outputNameOf(run: RunState, { name }: Pick<NodeState, 'name'>): string {
  const round = run.function?.round ?? 0
  return round === 0 ? name : `${name}@${round}`
}

/** Returns the data of the event `outputReset`. */
export function resetOf(run: RunState, node: NodeState) {
  return { node: numberOf(run, node), step: outputNameOf(run, node) }
}
