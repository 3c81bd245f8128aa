/**
 * Makes a start that reuses the id of a workflow run wait until the earlier run has ended completely. Starting replaces
 * the earlier run's state, so what that run still has to do would be lost. The start waits by failing with UNAVAILABLE,
 * which its caller retries.
 */
import type { Call, EntityMachine } from '../../model/entity/machine.js'
import { entityName } from '../../model/entity/rows.js'
import { decodeArguments } from '../../model/entity/values/values.js'
import type { IdReuse } from '../../model/workflow/api/types.js'
import { allowsReuse } from '../../model/workflow/commands/id-reuse.js'
import { runCommands } from '../../model/workflow/commands/protocol.js'
import { isFinished, type RunEntityState, type RunState } from '../../model/workflow/state/run.js'
import { START_WAIT_MS } from './early-calls.js'
import { type Failure, unavailable } from './messages.js'

export function isStart({ name }: Call): boolean {
  return name === 'start' || name === 'startChild' || name === 'startOver'
}

/**
 * Whether the call is a start whose `reuseId` policy lets it replace `run`. The start command makes the final decision.
 */
export function mayReplace(run: RunState, call: Call): boolean {
  return isStart(call) && allowsReuse('ifEnded', run) && allowsReuse(policyOf(call), run)
}

/**
 * Returns a failure that makes the caller retry, or null if the call can run now.
 *
 * If the earlier run has finished, the start waits without a limit until that run's last messages are delivered. If it
 * is still running its last steps, the start waits for `START_WAIT_MS` at most. Steps can take hours, and a waiting
 * start blocks the later messages of its sender.
 */
export function endingRunFailure(machine: EntityMachine, call: Call, nowMs: number): Failure | null {
  const run = isStart(call) ? (machine.state as RunEntityState).run : undefined
  if (run === undefined || !mayReplace(run, call)) return null
  const mustWait = isFinished(run.status) ? machine.pending.messages.size > 0 : nowMs < call.issuedAt + START_WAIT_MS
  return mustWait ? unavailable(`the earlier run ${entityName(machine.key)} is still ending`) : null
}

/**
 * Returns the `reuseId` policy of a start. Malformed arguments give undefined, and are left for the command to reject.
 */
function policyOf({ name, args }: Call): IdReuse | undefined {
  try {
    const values = decodeArguments(args)
    if (name === 'startOver') return 'ifFailed'
    if (name === 'startChild') return runCommands.startChild.parse(values).options?.reuseId ?? 'ifFailed'
    const { options } = runCommands.start.parse(values)
    return typeof options === 'object' ? options.reuseId : undefined
  } catch {
    return undefined
  }
}
