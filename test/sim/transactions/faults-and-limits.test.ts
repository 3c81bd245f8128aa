import { describe, expect, it, vi } from 'vitest'
import type { StoredBatch } from '../../../src/client/changes/ports.js'
import { keySpan } from '../../../src/common/base/span.js'
import { VERSION_TICKS_PER_MS } from '../../../src/common/base/version.js'
import { Resolver } from '../../../src/store/replicas/requests/transactions/resolver.js'
import { k, put, putWrite, split, transfer, v, write } from '../../store/replicas/requests.js'
import { dropResolverMessages, type Stepper, stepwise } from './stepper.js'

const set = (...keys: string[]) => keys.map((key) => putWrite(key, 'new'))

/** Makes node 1 lead the home range and node 2 the participant. */
async function separateLeaders(s: Stepper): Promise<void> {
  for (const [at, key] of ['a', 'x'].entries()) {
    const { store, replica } = s.leader(key)
    store.submit([transfer(at + 1, { range: replica.range })], s.client)
  }
  await s.cluster.runFor(1_000)
  expect([s.leader('a').id, s.leader('x').id]).toEqual([1, 2])
}

describe('a transaction', () => {
  it(
    'is not aborted by a delayed copy of its commit in the range that was its home before a split',
    stepwise(async (s) => {
      const tx = s.begin('c')
      await s.send(tx.prepare(set('x')))
      const delayed = tx.commit()
      await s.send(split('b'))
      const restore = dropResolverMessages()
      const outcome = await s.send(tx.commit())
      const origin = { ...delayed.origin!, sequence: 3 }
      await s.send({ ...put('a', '', { origin }), order: { after: [], abandoned: [1] } })
      restore()
      s.leader('a').store.submit([delayed], s.client)
      await s.cluster.runFor(300)
      expect(await s.values('c', 'x')).toEqual(['new', 'new'])
      expect([outcome, s.outcomes(delayed)]).toEqual(['written', 'RANGE_MOVED'])
    }),
  )

  it(
    'is resolved at once while the leaders of its ranges cannot reach each other',
    stepwise(
      async (s) => {
        await separateLeaders(s)
        s.cluster.network.block('node 1', 'node 2')
        s.cluster.network.block('node 2', 'node 1')
        await s.cluster.runFor(2_000)
        for (const key of 'stuvwx') {
          const tx = s.begin()
          await s.send(tx.prepare(set(key)))
          expect(await s.send(tx.commit())).toBe('written')
          expect(s.leader(key).replica.machine.transactions.locks.size).toBe(0)
        }
        s.cluster.network.healAll()
      },
      { nodes: 3 },
    ),
  )

  it(
    'is resolved, or pushed and aborted, on a full disk',
    stepwise(async (s) => {
      const [committed, refused] = [s.begin('a'), s.begin('b')]
      await s.send(committed.prepare(set('x')), refused.prepare(set('y')))
      s.cluster.node(1).disk.usage.freeBytes = 1_000
      await s.cluster.runFor(1_500)
      const deletion = { ...committed.commit(), writes: [{ kind: 'delete', key: k('a') }] } as const
      expect(await s.send(deletion, refused.commit(), refused.push())).toBe('written DISK_FULL pushed')
      expect(await s.values('x', 'y')).toEqual(['new', null])
    }),
  )

  it(
    'costs one resolve per range, however many spans its commit lists',
    stepwise(async (s) => {
      const tx = s.begin()
      await s.send(tx.prepare(set('x7')))
      const participants = Array.from({ length: 100 }, (_, at) => keySpan(k(`x${at}`)))
      const deliver = vi.spyOn(Resolver.prototype, 'deliver')
      await s.send(tx.commit([], { participants }))
      const types = deliver.mock.calls.map(([{ type }]) => type)
      deliver.mockRestore()
      expect(types).toEqual(['resolve', 'resolved'])
      expect(await s.values('x7')).toEqual(['new'])
    }),
  )
})

describe('admission', () => {
  const options = { limits: { nodeWriteBytesTarget: 4_000 } }
  const times = <T>(length: number, make: () => T) => Array.from({ length }, make)

  it(
    "lets a large commit pass its client's backlog",
    stepwise(async (s) => {
      const value = 'v'.repeat(5_000)
      const backlog = times(10, () => put('b', value))
      const commit = { ...s.begin().commit(), writes: [putWrite('a', value)] }
      await s.send(...backlog, commit)
      expect(s.outcomes(commit)).toBe('written')
      expect(s.client.version(commit)).toBeLessThan(s.client.version(backlog[1]!))
    }, options),
  )

  it(
    'gets a burst of batches across four ranges through tables that hold few of them',
    stepwise(
      async ({ cluster }) => {
        const [db, startMs] = [cluster.client(), cluster.nowMs]
        const batch = (at: number) => db.batch([...'abcd'].map((range) => ({ put: range + at, value: at })))
        await cluster.run(() => Promise.all(Array.from({ length: 50 }, (_, at) => batch(at))))
        expect(cluster.nowMs - startMs).toBeLessThan(200)
      },
      { splitAt: [...'bcd'].map(k), limits: { openTransactionsMax: 5, writeBufferBytesMax: 2 ** 20 } },
    ),
  )

  it(
    'rejects a commit for which its range has no room',
    stepwise(async (s) => expect(await s.send(...times(2, () => s.begin().commit()))).toBe('written OVERLOADED'), {
      limits: { openTransactionsMax: 1 },
    }),
  )

  it(
    'limits commits too',
    stepwise(async (s) => {
      await s.send(...times(20, () => s.begin().commit()))
      expect(s.client.messages[0]).toBe(4)
    }, options),
  )

  it(
    'charges a write for the rows that its conditions scan',
    stepwise(async (s) => {
      const conditions = [{ kind: 'span', key: k('a'), end: k('b'), count: 100, since: v(0) }] as const
      await s.send(...times(3, () => write([], { conditions })))
      expect(s.client.messages).toEqual([1, 1, 1])
    }, options),
  )
})

describe('a watch', () => {
  it(
    'is told that it is held back by a lock of ten seconds, unless it watches other keys',
    stepwise(async (s) => {
      const tx = s.begin()
      const prepare = tx.prepare(set('x'))
      await s.send(prepare)
      const restore = dropResolverMessages()
      await s.cluster.runFor(10_500)
      await s.send(put('n', ''))
      const after = s.client.version(prepare)
      const beside = { ...s.poll(after, 0), end: k('x') }
      const outcomes = await s.send(s.poll(after, 0), beside)
      await s.send(tx.commit())
      restore()
      expect(outcomes).toBe('UNAVAILABLE changed')
      expect(s.client.reply(beside)).toMatchObject({ changes: [{ key: k('n') }] })
      await s.cluster.runFor(500)
      expect((await s.changes(after)).keys).toBe('nx')
    }),
  )

  it(
    'gets transactions that share a version in one batch, although they exceed a message',
    stepwise(
      async (s) => {
        const { cluster } = s
        const watch = cluster
          .clientCore()
          .core.changes({
            ...{ start: k('m'), end: k('z'), from: 'now' },
            ...{ keysOnly: false, changesMax: 1, bytesMax: 1, lingerMs: 0 },
          })
          [Symbol.asyncIterator]()
        await cluster.run(() => watch.next())
        const after = s.leader('x').replica.clock
        const all = [...'abc'].map((anchor) => s.begin(anchor))
        const keys = ['sp', 'ro', 'qn']
        for (const [at, tx] of all.entries())
          await s.send(tx.prepare([...keys[at]!].map((key) => putWrite(key, 'v'.repeat(4_000)))))
        const seen = v(s.leader('a').store.now + 50 * VERSION_TICKS_PER_MS)
        await s.send(...all.map((tx) => ({ ...tx.commit(), seen })))
        await s.send(put('t', ''))
        const poll = { ...s.poll(after, 0), bytesMax: 1 }
        await s.send(poll)
        expect(s.client.reply(poll)).toMatchObject({ changes: { length: 2 }, resumeKey: k('p') })
        for (const expected of ['nopqrs', 't']) {
          const { value } = await cluster.run(() => watch.next())
          expect((value as StoredBatch).changes.map(({ key }) => key).sort()).toEqual([...expected].map(k))
        }
        await watch.return!()
      },
      { splitAt: [...'bcm'].map(k), limits: { valueBytesMax: 4_000, batchBytesMax: 9_000, batchOperationsMax: 2 } },
    ),
  )
})
