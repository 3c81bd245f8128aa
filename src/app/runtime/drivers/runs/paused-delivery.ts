import type { EntityMachine } from '../../../model/entity/machine.js'
import type { PendingMessage } from '../../../model/entity/rows.js'
import { isJoiningQueue } from '../../../model/workflow/state/permit-state.js'
import { isFinished, type RunEntityState } from '../../../model/workflow/state/run.js'
import type { Registry } from '../../routing/registry.js'

/**
 * Whether a run delivers its `messages` to one receiver although the app is paused, and so should start no work. It
 * does so only to complete an operator's repair or a start, and never if that would run a command of the user's entities:
 *
 * - A run that is being stopped tells its children to stop. If that waited until the app is resumed, their tasks could
 *   start before the message arrives.
 * - A finished run reports its end, and releases its permits (of limits) and receipts (the outcomes that entities keep
 *   of its commands). It cannot be deleted until then.
 * - A new run takes its place in an ordered queue, because its start is not answered until then.
 */
export function isDeliveredWhilePaused(
  machine: EntityMachine,
  messages: readonly PendingMessage[],
  entityTypes: Registry['entityTypes'],
): boolean {
  const runsCommand = ({ type, receipt }: PendingMessage) =>
    (entityTypes.get(type)?.category ?? 'entity') === 'entity' && receipt !== 'release'
  const { listing } = machine
  // `listing` is the run's entry in the index of runs, which has its status.
  if (listing === null || messages.some(runsCommand)) return false
  if (isFinished(listing.status) || messages.some(({ name }) => name === 'cancel')) return true
  return messages.some(({ name }) => name === 'acquire') && isJoiningQueue((machine.state as RunEntityState).run)
}
