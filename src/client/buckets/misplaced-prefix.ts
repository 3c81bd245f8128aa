import { Permissions } from '../../common/access/permissions.js'
import { onAbort } from '../../common/base/abort.js'
import { APP_ROWS_SPAN } from '../../common/base/app-keys.js'
import { parseDuration } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import { contains } from '../../common/base/span.js'
import type { TupleElement } from '../../common/base/tuple.js'
import type { AuthPort } from '../../common/grpc/connector-port.js'
import type { ClientCore, CoreCallOptions } from '../core.js'
import { encodeKey } from '../data/keys.js'
import { cancelled } from '../errors.js'
import { rowScanOf, scanRows } from '../scans/scan.js'
import type { SpanOptions } from '../scans/spans.js'
import { BucketLayout } from './layout.js'
import type { BucketKey } from './types.js'

type Tuple = readonly TupleElement[]

/** The longest bucket prefix that is looked for. Each possible length costs a scan, so it must be bounded. */
const BUCKET_ELEMENTS_MAX = 16

/** One way to read a prefix: as that of a bucket, followed by that of some of its values. */
interface Candidate {
  readonly bucket: Tuple
  readonly values: BucketKey
}

/**
 * Checks a `deleteRange` that has found no key. The value `['ann', 1]` of the bucket `['files']` is not stored under
 * `['files', 'ann']`, so deleting that prefix would leave it behind.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if the prefix selects values of a bucket that the client may read.
 */
export async function expectNoBucketValues(
  { core, authPort }: { readonly core: ClientCore; readonly authPort: AuthPort | null },
  { prefix }: SpanOptions,
  call: CoreCallOptions,
): Promise<void> {
  if (!Array.isArray(prefix) || prefix.length < 2 || contains(APP_ROWS_SPAN, encodeKey(prefix))) return
  // A denied scan would be logged, and could raise an alert.
  const permissions = await readPermissions(authPort, parseDuration(call.timeout ?? core.defaultTimeoutMs), call.signal)
  const candidates = candidatesOf(prefix)
  const matches = await Promise.all(candidates.map((candidate) => hasValues(core, candidate, permissions, call)))
  const match = candidates.find((_, at) => matches[at])
  if (match === undefined) return
  const problem = `the bucket ${formatKey(encodeKey(match.bucket))} does not store its values under ${formatKey(encodeKey(prefix))}`
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}, so none was deleted; use the bucket's scan and delete`)
}

async function readPermissions(
  authPort: AuthPort | null,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<Permissions> {
  if (authPort === null) return Permissions.UNLIMITED
  const { permissions } = await new Promise<{ permissions: readonly string[] }>((resolve, reject) => {
    const unsubscribe = onAbort(signal, () => reject(cancelled(signal!)))
    void authPort.call('whoAmI', {}, timeoutMs).then(resolve, reject).finally(unsubscribe)
  })
  return new Permissions(permissions)
}

function candidatesOf(prefix: Tuple): Candidate[] {
  // A bucket's prefix has no elements after a key group.
  const lengthMax = Array.isArray(prefix[0]) ? 1 : Math.min(prefix.length - 1, BUCKET_ELEMENTS_MAX)
  const candidates: Candidate[] = []
  for (let length = 1; length <= lengthMax; length++) {
    const bucket = prefix.slice(0, length)
    const rest = prefix.slice(length)
    candidates.push({ bucket, values: rest })
    if (rest.length === 1 && typeof rest[0] === 'string') candidates.push({ bucket, values: rest[0] })
  }
  return candidates
}

async function hasValues(
  core: ClientCore,
  { bucket, values }: Candidate,
  permissions: Permissions,
  call: CoreCallOptions,
): Promise<boolean> {
  try {
    const heads = new BucketLayout(bucket).heads({ prefix: values })
    const scan = rowScanOf({ ...heads, limit: 1, keysOnly: true })
    if (!permissions.allowsSpan('read', scan)) return false
    for await (const rows of scanRows(core, scan, call)) if (rows.length > 0) return true
    return false
  } catch (error) {
    // The client cannot have stored a value under a key that is too long, or that `holdfast dev` denies to its app.
    const { code } = error as HoldfastError
    if (code === 'TOO_LARGE' || code === 'PERMISSION_DENIED') return false
    throw error
  }
}
