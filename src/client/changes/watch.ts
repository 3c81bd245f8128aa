import { expectArgument, expectOptions, invalidArgument } from '../../common/base/arguments.js'
import { awaitedLater } from '../../common/base/awaited-later.js'
import { durationMs } from '../../common/base/duration.js'
import { limits } from '../../common/base/limits.js'
import { contains } from '../../common/base/span.js'
import { withoutWaiters } from '../../common/base/waiter-keys.js'
import type { StoredChange } from '../../common/protocol/changes.js'
import type { ClientCore } from '../core.js'
import { entryOf, entryWithoutValue } from '../data/entries.js'
import { decodeKey } from '../data/keys.js'
import { checkOptions } from '../options.js'
import { hiddenSpan, storedSpan } from '../scans/spans.js'
import type { Change, ChangeBatch, WatchOptions } from '../types.js'
import type { FeedRequest } from './ports.js'

const CHANGES_MAX_DEFAULT = 1_000
/**
 * The longest that a batch may wait to fill up. It must stay well below the history retention, or cursors would expire.
 */
const LINGER_MS_MAX = 60_000

/** Implements `Holdfast.watch`. It opens the feed at once, but all errors come from the iteration, even for options. */
export function changeBatches<T>(
  core: ClientCore,
  options: WatchOptions,
): AsyncGenerator<ChangeBatch<T>, void, undefined> {
  try {
    core.operations.watches.expectRoom()
  } catch (error) {
    return refusedWatch(error)
  }
  return decodeBatches<T>(awaitedLater(Promise.try(openFeed, core, options)))
}

/** Holds less memory than a feed that has failed to open, which matters in a burst of watches. */
// biome-ignore lint/correctness/useYield: it only reports the error.
async function* refusedWatch(error: unknown): AsyncGenerator<never, void, undefined> {
  throw error
}

function openFeed(core: ClientCore, options: WatchOptions) {
  checkOptions('watch', options)
  const { timeout, signal, raw, keysOnly = false } = options
  expectArgument('keysOnly', keysOnly, 'true or false')
  const request = { ...storedSpan(options), ...sizeOf(options), from: fromOf(options), keysOnly }
  const hidden = hiddenSpan(storedSpan(options), options)
  return { request, hidden, format: { raw, keysOnly }, batches: core.changes(request, { timeout, signal }) }
}

async function* decodeBatches<T>(
  feed: Promise<ReturnType<typeof openFeed>>,
): AsyncGenerator<ChangeBatch<T>, void, undefined> {
  const { request, hidden, format, batches } = await feed
  for await (const batch of batches) {
    // The internal rows of apps are hidden by default. A batch that has only such rows is still delivered, empty,
    // because the caller needs a fresh cursor before its last one expires.
    const stored = withoutWaiters(batch.changes, request)
    const visible = hidden ? stored.filter(({ key }) => !contains(hidden, key)) : stored
    yield {
      cursor: batch.cursor,
      snapshot: batch.snapshot,
      changes: visible.map((change) => changeOf<T>(change, format)),
    }
  }
}

function fromOf({ from = 'now' }: WatchOptions): FeedRequest['from'] {
  if (typeof from === 'string') return from === 'now' ? from : { cursor: from }
  if (from?.snapshot === true && Object.keys(from).length === 1) return 'snapshot'
  throw invalidArgument('from', from, "'now', a cursor, or { snapshot: true }")
}

function sizeOf({ batch = {} }: WatchOptions): Pick<FeedRequest, 'changesMax' | 'bytesMax' | 'lingerMs'> {
  expectArgument('batch', batch, 'an object')
  expectOptions(batch, { maxSize: 'a positive integer or undefined', linger: 'a duration or undefined' })
  const { maxSize = CHANGES_MAX_DEFAULT, linger = 0 } = batch
  return {
    changesMax: maxSize,
    bytesMax: limits.changesBytesMax,
    lingerMs: durationMs('linger', linger, { maxMs: LINGER_MS_MAX }),
  }
}

function changeOf<T>({ key, version, codec, value, expiresAt }: StoredChange, options: WatchOptions): Change<T> {
  if (value === null) return { key: decodeKey(key), version, deleted: true }
  const row = { key, version, codec, value, expiresAt }
  return { ...(options.keysOnly ? entryWithoutValue<T>(row) : entryOf<T>(row, options)), deleted: false }
}
