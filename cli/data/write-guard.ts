/** Keeps the commands for plain keys away from the rows of apps and buckets. The SDK itself protects those of tables. */
import { parseHead } from '../../src/client/buckets/layout.js'
import { parseHeadKey, parseUploadKey, type UploadKey } from '../../src/client/buckets/stored-rows.js'
import { decodeKey, encodeKey } from '../../src/client/data/keys.js'
import type { Holdfast, KeyInput } from '../../src/client/index.js'
import { hiddenSpan, type SpanOptions, storedSpan } from '../../src/client/scans/spans.js'
import { APP_ROWS_SPAN, deployKeys } from '../../src/common/base/app-keys.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { formatKey } from '../../src/common/base/format-key.js'
import type { Key } from '../../src/common/base/ids.js'
import { contains, covers, overlaps } from '../../src/common/base/span.js'

/** @throws HoldfastError `INVALID_ARGUMENT` if deleting the key, now or with a TTL, would damage an app or a bucket. */
export async function expectDeletable(db: Holdfast, key: KeyInput): Promise<void> {
  const stored = encodeKey(key)
  if (contains(APP_ROWS_SPAN, stored) && !isWakeKey(stored)) {
    const { isMalformedRow } = await import('../../src/platform/deploy/row-shapes.js')
    const entry = await db.getEntry(key)
    if (entry === undefined || !isMalformedRow(entry)) throw appRowError(stored)
  }
  if ((await findUpload(db, decodeKey(stored))) !== null) throw bucketRowError(stored)
}

/** Like `expectDeletable`, but for storing any value, which would also damage the head of a bucket's value. */
export async function expectWritable(db: Holdfast, key: KeyInput): Promise<void> {
  const stored = encodeKey(key)
  if (contains(APP_ROWS_SPAN, stored)) throw appRowError(stored)
  await expectDeletable(db, key)
  if (parseHeadKey(decodeKey(stored)) === null) return
  const existing = await db.getEntry<Uint8Array>(key, { raw: true })
  if (existing !== undefined && parseHead(existing) !== null) throw bucketRowError(stored)
}

/** Like `expectDeletable`, for a span. It may contain whole buckets, so only its ends need to be checked. */
export async function expectDeletableSpan(db: Holdfast, options: SpanOptions): Promise<void> {
  const span = storedSpan(options)
  if (overlaps(span, APP_ROWS_SPAN) && hiddenSpan(span, {}) === undefined) throw appRowError(span.start)
  for (const reverse of [false, true]) {
    // The second key is checked too, because the first may be the marker of a sweep.
    for await (const { key } of db.scan({ ...options, reverse, limit: 2, keysOnly: true })) {
      const upload = await findUpload(db, key)
      if (upload === null) continue
      const bucket = storedSpan({ start: upload.layout.heads({})!.start, end: upload.layout.uploads().end })
      if (!covers(span, bucket)) throw bucketRowError(encodeKey(key))
    }
  }
}

/** Any user of an app can store anything in its wake key. Deleting it is safe, because waiting callers write it again. */
function isWakeKey(stored: Key): boolean {
  const key = decodeKey(stored)
  const app: unknown = Array.isArray(key) ? key.at(-1) : undefined
  return typeof app === 'string' && encodeKey(deployKeys.wake(app)) === stored
}

async function findUpload(db: Holdfast, key: KeyInput): Promise<UploadKey | null> {
  const upload = parseUploadKey(key)
  return upload !== null && (await db.getEntry(upload.sibling, { raw: true })) !== undefined ? upload : null
}

export function appRowError(key: Key): HoldfastError {
  const advice =
    'use the commands for entities and apps, `holdfast backup restore-data --entities` to bring entities back, or `holdfast backup restore` to copy an app'
  return new HoldfastError(
    'INVALID_ARGUMENT',
    `${formatKey(key)} belongs to an app, whose rows only its hosts may write; ${advice}`,
  )
}

function bucketRowError(key: Key): HoldfastError {
  const advice = "use the bucket's own methods, or delete its whole prefix"
  return new HoldfastError(
    'INVALID_ARGUMENT',
    `${formatKey(key)} belongs to a bucket, which a plain write would damage; ${advice}`,
  )
}
