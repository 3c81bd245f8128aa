/**
 * A start that an entity sends is delivered after the entity has replied. Its caller may therefore reach the run first,
 * so a missing run is given some time to appear before it is reported as NOT_FOUND.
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
  const isAbsent = (listing?.status ?? ABSENT) === ABSENT
  if (!isAbsent || !WAITING_COMMANDS.includes(call.name) || nowMs >= call.issuedAt + START_WAIT_MS) return null
  return unavailable(`the run ${entityName(key)} has not been started`)
}
