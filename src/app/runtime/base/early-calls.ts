/**
 * Handles a call that reaches a workflow run before the run's start does.
 *
 * For example, an entity's command starts a run and replies with its id. The start is a message that is delivered after
 * the reply, so the client's signal to that run may arrive first. A missing run is therefore given some time to appear
 * before the call fails with NOT_FOUND.
 */
import type { Call, EntityMachine } from '../../model/entity/machine.js'
import { entityName } from '../../model/entity/rows.js'
import type { RunCommandName } from '../../model/workflow/commands/protocol.js'
import { ABSENT } from '../../model/workflow/views/listing.js'
import { type Failure, unavailable } from './messages.js'

/** Long enough for the sender's shard to fail over, and shorter than the default timeout of a call. */
export const START_WAIT_MS = 5_000
const WAITING_COMMANDS: readonly string[] = ['signal', 'update', 'cancel', 'terminate'] satisfies RunCommandName[]

/** Returns a failure that makes the caller retry, if the call may have overtaken the start of its run. */
export function earlyCallFailure({ key, listing }: EntityMachine, call: Call, nowMs: number): Failure | null {
  // `listing` is the run's entry in the index of runs. It is missing, or has the status `ABSENT`, before the start.
  const isAbsent = (listing?.status ?? ABSENT) === ABSENT
  if (!isAbsent || !WAITING_COMMANDS.includes(call.name) || nowMs >= call.issuedAt + START_WAIT_MS) return null
  return { ...unavailable(`the run ${entityName(key)} has not been started`), awaitsStart: true }
}
