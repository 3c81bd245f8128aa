/**
 * The part of `eraseHistory` that concerns collections. It purges all rows that the entity no longer has. It also takes
 * the keys of deleted rows out of the queues of expiring rows, where they would stay until their deadlines.
 */
import { LISTED_BYTES_MAX } from '../../../model/entity/collections/limits.js'
import {
  addressOf,
  collectionOfQueue,
  isQueue,
  type Positions,
  type QueueEntry,
  storeKeyOf,
} from '../../../model/entity/collections/rows.js'
import type { EntityKey, RowKey } from '../../../model/entity/rows.js'
import { decode, encode } from '../../../model/entity/values/values.js'
import type { ErasureProgress, QueueCursor } from '../../base/messages.js'
import { purgeStep, STEP_ROWS } from '../collections/purge.js'
import type { CleanedShard } from './rows.js'

const READ_ROWS_MAX = 500
/** The entries of one page are rewritten by one transition. */
const ENTRY_PAGE = { rowsMax: 100, bytesMax: 256 * 1024 }

/** Does one step. Returns null once nothing is left. Call it `exclusively`. */
export async function eraseRowsStep(
  shard: CleanedShard,
  key: EntityKey,
  after: QueueCursor | undefined,
): Promise<ErasureProgress | null> {
  let { rows } = await purgeStep(shard, key, () => true)
  if (rows >= STEP_ROWS) return { rows }
  const { positions } = (await shard.load(key.id)).requireMachine()
  // The store must have every entry and row that these positions cover.
  await shard.commits.flushed()
  const [lastQueue = '', lastCleaned = 0] = after ?? []
  for (const queue of Object.keys(positions).filter(isQueue).sort()) {
    if (queue < lastQueue) continue
    const [, lastSeq, , sweptSeq, entryBytesMax] = positions[queue]!
    const pageLength = Math.min(ENTRY_PAGE.rowsMax, Math.ceil(ENTRY_PAGE.bytesMax / entryBytesMax))
    for (let seq = Math.max(sweptSeq, queue === lastQueue ? lastCleaned : 0); seq < lastSeq;) {
      const seqs = Array.from({ length: Math.min(pageLength, lastSeq - seq) }, (_, at) => seq + 1 + at)
      rows += await cleanEntries({ shard, key, positions }, queue, seqs)
      seq += seqs.length
      if (rows >= STEP_ROWS) return { rows, cursor: [queue, seq] }
    }
  }
  return null
}

interface RowsOf {
  readonly shard: CleanedShard
  readonly key: EntityKey
  readonly positions: Positions
}

/**
 * Returns the number of keys that it has looked up. Calls go on meanwhile. That is safe, because a row that is put again
 * gets a new entry, and only a sweep changes an old one.
 */
async function cleanEntries(entity: RowsOf, queue: string, seqs: readonly number[]): Promise<number> {
  const { shard, key, positions } = entity
  const stored = await Array.fromAsync(
    readRows(
      entity,
      queue,
      seqs.map((seq) => [seq]),
    ),
  )
  const entries = stored.map((value): QueueEntry => (value === undefined ? [0, []] : decode<QueueEntry>(value)))
  const rowKeys = entries.flatMap(([, keys]) => keys)
  const exists = await Array.fromAsync(readRows(entity, collectionOfQueue(queue), rowKeys), Boolean)
  const missing = new Set(rowKeys.filter((_, at) => !exists[at]))

  const activation = await shard.load(key.id)
  const machine = activation.requireMachine()
  const [generation, , , sweptSeq = 0] = machine.positions[queue] ?? []
  const isAffected = ([seq, [, keys]]: readonly [number, QueueEntry]) =>
    seq > sweptSeq && keys.some((each) => missing.has(each))
  const affected = seqs.map((seq, at) => [seq, entries[at]!] as const).filter(isAffected)
  if (generation === positions[queue]![0] && affected.length > 0 && shard.phase === 'owned') {
    const transition = machine.changeRows({ kind: 'maintenance' }, shard.nowMs(), (rows) => {
      for (const [seq, [dueMs, keys]] of affected)
        rows.write(
          addressOf(queue, [seq]),
          encode([dueMs, keys.filter((each) => !missing.has(each))] satisfies QueueEntry),
        )
    })
    activation.record(machine, transition)
    await shard.commits.flushed()
  }
  return Math.max(rowKeys.length, seqs.length)
}

async function* readRows(
  { shard, key, positions }: RowsOf,
  name: string,
  rowKeys: readonly RowKey[],
): AsyncGenerator<Uint8Array | undefined> {
  const [generation, , , , rowBytesMax] = positions[name]!
  const length = Math.min(READ_ROWS_MAX, Math.ceil(LISTED_BYTES_MAX / rowBytesMax))
  for (let from = 0; from < rowKeys.length; from += length) {
    const storeKeys = rowKeys
      .slice(from, from + length)
      .map((each) => storeKeyOf(key, addressOf(name, each), generation))
    yield* await shard.fetch(() => shard.host.ports.db.getMany<Uint8Array>(storeKeys, { raw: true }))
  }
}
