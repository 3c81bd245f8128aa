/** A scenario is a program, and a script for its run. */
import type { WorkflowContext } from '../../../src/app/index.js'
import type { NodeModel } from '../workflows/oracle.js'
import type { Setting } from './code.js'
import type { Cue } from './script.js'

interface ScenarioBase {
  readonly kind: string
  readonly script: readonly Cue[]
}

export interface FunctionScenario extends ScenarioBase {
  /**
   * After an uncaught failure, a run of 'repairable' waits for an operator, and the others fail. 'timed' has a `runTimeout`,
   * and the runs of 'exclusive' have a limit of one.
   */
  readonly workflow: 'repairable' | 'failing' | 'timed' | 'exclusive'
  /** It is only printed. */
  readonly program?: unknown
  /** Whether the program races a step against a timer. */
  readonly racesTimer?: boolean
  input(nowMs: number): unknown
  body(ctx: WorkflowContext<unknown>, input: unknown, setting: Setting): PromiseLike<unknown>
}

export interface GraphScenario extends ScenarioBase {
  readonly workflow: 'graph'
  readonly program: readonly NodeModel[]
}

export type Scenario = FunctionScenario | GraphScenario
