import { keys, parseBusyKey } from '../../../model/entity/rows.js'
import type { Shard } from '../../owner/shard.js'
import { textAfter } from './ready-index.js'

const PAGE_ENTRIES = 256
const LOAD_CONCURRENCY = 8

/**
 * Loads the runs that need their new owner at once. The index entries buffered in the shard record are read first,
 * because they may be flushed to rows during the scan.
 */
export async function loadBusyRuns(shard: Shard): Promise<void> {
  const { bufferedEntries = [] } = shard.fence.summary.stored
  const buffered = bufferedEntries.flatMap((entry) => (entry[0] === 'busy' ? [entry[2]] : []))
  await loadAll(shard, buffered)

  let after: BusyEntry | undefined
  do {
    const page = await shard.fetch(() => readPage(shard, after))
    const ids = page.map(({ id }) => id)
    await loadAll(shard, ids)
    after = page[PAGE_ENTRIES - 1]
  } while (after !== undefined)
}

type BusyEntry = ReturnType<typeof parseBusyKey>

async function readPage(shard: Shard, after: BusyEntry | undefined): Promise<BusyEntry[]> {
  const start = keys.index(shard.key, 'busy', ...(after === undefined ? [] : [after.fairnessKey, textAfter(after.id)]))
  // The elements of a key sort by their type first, and numbers come after texts.
  const end = keys.index(shard.key, 'busy', 0)
  const rows = shard.host.ports.db.scan({ start, end, limit: PAGE_ENTRIES, keysOnly: true })
  return Array.fromAsync(rows, ({ key }) => parseBusyKey(key))
}

async function loadAll(shard: Shard, ids: readonly string[]): Promise<void> {
  // The loops share one iterator, so each id is loaded once.
  const remaining = ids.values()
  const loadRemaining = async () => {
    for (const id of remaining) await shard.load(id)
  }
  await Promise.all(Array.from({ length: LOAD_CONCURRENCY }, loadRemaining))
}
