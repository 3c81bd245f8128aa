import { receiptRow, senderOfReceipt } from '../../../model/entity/receipts.js'
import { type EntityKey, keys, shardNumber } from '../../../model/entity/rows.js'
import { readTail } from '../../base/log.js'
import { type CleanedShard, pages, spanUnder, write } from './rows.js'

/** Deletes the receipts that nobody will release. Only deleting an open run of an earlier format leaves such. */
export async function eraseOrphanedReceipts(shard: CleanedShard, entity: EntityKey): Promise<void> {
  for await (const page of pages(shard, spanUnder(keys.index(shard.key, 'receipts', entity.id)))) {
    for (const { key } of page) {
      const callId = key.at(-1) as string
      if (await isSenderDeleted(shard, callId)) write(shard, [receiptRow(entity, callId, null)])
    }
  }
}

async function isSenderDeleted(shard: CleanedShard, callId: string): Promise<boolean> {
  const { ports, router } = shard.host
  const sender = senderOfReceipt(callId)
  if (sender === null) return false
  const { type, id, sentMs } = sender
  const row = router.directory.entityTypes.get(type)
  if (row?.category !== 'workflow') return false
  const key: EntityKey = { shard: [shard.key[0], type, shardNumber(id, row.shards)], id }
  const { tail } = await shard.fetch(() => readTail(ports.db, key))
  return tail === null || tail.snapshot.createdAt > sentMs
}
