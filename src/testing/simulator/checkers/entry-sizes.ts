import type { WalItem } from '../../../store/storage/types.js'
import type { Violations } from './violations.js'

/** Every log entry must fit into a message. Otherwise no other node could get it, and its range would be stuck. */
export function checkEntrySizes(violations: Violations, items: readonly WalItem[], bytesMax: number): void {
  for (const item of items) {
    if (item.kind !== 'entries') continue
    for (const { index, payload } of item.entries) {
      const found = () =>
        `entry ${index} of range ${item.range} has ${payload.length} bytes, more than the ${bytesMax} of a message`
      violations.require(payload.length <= bytesMax, found)
    }
  }
}
