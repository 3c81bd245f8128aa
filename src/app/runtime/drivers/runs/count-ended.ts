import type { Transition } from '../../../model/entity/machine.js'
import type { TaskFailure } from '../../../model/workflow/api/types.js'
import { fromStepError } from '../../../model/workflow/errors/failure.js'
import { allSteps, isFinished, type RunState } from '../../../model/workflow/state/run.js'
import { isActionStep } from '../../../model/workflow/state/status.js'
import type { OperationOutcome } from '../../base/operations.js'
import type { ShardServices } from '../../owner/services.js'

/** Most runs end soon after the step that fails them, and one stack trace is enough for an error group. */
const REMEMBERED_RUNS_MAX = 16

/** Counts the runs of a shard that end. A run that is restarted counts again when it ends. */
export class EndedRunCounter {
  readonly #shard: ShardServices
  /**
   * By run id, the last step that has failed for good. Such a step leaves the state once its function has got the error,
   * which has no stack trace.
   */
  readonly #failedSteps = new Map<string, { readonly name: string; readonly failure: TaskFailure }>()

  constructor(shard: ShardServices) {
    this.#shard = shard
  }

  /** Counts a run that this transition ends, once that is committed. */
  onChange(id: string, run: RunState, { commit, listingChange }: Transition): void {
    if (run.function !== undefined) this.#rememberFailedSteps(id, run, commit)
    if (listingChange === null || !isFinished(run.status) || listingChange.before?.status === run.status) return
    const { definition, commits, host } = this.#shard
    const operation = { kind: 'run', type: definition.type, name: '' } as const
    const outcome = outcomeOf(run)
    const durationMs = run.updatedAt - run.startedAt
    const failure = this.#failureOf(id, run)
    const cause = failure && { failure, source: { category: 'workflow', type: operation.type, id } as const }
    this.#failedSteps.delete(id)
    commits.afterCommit(() => host.ports.operations.record(operation, outcome, durationMs, cause))
  }

  #rememberFailedSteps(id: string, run: RunState, { events = [] }: Transition['commit']): void {
    for (const [type, event] of events) {
      if (type !== 'failed') continue
      const { node, dueAt } = event as { readonly node: number; readonly dueAt: number | null }
      const step = run.nodes[node]
      if (dueAt !== null || !isActionStep(step) || step.failure === undefined) continue
      this.#failedSteps.set(id, { name: step.name, failure: step.failure })
      if (this.#failedSteps.size > REMEMBERED_RUNS_MAX) this.#failedSteps.delete(this.#failedSteps.keys().next().value!)
    }
  }

  /** The error of a run has no stack trace, but the step or function that has thrown it may have one. */
  #failureOf(id: string, run: RunState): TaskFailure | undefined {
    if (run.stop?.status !== 'failed') return undefined
    const { error } = run.stop
    const steps = [...allSteps(run).filter(isActionStep), this.#failedSteps.get(id)]
    const step = steps.find((each) => each?.name === error.step && each.failure?.name === error.name)
    if (step?.failure !== undefined) return step.failure
    const ending = run.function?.ending
    const stack = ending?.type === 'failed' && ending.error.step === error.step ? ending.stack : undefined
    return { ...fromStepError(error), ...(stack !== undefined && { stack }) }
  }
}

function outcomeOf({ status, stop }: RunState): OperationOutcome {
  if (status === 'completed') return 'ok'
  if (status !== 'failed') return 'cancelled'
  return stop?.status === 'failed' && stop.error.name === 'RejectedError' ? 'rejected' : 'failed'
}
