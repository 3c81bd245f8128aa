/** Lets a start that reuses an id wait until the earlier run has ended completely. */
import type { Call, EntityMachine } from '../../model/entity/machine.js'
import { entityName } from '../../model/entity/rows.js'
import { decodeArguments } from '../../model/entity/values.js'
import type { IdReuse } from '../../model/workflow/api/types.js'
import { allowsReuse } from '../../model/workflow/commands/id-reuse.js'
import { runCommands } from '../../model/workflow/commands/protocol.js'
import { isFinished, type RunEntityState, type RunState } from '../../model/workflow/state/run.js'
import { START_WAIT_MS } from './early-calls.js'
import { type Failure, unavailable } from './messages.js'

export function isStart({ name }: Call): boolean {
  return name === 'start' || name === 'startChild' || name === 'startOver'
}

/** Whether a call may replace the run. Its command decides whether it does. */
export function mayReplace(run: RunState, call: Call): boolean {
  return isStart(call) && allowsReuse('ifEnded', run) && allowsReuse(policyOf(call), run)
}

/**
 * Returns a failure that makes the caller retry. Last messages are awaited without a limit. Last steps are not, because
 * they can take hours, during which the sender's later messages would be blocked.
 */
export function endingRunFailure(machine: EntityMachine, call: Call, nowMs: number): Failure | null {
  const run = isStart(call) ? (machine.state as RunEntityState).run : undefined
  if (run === undefined || !mayReplace(run, call)) return null
  const mustWait = isFinished(run.status) ? machine.pending.messages.size > 0 : nowMs < call.issuedAt + START_WAIT_MS
  return mustWait ? unavailable(`the earlier run ${entityName(machine.key)} is still ending`) : null
}

/** Malformed arguments are left for the command to reject. */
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
