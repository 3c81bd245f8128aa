// What Holdfast 0.3.0 has left behind.
import { expect, it } from 'vitest'
import { workflow } from '../../../../src/app/index.js'
import { receiptKey } from '../../../../src/app/model/entity/receipts.js'
import { keys, type ShardRecord } from '../../../../src/app/model/entity/rows.js'
import { scenario } from '../entities/fixtures.js'
import { Book, LIMITS, RETENTION_MS } from './places.js'
import { MARKER, rowsWith } from './search.js'

const SHARD = ['test', 'book', 0] as const
const job = workflow('job', { shards: 1 }, async () => {})

it('retention removes the last commit of an entity that has been idle since', () =>
  scenario({ modules: [Book], limits: LIMITS }, async ({ app, cluster: { db, clock }, hosts: [host] }) => {
    await app.entity(Book, 'b').forget(MARKER)
    await host!.close()
    await db.deleteRange({ prefix: keys.index(SHARD, 'retention') })
    const { overrunConsumers: _marker, ...record } = (await db.get<ShardRecord>(keys.shardRecord(SHARD)))!
    await db.put(keys.shardRecord(SHARD), record, { codec: 'msgpack' })
    // The first host claims the shard, but stops before it has cleaned it.
    await host!.restart()
    await clock.sleep(500)
    await host!.restart()
    await clock.sleep(2 * RETENTION_MS)
    expect(await rowsWith(db)).toEqual([])
    expect(await db.get(keys.shardRecord(SHARD))).not.toHaveProperty('lacksRetentionEntries')
  }))

it('an erasure removes the receipts of deleted runs, and no others', () =>
  scenario({ modules: [Book, job] }, async ({ app, cluster: { db, clock } }) => {
    await Promise.all([app.entity(Book, 'b').add('x'), app.invoke(job, undefined, { id: 'r' }), clock.sleep('2s')])
    const senders = ['gone@1', 'r@1', `r@${Math.floor(app.nowMs())}`]
    const receipts = senders.map((sender) => receiptKey({ shard: SHARD, id: 'b' }, `job/${sender}#2.0`))
    for (const key of receipts) await db.put(key, { reply: MARKER }, { codec: 'msgpack' })
    await app.eraseHistory(Book, 'b')
    expect(await db.getMany(receipts)).toEqual([undefined, undefined, { reply: MARKER }])
    await db.delete(receipts[2]!)
  }))
