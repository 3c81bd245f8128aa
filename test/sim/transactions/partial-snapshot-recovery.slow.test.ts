import { expect, it } from 'vitest'
import type { PeerMessage } from '../../../src/store/replicas/base/ports.js'
import { put, putWrite } from '../../store/replicas/requests.js'
import { type Stepper, stepwise } from './stepper.js'

const OPTIONS = { nodes: 3, limits: { snapshotChunkBytes: 1 }, rare: { 'log cut early': 1, 'early sync': 1 } }

/**
 * Commits w and x, and then overwrites x. Returns the id of a node that still has the lock and the commit record, and
 * has stored only the first `records` of those three writes, from an incremental snapshot.
 */
async function interruptSnapshot(s: Stepper, records: number): Promise<number> {
  const { cluster } = s
  const [home, participant] = [s.leader('a'), s.leader('x')]
  const node = cluster.nodes.find(({ id }) => id !== home.id && id !== participant.id)!
  const filterMessages = (passes: (message: PeerMessage & { range: unknown }) => boolean) => {
    const receive = node.store!.receive.bind(node.store)
    node.store!.receive = (frame) =>
      receive({ ...frame, messages: frame.messages.filter((each) => !('range' in each) || passes(each)) })
  }
  const tx = s.begin()
  await s.send(tx.prepare([putWrite('w', 'committed'), putWrite('x', 'committed')]))
  filterMessages(({ range }) => range !== participant.replica.range)
  await s.send(tx.commit())
  cluster.crash(node.id)
  for (const key of 'xyzyz') await s.send(put(key, 'later'))
  await cluster.runFor(1_000)

  cluster.restart(node.id)
  await cluster.runWhile(() => node.store === null, 1_000)
  let stored = 0
  const ingest = node.state!.ingest.bind(node.state)
  node.state!.ingest = (batch, done) => {
    stored += batch.records.filter(({ record }) => /[wx]$/.test(record.key)).length
    ingest(batch, done)
  }
  filterMessages(({ range }) => range === participant.replica.range && stored < records)
  await cluster.runFor(3_000)
  expect([stored, node.store!.replica(participant.replica.range)!.machine.transactions.locks.size]).toEqual([
    records,
    1,
  ])
  return node.id
}

it.each([
  { records: 1, x: 'committed' },
  { records: 3, x: 'later' },
])('after a recovery from $records records of a snapshot, gets and scans agree on locked keys', ({ records, x }) =>
  stepwise(async (s) => {
    const { cluster } = s
    const survivor = await interruptSnapshot(s, records)
    const lost = [1, 2, 3].filter((id) => id !== survivor)
    for (const id of lost) cluster.crash(id)
    await cluster.runFor(3_000)
    const db = cluster.client()
    await cluster.run(async () => {
      await db.cluster.recover({ lost })
      const got = await db.getMany(['w', 'x'], { timeout: 20_000 })
      const scanned = []
      for await (const { value } of db.scan({ start: 'w', end: 'y' })) scanned.push(value)
      expect({ got, scanned }).toEqual({ got: ['committed', x], scanned: ['committed', x] })
    })
  }, OPTIONS)(),
)
