import type { Transition } from '../../../model/entity/machine.js'
import type { TaskFailure } from '../../../model/workflow/api/types.js'
import { fromStepError } from '../../../model/workflow/errors/failure.js'
import { allSteps, isFinished, type RunState } from '../../../model/workflow/state/run.js'
import { isActionStep } from '../../../model/workflow/state/status.js'
import type { OperationOutcome } from '../../base/operations.js'
import type { ShardServices } from '../../owner/services.js'

/** Counts a run that this transition ends, once that is committed. A run that is restarted counts again when it ends. */
export function countIfEnded(shard: ShardServices, id: string, run: RunState, { listingChange }: Transition): void {
  if (listingChange === null || !isFinished(run.status) || listingChange.before?.status === run.status) return
  const operation = { kind: 'run', type: shard.definition.type, name: '' } as const
  const outcome = outcomeOf(run)
  const durationMs = run.updatedAt - run.startedAt
  const failure = failureOf(run)
  const cause = failure && { failure, source: { category: 'workflow', type: operation.type, id } as const }
  shard.commits.afterCommit(() => shard.host.ports.operations.record(operation, outcome, durationMs, cause))
}

/** The error of a run has no stack trace, but the step that has caused it may have one. */
function failureOf(run: RunState): TaskFailure | undefined {
  if (run.stop?.status !== 'failed') return undefined
  const { error } = run.stop
  const step = allSteps(run).find(({ name }) => name === error.step)
  const ofStep = isActionStep(step) && step.failure?.name === error.name ? step.failure : undefined
  return ofStep ?? fromStepError(error)
}

function outcomeOf({ status, stop }: RunState): OperationOutcome {
  if (status === 'completed') return 'ok'
  if (status !== 'failed') return 'cancelled'
  return stop?.status === 'failed' && stop.error.name === 'RejectedError' ? 'rejected' : 'failed'
}
