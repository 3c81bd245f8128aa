import type { StoredBatch } from '../../../client/changes/ports.js'
import { limits } from '../../../common/base/limits.js'
import { countPerMessage } from '../../../common/protocol/changes.js'

/**
 * Divides the batches of a watch that exceed a message, which takes several large transactions with the same version.
 * Only the last part advances the cursor, so a caller that resumes in between gets all parts again.
 */
export async function* divideLargeBatches(batches: AsyncIterable<StoredBatch>): AsyncIterable<StoredBatch> {
  // An empty batch with a cursor always precedes the first change.
  let cursor = ''
  for await (const batch of batches) {
    let { changes } = batch
    for (
      let count = countPerMessage(changes, limits);
      count < changes.length;
      count = countPerMessage(changes, limits)
    ) {
      yield { ...batch, changes: changes.slice(0, count), cursor }
      changes = changes.slice(count)
    }
    yield { ...batch, changes }
    cursor = batch.cursor
  }
}
