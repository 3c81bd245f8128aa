import type { TaskDefinition } from '../../../model/workflow/api/task.js'
import type { NodeSpec } from '../../../model/workflow/graphs/graph.js'
import type { ClosedWait } from '../../../model/workflow/reducers/turn-actions.js'
import type { Scopes } from './scopes.js'

/** A step that the function has just asked for. */
export interface AskedStep {
  readonly name: string
  readonly spec: NodeSpec
  readonly promise: Promise<unknown>
}

/** The body of an inline step, with its `StepOptions.subject`. */
export interface StepBody extends TaskDefinition {
  readonly subject?: string | undefined
}

/** What the parts of a function's `ctx` need of their `Execution` to ask for steps. */
export interface StepTarget {
  readonly scopes: Scopes
  /**
   * Runs the implementation of `ctx.<what>`. If that throws, or no turn is in progress, the execution has a fault, and
   * the result is undefined.
   */
  guard<T>(what: string, action: () => T): T | undefined
  /** Adds a step to the current turn. `body` is that of an inline step. */
  addStep(spec: Omit<NodeSpec, 'inputs'>, inputs: readonly unknown[], body?: StepBody): AskedStep
  /** Ends an open wait without an outcome. Its promise stays as it is. */
  closeWait(wait: ClosedWait): void
}
