import type { EntityMachine } from '../../../model/entity/machine.js'
import type { PendingMessage } from '../../../model/entity/rows.js'
import { isFinished } from '../../../model/workflow/state/run.js'
import type { Registry } from '../../routing/registry.js'

/**
 * Whether a run of a paused app delivers its messages to one receiver. It does so only to complete an operator's repair,
 * and never if that would run an entity's command:
 *
 * - A stopped run stops its children. After the resume, their tasks could start before the order arrives.
 * - A finished run reports its end, and releases its permits and receipts. It cannot be deleted until then.
 */
export function isDeliveredWhilePaused(
  { listing }: EntityMachine,
  messages: readonly PendingMessage[],
  entityTypes: Registry['entityTypes'],
): boolean {
  const runsCommand = ({ type, receipt }: PendingMessage) =>
    (entityTypes.get(type)?.category ?? 'entity') === 'entity' && receipt !== 'release'
  if (listing === null || messages.some(runsCommand)) return false
  return isFinished(listing.status) || messages.some(({ name }) => name === 'cancel')
}
