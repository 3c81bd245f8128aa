import type { Transition } from '../../../model/entity/machine.js'
import { isFinished, type RunState } from '../../../model/workflow/state/run.js'
import type { OperationOutcome } from '../../base/operations.js'
import type { ShardServices } from '../../owner/services.js'

/** Counts a run that this transition ends, once that is committed. A run that is restarted counts again when it ends. */
export function countIfEnded(shard: ShardServices, run: RunState, { listingChange }: Transition): void {
  if (listingChange === null || !isFinished(run.status) || listingChange.before?.status === run.status) return
  const operation = { kind: 'run', type: shard.definition.type, name: '' } as const
  const outcome = outcomeOf(run)
  const durationMs = run.updatedAt - run.startedAt
  shard.commits.afterCommit(() => shard.host.ports.operations.record(operation, outcome, durationMs))
}

function outcomeOf({ status, stop }: RunState): OperationOutcome {
  if (status === 'completed') return 'ok'
  if (status !== 'failed') return 'cancelled'
  return stop?.status === 'failed' && stop.error.name === 'RejectedError' ? 'rejected' : 'failed'
}
