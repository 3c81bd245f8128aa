import type { OutputContent } from '../rows/output-rows.js'
import { type RunEntityState, type RunState, startedRun, workerStepAt } from '../state/run.js'
import { touch } from '../state/status.js'
import type { OutputWriter, StepState } from '../state/step.js'

type ChildOutput = Omit<Extract<OutputContent, { type: 'child' }>, 'type'>

/** These events change no step, so the history omits them. */
export const outputReducers = {
  outputOpened(state: RunEntityState, { node, writer }: { node: number; writer: OutputWriter }): void {
    setWriter(state, node, writer)
    startedRun(state).hasOutput = true
  },
  /** `node` is missing if the step leaves the run's state, or has left it. */
  outputReset(state: RunEntityState, { node }: { node?: number; step: string }): void {
    if (node !== undefined) setWriter(state, node, undefined)
  },
  /** A child has begun to write, so this run's stream gets a link to the child's stream. */
  childWrote(state: RunEntityState, _: ChildOutput): void {
    startedRun(state).hasOutput = true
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

/**
 * The name of a step in the stream. A function that has continued as new is in a later round, whose steps may repeat
 * earlier names. The suffix keeps a reset of such a step from discarding the earlier step's output.
 */
export function outputNameOf(run: RunState, { name }: Pick<StepState, 'name'>): string {
  const round = run.function?.round ?? 0
  return round === 0 ? name : `${name}@${round}`
}

/** Returns the data of the event `outputReset`. */
export function resetOf(run: RunState, step: StepState) {
  return { node: step.number, step: outputNameOf(run, step) }
}

function setWriter(state: RunEntityState, number: number, writer: OutputWriter | undefined): void {
  const step = workerStepAt(startedRun(state), number)
  if (writer === undefined) delete step.writer
  else step.writer = writer
  touch(step)
}
