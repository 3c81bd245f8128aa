import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import type { TupleElement } from '../../common/base/tuple.js'
import { encodeKey } from '../data/keys.js'
import type { CallOptions, Holdfast } from '../types.js'
import { BucketLayout } from './layout.js'

/**
 * The value `['ann', 1]` of the bucket `['files']` is not stored under `['files', 'ann']`, so deleting that prefix would
 * leave it behind.
 *
 * @param opened - The names of the buckets that the client has opened. It may have no permission to look for others.
 * @throws HoldfastError `INVALID_ARGUMENT` if the prefix is that of a bucket, followed by that of some of its values.
 */
export async function expectNoBucketValues(
  db: Pick<Holdfast, 'scanPage'>,
  opened: ReadonlySet<string>,
  prefix: readonly TupleElement[],
  call: CallOptions,
): Promise<void> {
  for (let length = 1; length < prefix.length; length++) {
    const bucket = prefix.slice(0, length)
    if (!opened.has(encodeKey(bucket))) continue
    const rest = prefix.slice(length)
    const candidates = rest.length === 1 && typeof rest[0] === 'string' ? [rest, rest[0]] : [rest]
    for (const candidate of candidates) {
      const query: object = {
        ...new BucketLayout(bucket).heads({ prefix: candidate }),
        ...call,
        limit: 1,
        keysOnly: true,
      }
      const { entries } = await db.scanPage(query)
      if (entries.length === 0) continue
      const problem = `the bucket ${formatKey(encodeKey(bucket))} does not store its values under ${formatKey(encodeKey(prefix))}`
      throw new HoldfastError('INVALID_ARGUMENT', `${problem}, so none was deleted; use the bucket's scan and delete`)
    }
  }
}
