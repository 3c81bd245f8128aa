import type { EntityMachine } from '../../../model/entity/machine.js'
import type { PendingMessage } from '../../../model/entity/rows.js'
import { isFinished } from '../../../model/workflow/state/run.js'
import type { Registry } from '../../routing/registry.js'

/**
 * Whether a run delivers its `messages` to one receiver although the app is paused, and so should start no work. It
 * does so only to complete an operator's repair, and never if that would run a command of the user's entities:
 *
 * - A run that is being stopped tells its children to stop. If that waited until the app is resumed, their tasks could
 *   start before the message arrives.
 * - A finished run reports its end, and releases its permits (of limits) and receipts (the outcomes that entities keep
 *   of its commands). It cannot be deleted until then.
 */
export function isDeliveredWhilePaused(
  { listing }: EntityMachine,
  messages: readonly PendingMessage[],
  entityTypes: Registry['entityTypes'],
): boolean {
  const runsCommand = ({ type, receipt }: PendingMessage) =>
    (entityTypes.get(type)?.category ?? 'entity') === 'entity' && receipt !== 'release'
  // `listing` is the run's entry in the index of runs, which has its status.
  if (listing === null || messages.some(runsCommand)) return false
  return isFinished(listing.status) || messages.some(({ name }) => name === 'cancel')
}
