import { describe, expect, it, vi } from 'vitest'
import type { RangeId, Version } from '../../../src/common/base/ids.js'
import { RangeIdAllocator } from '../../../src/store/replicas/node/index/range-id-allocator.js'
import { INTERNAL_PROPOSAL } from '../../../src/store/replicas/replica/proposals.js'
import { changeLogKey } from '../../../src/store/storage/state/keys.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { del } from '../../store/kv/helpers.js'
import { bytes, Client, get, k, put, putWrite, scan, split, v, write } from '../../store/replicas/requests.js'
import { stepwise } from './stepper.js'

const set = (...keys: string[]) => keys.map((key) => putWrite(key, 'new'))
const absent = (key: string) => ({ kind: 'absent', key: k(key) }) as const
const unchanged = (count: number, since: Version) => ({ kind: 'span', key: k('p'), end: k('t'), count, since }) as const

describe('two-phase commit', () => {
  it(
    'makes reads of a prepared key wait, and writes it at the version of the commit',
    stepwise(async (s) => {
      const tx = s.begin()
      await s.send(tx.prepare(set('x')))
      const [latest, follower] = [get(['x']), { ...get(['x']), weak: { kind: 'follower' } } as const]
      await s.putAhead('y')
      expect(await s.send(latest, follower, get(['y']))).toBe('nothing nothing rows')
      const commit = tx.commit()
      expect(await s.send(commit)).toBe('written')
      for (const read of [latest, follower])
        expect(s.client.reply(read)).toMatchObject({ rows: [{ version: s.client.version(commit) }] })
    }),
  )

  it(
    'aborts the transaction of a dead client, and refuses its late commit even after a restart',
    stepwise(async (s) => {
      const tx = s.begin('a', 1)
      await s.send(tx.prepare(set('x')))
      expect(s.leader('x').store.status().transactions).toMatchObject({ open: 1, oldestLock: { range: 3, home: 2 } })
      await s.cluster.runFor(1_200)
      await s.restart(1)
      expect(await s.send(tx.commit())).toBe('CONFLICT')
      expect(await s.values('a', 'x')).toEqual([null, null])
      expect(s.leader('x').store.status().transactions).toEqual({ open: 0, conflicts: 1, oldestLock: null })
    }),
  )

  it(
    'answers a push that arrives behind the commit with its version',
    stepwise(async (s) => {
      const tx = s.begin()
      await s.send(tx.prepare(set('x')))
      const [commit, push] = [tx.commit(), tx.push()]
      await s.send(commit, push)
      expect(s.client.reply(push)).toMatchObject({ commit: s.client.version(commit) })
      expect(await s.values('a', 'x')).toEqual(['new', 'new'])
    }),
  )

  it(
    'unlocks at once if the commit fails its validation or comes too late',
    stepwise(async (s) => {
      const [first, second] = [s.begin('a'), s.begin('b')]
      await s.send(put('a', 'old'), first.prepare(set('x')), second.prepare(set('y')))
      expect(await s.send(first.commit([absent('a')]), second.commit([], { before: v(1) }))).toBe(
        'CONDITION_FAILED CONFLICT',
      )
      expect(await s.values('x', 'y')).toEqual([null, null])
    }),
  )

  it(
    'does not let a faulty client commit below its prepare',
    stepwise(async (s) => {
      const tx = s.begin()
      const early = tx.commit()
      await s.putAhead('y')
      await s.send(tx.prepare(set('x')))
      await s.send(early)
      expect(await s.values('x')).toEqual([null])
    }),
  )

  it(
    'keeps locks through splits and a restart, and resolves every part',
    stepwise(async (s) => {
      const tx = s.begin()
      const keys = [...'nopqrstu']
      await s.send(tx.prepare(set(...keys)))
      for (const key of keys.slice(1)) expect(await s.send(split(key))).toBe('split')
      await s.restart(1)
      expect(await s.send(get(['n']), get(['u']), tx.prepare(set('n')))).toBe('nothing nothing written')
      expect(await s.send(tx.commit())).toBe('written')
      await s.cluster.runFor(1_000)
      expect(await s.values(...keys)).toEqual(keys.map(() => 'new'))
    }),
  )

  it(
    'keeps a read lock through a restart',
    stepwise(async (s) => {
      const tx = s.begin()
      await s.send(tx.prepare(set('y'), [absent('x')]))
      await s.restart(1)
      const blocked = put('x', 'later')
      expect(await s.send(blocked)).toBe('nothing')
      await s.send(tx.commit())
      expect(s.outcomes(blocked)).toBe('written')
    }),
  )

  it(
    'moves a commit record with its anchor, and refuses a push that the split has overtaken',
    stepwise(async (s) => {
      const tx = s.begin('c')
      await s.send(tx.prepare(set('x')))
      // The split gets its range id at once, so that it is proposed before the push.
      vi.spyOn(RangeIdAllocator.prototype, 'take').mockImplementationOnce((waiter) => {
        waiter.use(99 as RangeId)
        return true
      })
      expect(await s.send(tx.commit(), split('b'), tx.push())).toBe('written split RANGE_MOVED')
      expect(s.leader('c').replica.machine.transactions.commits.size).toBe(1)
      expect(await s.values('c', 'x')).toEqual(['new', 'new'])
    }),
  )

  it.each([
    ['written', set('x')],
    ['only read', []],
  ])('orders later writes to a key that was %s after the commit, although its range is behind', (_, writes) =>
    stepwise(async (s) => {
      const tx = s.begin()
      await s.send(tx.prepare(writes, [absent('x')]))
      await s.putAhead('b')
      const [commit, later] = [tx.commit(), put('x', 'later')]
      expect(await s.send(commit, later)).toBe('written written')
      expect(s.client.version(later)).toBeGreaterThan(s.client.version(commit))
    })(),
  )

  it(
    'shows a waiting read a commit above the clock at which it arrived',
    stepwise(async (s) => {
      const [tx, read] = [s.begin(), get(['x'])]
      await s.send(tx.prepare(set('x')))
      await s.send(put('y', ''))
      expect(await s.send(read)).toBe('nothing')
      await s.send(tx.commit())
      expect(s.client.values(read)).toEqual(['new'])
    }),
  )

  it(
    'frees the room of resolved commits as fast as new ones arrive',
    stepwise(
      async (s) => {
        for (const key of 'wxyz') {
          const tx = s.begin()
          await s.send(tx.prepare(set(key)))
          expect(await s.send(tx.commit())).toBe('written')
        }
      },
      { limits: { openTransactionsMax: 2 } },
    ),
  )

  it(
    'accepts a push while the proposal queue is full',
    stepwise(async (s) => {
      const tx = s.begin()
      await s.send(tx.prepare(set('x')))
      s.leader('a').replica.proposals.offer({
        ...INTERNAL_PROPOSAL,
        bytes: s.cluster.limits.rangeProposalBytesMax,
        make: (version) => ({ kind: 'forget', version, versions: [] }),
        settle: () => {},
      })
      expect(await s.send(tx.push())).toBe('pushed')
    }),
  )

  it(
    'holds garbage collection back for a lock',
    stepwise(
      async (s) => {
        const prepare = s.begin().prepare(set('x'))
        await s.send(prepare)
        await s.send(put('y', 'later'))
        await s.cluster.runFor(6_000)
        expect(s.leader('x').replica.machine.bookkeeping.gcThreshold).toBe(s.client.version(prepare))
      },
      { limits: { historyRetentionMs: 500, readPinMs: 200 } },
    ),
  )

  it.each([{ openTransactionsMax: 1 }, { openTransactionBytesMax: 100 }])('makes a prepare wait beyond %o', (limits) =>
    stepwise(
      async (s) => {
        const [first, waiting] = [s.begin(), s.begin().prepare(set('y'))]
        expect(await s.send(first.prepare(set('x')), waiting)).toBe('written nothing')
        expect(await s.values('y')).toEqual([null])
        await s.send(first.commit())
        expect(s.outcomes(waiting)).toBe('written')
      },
      { limits },
    )(),
  )
})

describe('the reads of a transaction', () => {
  it.each([
    ['an insert', [putWrite('r', '')]],
    ['a delete', [del('q')]],
    ['an insert and a delete', [putWrite('r', ''), del('q')]],
  ])('fail validation after %s in a scanned span', (_, writes) =>
    stepwise(async (s) => {
      await s.send(put('q', ''))
      const conditions = [unchanged(1, s.leader('q').replica.clock)]
      const check = () => write([], { conditions })
      expect(await s.send(check(), write(writes), check())).toBe('written written CONDITION_FAILED')
      expect(await s.send(check())).toBe('CONDITION_FAILED')
    })(),
  )

  it(
    'report the version of a delete, and of the oldest lock',
    stepwise(async (s) => {
      const [prepare, deletion] = [s.begin().prepare(set('x')), write([del('q')])]
      await s.send(put('q', ''), prepare, deletion)
      for (const read of [get(['q']), scan('p', 't')]) {
        await s.send({ ...read, transaction: { reserve: null, omitValues: false } })
        expect(s.client.reply(read)).toMatchObject({
          versions: { newest: s.client.version(deletion), resolved: s.client.version(prepare) },
        })
      }
    }),
  )

  it(
    'cannot miss a delete whose tombstone was collected',
    stepwise(
      async (s) => {
        const deletion = write([del('q')])
        await s.send(put('q', ''), deletion)
        await s.cluster.runFor(30_000)
        await s.restart(1)
        for (const read of [get(['q']), scan('p', 't')]) {
          await s.send({ ...read, transaction: { reserve: null, omitValues: false } })
          expect(s.client.reply(read)).toMatchObject({
            versions: { newest: expect.toSatisfy((newest: number) => newest >= s.client.version(deletion)) },
          })
        }
      },
      { limits: { historyRetentionMs: 500, readPinMs: 200 } },
    ),
  )

  it(
    'at an old version neither use nor fill the cache',
    stepwise(async (s) => {
      const old = put('x', 'old')
      await s.send(old, put('x', 'new'))
      await s.restart(1)
      for (const read of [get(['x']), get(['x'])]) {
        await s.send({ ...read, at: s.client.version(old) })
        expect([...s.client.values(read), ...(await s.values('x'))]).toEqual(['old', 'new'])
      }
    }),
  )
})

describe('contention', () => {
  it(
    'shares read locks, but not with a prepare behind a waiting writer',
    stepwise(async (s) => {
      const [first, second, third] = [s.begin('a'), s.begin('b'), s.begin('c')]
      const conditions = [unchanged(0, v(0))]
      expect(await s.send(first.prepare([], conditions), second.prepare([], conditions))).toBe('written written')
      const waiting = [put('q', ''), third.prepare([], conditions)]
      expect(await s.send(...waiting, get(['q']))).toBe('nothing nothing rows')
      await s.send(first.commit(), second.commit())
      expect(s.outcomes(...waiting)).toBe('written CONDITION_FAILED')
    }),
  )

  it(
    'shares no read lock on a key that is waiting to expire',
    stepwise(async (s) => {
      const expiring = write([{ kind: 'put', key: k('q'), codec: 'utf8', value: bytes('old'), ttlMs: 500 }])
      await s.send(expiring)
      const [first, second] = [s.begin('a'), s.begin('b')]
      const conditions = [unchanged(1, s.client.version(expiring))]
      expect(await s.send(first.prepare([], conditions))).toBe('written')
      await s.cluster.runFor(600)
      const waiting = second.prepare([], conditions)
      expect(await s.send(waiting)).toBe('nothing')
      await s.send(first.push())
      expect(s.outcomes(waiting)).toBe('CONDITION_FAILED')
    }),
  )

  it(
    'aborts a younger transaction for an older one that waits behind another request',
    stepwise(async (s) => {
      const [older, younger] = [s.begin('a'), s.begin('b')]
      await s.send(younger.prepare(set('x')))
      expect(await s.send(write(set('x', 'y')), older.prepare(set('y')))).toBe('written written')
      expect(await s.send(younger.commit(), older.commit())).toBe('CONFLICT written')
    }),
  )

  it(
    'grants a key to the oldest transaction first, so that none is aborted',
    stepwise(async (s) => {
      const [holder, older, younger] = [s.begin('a'), s.begin('b'), s.begin('c')]
      await s.send(holder.prepare(set('x')), younger.prepare(set('x')), put('x', ''), older.prepare(set('x')))
      for (const tx of [holder, older, younger]) expect(await s.send(tx.commit())).toBe('written')
    }),
  )

  it(
    'makes room in a full queue at the expense of the client that has filled it',
    stepwise(
      async (s) => {
        const holder = s.begin()
        const flood = Array.from({ length: 4 }, () => put('x', ''))
        expect(await s.send(holder.prepare(set('x')), ...flood)).toBe('written nothing nothing nothing OVERLOADED')
        const modest = Object.assign(new Client(), { client: { user: 'ann', connection: '1' } })
        const { store, replica } = s.leader('x')
        const request = put('x', '', { range: replica.range, generation: replica.descriptor.generation })
        store.submit([request], modest)
        await s.send(holder.commit())
        expect(modest.outcome(request)).toBe('written')
        expect(s.outcomes(...flood)).toBe('written written OVERLOADED OVERLOADED')
      },
      { limits: { lockWaitBytesMax: 15_000 } },
    ),
  )

  it(
    'rejects the youngest prepare if the queue is full',
    stepwise(
      async (s) => {
        const [holder, older, younger] = [s.begin('a', 1), s.begin('b', 1), s.begin('c', 1)]
        const prepares = [holder, younger, older].map((tx) => tx.prepare(set('x')))
        expect(await s.send(...prepares)).toBe('written OVERLOADED nothing')
      },
      { limits: { lockWaitBytesMax: 5_000 } },
    ),
  )

  it(
    'does not make the retry of a prepare wait for its own lock',
    stepwise(async (s) => {
      const tx = s.begin()
      expect(await s.send(tx.prepare(set('x')), tx.prepare(set('x')))).toBe('written written')
    }),
  )

  it(
    'lets a scan behind a lock hold back only prepares, and only for a second',
    stepwise(async (s) => {
      await s.send(s.begin().prepare(set('x')))
      await s.send(scan('m', null))
      const prepare = s.begin().prepare(set('y'))
      expect(await s.send(prepare, put('z', ''))).toBe('nothing written')
      await s.cluster.runFor(900)
      expect(s.outcomes(prepare)).toBe('written')
    }),
  )

  it(
    'rejects a request if the queue is full, or after half of its timeout',
    stepwise(
      async (s) => {
        await s.send(s.begin().prepare(set('x')))
        const waiting = put('x', '', { timeoutMs: 400 })
        expect(await s.send(waiting, put('x', ''))).toBe('nothing OVERLOADED')
        await s.cluster.runFor(150)
        expect(s.client.reply(waiting)).toMatchObject({ error: { message: expect.stringMatching(/"x".*range 2/) } })
      },
      { limits: { lockWaitBytesMax: 5_000 } },
    ),
  )

  it.each(['commit', 'release', 'expiry'])('holds a put back until the %s of a reservation', (end) =>
    stepwise(async (s) => {
      const { priority, commit } = s.begin('a')
      await s.send({ ...get(['a']), transaction: { reserve: priority, omitValues: false } })
      const blind = put('a', 'blind')
      expect(await s.send(blind)).toBe('nothing')
      if (end === 'commit') expect(await s.send(commit([absent('a')], { participants: [] }))).toBe('written')
      else if (end === 'release') await s.send({ ...get([]), kind: 'release', key: k('a'), priority })
      else await s.cluster.runFor(900)
      expect(s.outcomes(blind)).toBe('written')
    })(),
  )
})

describe('a watch', () => {
  it(
    'is not answered by a replica that has not reached its position',
    stepwise(async (s) => {
      await s.send(put('x', ''))
      const { clock } = s.leader('x').replica
      expect(await s.send(s.poll(clock, 0), s.poll(v(clock + 1), 0))).toBe('changed UNAVAILABLE')
    }),
  )

  it.each([
    ['memory', {}],
    ['the change log', { recentChangesBytesMax: 0, changesLogReadBytes: 1 }],
  ])('stops at a lock, and gets a late commit in version order from %s', (_, limits) =>
    stepwise(
      async (s) => {
        const { after: start } = await s.changes(s.leader('x').replica.clock)
        const tx = s.begin()
        await s.send(put('n', ''), tx.prepare(set('x')))
        for (const key of 'op') await s.send(put(key, ''))
        const { keys, after } = await s.changes(start)
        expect(keys).toBe('n')
        const waiting = s.poll(after, 1_000)
        await s.send(waiting)
        for (const key of 'qrs') await s.putAhead(key)
        expect(s.outcomes(waiting)).toBe('nothing')
        await s.send(tx.commit())
        expect(s.outcomes(waiting)).toBe('changed')
        expect((await s.changes(after)).keys).toBe('opxqrs')
      },
      { limits },
    )(),
  )
})

describe('an open transaction', () => {
  const lagging = { nodes: 3, limits: { snapshotChunkBytes: 1 }, rare: { 'log cut early': 1, 'early sync': 1 } }

  it(
    'reaches a lagging replica in a snapshot, together with a late commit',
    stepwise(async (s) => {
      const [first, second] = [s.begin('a'), s.begin('b')]
      const id = [1, 2, 3].find((each) => each !== s.leader('a').id && each !== s.leader('x').id)!
      await s.send(first.prepare(set('w', 'x')))
      await s.putAhead('n')
      s.cluster.crash(id)
      await s.send(first.commit(), second.prepare(set('y')))
      await s.cluster.runFor(1_000)
      s.cluster.restart(id)
      await s.cluster.runFor(3_000)
      const { range, machine } = s.leader('x').replica
      const follower = s.cluster.node(id).store!.replica(range)!
      expect([follower.stateEpoch, follower.machine.transactions.locks.size]).toEqual([1, 1])
      expect(follower.machine.transactions.all).toEqual(machine.transactions.all)
      expect(await s.send(second.commit())).toBe('written')
      await s.cluster.runFor(500)
      await s.cluster.checkStored()
    }, lagging),
  )

  it(
    'is completed after a recovery from a lost majority',
    stepwise(
      async (s) => {
        const { cluster } = s
        const [committed, undecided] = [s.begin('a'), s.begin('b')]
        await s.send(committed.prepare(set('x')), undecided.prepare(set('y')))
        const { id, store } = s.leader('a')
        const lost = [1, 2, 3].filter((each) => each !== id)
        for (const each of lost) cluster.crash(each)
        // The commit reaches only the survivor's log.
        store.submit([committed.commit()], s.client)
        await cluster.runFor(3_000)
        const db = cluster.client()
        await cluster.run(() => db.cluster.recover({ lost }))
        expect(await cluster.run(() => db.getMany([...'axby'], { timeout: 20_000 }))).toEqual([
          'new',
          'new',
          undefined,
          undefined,
        ])
      },
      { nodes: 3 },
    ),
  )

  it(
    'that the only replica has lost stops its range until an operator discards it',
    stepwise(async (s) => {
      const { cluster } = s
      await s.send(put('y', 'kept'))
      await s.send(s.begin().prepare(set('x')))
      const { range, clock } = s.leader('x').replica
      const record = Buffer.from(changeLogKey(range, clock))
      cluster.markTampered(1, range)
      await s.restart(1, () => cluster.node(1).disk.db.hide(new SeededRandom(1), (key) => record.equals(key)))
      expect(await s.send(get(['x']), put('y', ''), get(['a']))).toBe('DATA_LOSS DATA_LOSS rows')
      expect(await cluster.run(() => cluster.client().cluster.discardLost(range))).toEqual({ transactions: 1 })
      await cluster.runFor(100)
      expect(await s.values('x', 'y')).toEqual([null, 'kept'])
      expect(s.leader('x').replica.machine.bookkeeping.gcThreshold).toBeGreaterThan(clock)
    }),
  )
})
