import { afterEach, describe, expect, it, vi } from 'vitest'
import { statusSummary } from '../../../cli/output/status-tables.js'
import { decodeCursor, encodeCursor } from '../../../src/client/changes/cursor.js'
import type { ChangeBatch, Holdfast } from '../../../src/client/index.js'
import { versionAt, versionMs } from '../../../src/common/base/version.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import {
  dropReports,
  expectQueueToCollapse,
  LONG_MS,
  MergeFixture,
  MergeNetwork,
  RETENTION_MS,
} from './merge-fixture.js'

afterEach(() => {
  vi.restoreAllMocks()
})

/** Starts a cluster whose ranges at 'l' and 'r' are about to merge, and runs until a message of this type is held. */
async function interruptMerge(type: 'mergeOffer' | 'retireRequest' | 'retireAnswer') {
  const fixture = await MergeFixture.start()
  const network = new MergeNetwork(() => true)
  await fixture.drain(['l', 'r'])
  const [left, right] = [fixture.rangeOf('l').range, fixture.rangeOf('r').range]
  network.holds = (message) => message.type === type && (message.range === left || message.range === right)
  network.held.length = 0
  await fixture.waitFor(() => network.has(type))
  return { fixture, network, left, right, cluster: fixture.cluster, db: fixture.db }
}

describe('which ranges merge', () => {
  it.each([false, true])(
    'a drained queue is back to three ranges (transactional consumer: %s)',
    async (isTransactional) => {
      await expectQueueToCollapse({ splits: 8, isTransactional, withinMs: LONG_MS })
    },
  )

  it('a range stays while it has a row, however old', async () => {
    const fixture = await MergeFixture.start()
    await fixture.drain(['a', 'b', 'c', 'd', 'e'])
    await fixture.cluster.run(() => fixture.db.put('c/row', 1))
    await fixture.expectSettled(4)
    expect(fixture.rangeOf('c').span).toEqual({ start: rawKey('c'), end: rawKey('d') })
  })

  it("an operator's split lasts until its range has been written", async () => {
    const fixture = await MergeFixture.start()
    const { cluster, db } = fixture
    await fixture.drain(['a'])
    await cluster.run(() => db.cluster.split('b'))
    await cluster.runFor(LONG_MS)
    expect(fixture.ranges).toBe(3)
    await cluster.run(() => db.put('b', 1).then(() => db.delete('b')))
    await fixture.expectSettled(2)
  })

  it.each([{ mergeRanges: false }, { paused: true }])('none does with %o', async (settings) => {
    const fixture = await MergeFixture.start()
    await fixture.cluster.run(() => fixture.db.cluster.configure(settings))
    await fixture.drain(['a', 'b'])
    await fixture.cluster.runFor(LONG_MS)
    expect(fixture.ranges).toBe(3)
  })

  it('an upgraded cluster merges only after it is finalized', async () => {
    const fixture = await MergeFixture.start({ rangeVersion: 1 })
    const { cluster, db } = fixture
    const turnOn = () => cluster.run(() => db.cluster.configure({ mergeRanges: true }))
    await fixture.drain(['a', 'b', 'c'])
    await expect(turnOn()).rejects.toThrow('run `holdfast node finalize-upgrade` first')
    await cluster.runFor(LONG_MS)
    expect(fixture.ranges).toBe(4)
    await cluster.run(() => db.cluster.finalizeUpgrade())
    await fixture.expectSettled(2)
  })

  it('an open snapshot keeps its version readable', async () => {
    const fixture = await MergeFixture.start()
    const { cluster, db } = fixture
    await fixture.drain(['l', 'r'])
    const snapshot = await cluster.run(() => db.openSnapshot([{ prefix: 'r' }]))
    await cluster.run(() => db.put('l', 'newer').then(() => db.delete('l')))
    await cluster.runFor(LONG_MS)
    expect(await cluster.run(() => snapshot.get('r'))).toBeUndefined()
    await snapshot.close()
    await fixture.expectSettled(2)
  })
})

describe('a merge whose messages are delayed', () => {
  it('waits for the decision of the right range however long it takes, also under a new leader', async () => {
    const { fixture, network, cluster, db, left } = await interruptMerge('retireAnswer')
    await cluster.runFor(LONG_MS)
    const leader = cluster.leaderOf(left)!
    cluster.crash(leader)
    await cluster.runFor(5_000)
    expect(cluster.node(cluster.leaderOf(left)!).store!.mergesInProgress).toBe(1)
    cluster.restart(leader)
    network.heal()
    await fixture.expectSettled(2)
    await cluster.run(() => db.put('r', 'again'))
    expect(await cluster.run(() => db.get('r'))).toBe('again')
  })

  it('serves reads of the left range meanwhile, and explains why it takes no writes', async () => {
    const { cluster, db, right } = await interruptMerge('retireRequest')
    expect(await cluster.run(() => db.get('l'))).toBeUndefined()
    await expect(cluster.run(() => db.put('l', 1, { timeout: 2_000 }))).rejects.toThrow(
      `is being merged with range ${right}`,
    )
  })

  it('shows in the status until it has ended', async () => {
    const { fixture, network, cluster, db, left, right } = await interruptMerge('retireAnswer')
    const summary = async () => statusSummary(await cluster.run(() => db.cluster.status()), null)
    expect(await summary()).toContain(`taking no writes: 2 empty ranges (${left}, ${right})`)
    network.heal()
    await fixture.expectSettled(2)
    expect(await summary()).not.toContain('Merging')
  })

  it('serves not even a follower read from the retired range', async () => {
    const { cluster } = await interruptMerge('retireAnswer')
    const { core } = cluster.clientCore()
    await cluster.runFor(500)
    const read = () => core.get([rawKey('r')], { weak: { kind: 'follower' }, timeout: 2_000 })
    await expect(cluster.run(read)).rejects.toThrow('is being merged')
  })

  it('writes above every version that the right range has served, even if its clock was ahead', async () => {
    const { fixture, network, cluster, db } = await interruptMerge('retireRequest')
    const { core } = cluster.clientCore()
    const served = versionAt(versionMs(cluster.node(1).store!.now) + 1_500)
    core.see(served)
    await cluster.run(() => core.get([rawKey('r')], { weak: { kind: 'follower' } }))
    network.heal()
    await fixture.waitFor(() => fixture.ranges === 2)
    expect((await cluster.run(() => db.put('r', 1))).version).toBeGreaterThan(served)
  })

  /** Makes the right range refuse the first attempt, and returns the messages of that attempt. */
  async function refuseFirstAttempt() {
    const merge = await interruptMerge('retireRequest')
    const { fixture, network, cluster, db } = merge
    await cluster.run(() => db.put('r', 'meanwhile').then(() => db.delete('r')))
    const requests = network.take('retireRequest')
    network.holds = () => true
    for (const { deliver } of requests) deliver()
    await fixture.waitFor(() => network.has('retireAnswer'))
    const refusals = network.take('retireAnswer')
    for (const { deliver } of refusals) deliver()
    await cluster.runFor(3 * RETENTION_MS)
    network.held.length = 0
    return { ...merge, requests, refusals }
  }

  it('does not retire a range for a request that it has refused before', async () => {
    const { cluster, db, requests } = await refuseFirstAttempt()
    for (const { deliver } of requests) deliver()
    await cluster.runFor(1_000)
    await cluster.run(() => db.put('r', 'still served'))
    expect(cluster.violations).toEqual([])
  })

  it('does not take the refusal of an earlier attempt for that of the next', async () => {
    const { fixture, network, cluster, refusals } = await refuseFirstAttempt()
    network.holds = ({ type }) => type === 'retireAnswer'
    await fixture.waitFor(() => network.has('retireAnswer'))
    for (const { deliver } of refusals) deliver()
    await cluster.runFor(1_000)
    network.heal()
    await fixture.expectSettled(2)
  })

  it('is not published again by a report of the absorbed range', async () => {
    const { fixture, network, cluster, left } = await interruptMerge('mergeOffer')
    const outdated = fixture.rangeOf('r')
    await fixture.drain(['t'])
    const absorbed = fixture.rangeOf('r')
    network.heal()
    await fixture.expectSettled(2)
    const written = cluster.records.history.length
    const meta = cluster.node(cluster.leaderOf(1)!)
    const sender = cluster.nodes.find((node) => node !== meta)!
    sender.send(meta.id, { type: 'report', descriptors: [outdated, absorbed], nodes: [] })
    await cluster.runFor(2_000)
    expect(cluster.records.history.slice(written)).toEqual([])
    expect(fixture.rangeOf('r').range).toBe(left)
  })
})

describe('a client whose routes predate a merge', () => {
  const put = (keys: string) => [...keys].map((key) => ({ put: key, value: 1 }))

  it.each<[string, string, (db: Holdfast) => Promise<unknown>]>([
    ['a batch with two participants in the merged range', '!lr', (db) => db.batch(put('!lr'))],
    ['a batch with its home and a participant there', 'lr', (db) => db.batch(put('lr'))],
    ['a batch with its home and two participants there', 'lor', (db) => db.batch(put('lor'))],
    [
      'a transaction that writes to the former ranges',
      '!lr',
      (db) =>
        db.transaction(async (tx) => {
          await tx.get('!')
          for (const key of '!lr') tx.put(key, 1)
        }),
    ],
  ])('commits %s', async (_, keys, write) => {
    const fixture = await MergeFixture.start()
    const { cluster } = fixture
    await fixture.drain(['l', 'o', 'r'])
    const db = cluster.client()
    await cluster.run(() => db.getMany([...'!lor']))
    await fixture.expectSettled(2)
    await cluster.run(() => write(db))
    expect(await cluster.run(() => db.getMany([...keys]))).toEqual([...keys].map(() => 1))
    await fixture.waitFor(() => cluster.openTransaction === null)
  })
})

it('a row does not return on a node that has missed its delete and the merge after it', async () => {
  const fixture = await MergeFixture.start({ limits: { stateSyncEveryBytes: 1 } })
  const { cluster, db } = fixture
  await fixture.drain(['l', 'r'])
  await cluster.run(() => db.put('r', 'deleted later'))
  await cluster.runFor(500)
  cluster.kill(3)
  await cluster.run(() => db.delete('r'))
  await fixture.waitFor(() => fixture.ranges === 2)
  await cluster.runFor(2_000)
  cluster.restart(3)
  await fixture.expectSettled(2)
  await cluster.checkStored()
  expect(cluster.violations).toEqual([])
})

describe('a node that has missed a merge and the split after it', () => {
  it.each([
    ['its log', 512 * 1024],
    ['a snapshot', 0],
  ])('catches up from %s, and lets the new range survive the loss of another node', async (_, retained) => {
    const limits = { logRetainedForFollowersBytes: retained, logRetainedForSnapshotsBytes: retained }
    const fixture = await MergeFixture.start({ limits: { ...limits, stateSyncEveryBytes: 1_024 } })
    const { cluster, db } = fixture
    await fixture.drain(['l', 'r'])
    await cluster.runFor(500)
    cluster.crash(3)
    await fixture.waitFor(() => fixture.ranges === 2)
    await cluster.run(async () => {
      for (let count = 0; count < 20; count++) await db.put(count % 2 === 0 ? 'm' : 't', 'x'.repeat(500))
      await db.cluster.split('s')
      await db.put('t', 'kept')
    })
    await cluster.runFor(2_000)
    cluster.crash(2)
    cluster.restart(3)
    expect(await cluster.run(() => db.get('t', { timeout: 30_000 }))).toBe('kept')
    cluster.restart(2)
    await fixture.expectSettled(3)
    await cluster.checkStored()
    expect(cluster.violations).toEqual([])
  })

  it.each([
    { when: 'it starts at the former boundary', at: 'r' },
    { when: 'it starts inside the absorbed range', at: 's' },
    { when: 'its parent was split off after the merge too', earlier: 'r', at: 't' },
    { when: 'its only replica restarts before it is indexed', at: 'r', restarts: true },
  ])('gives its vote to a range that has never had a leader if $when', async ({ earlier, at, restarts }) => {
    const limits = { logRetainedForFollowersBytes: 0, logRetainedForSnapshotsBytes: 0, stateSyncEveryBytes: 1_024 }
    const fixture = await MergeFixture.start({ limits })
    const { cluster, db } = fixture
    await fixture.drain(['l', 'r'])
    await cluster.runFor(500)
    cluster.crash(3)
    // Node 3 would remove its replica of the absorbed range if it found the merged descriptor in the index.
    const endOutage = dropReports(() => true)
    await fixture.waitFor(() => fixture.ranges === 2)
    await cluster.run(async () => {
      for (let count = 0; count < 20; count++) await db.put(count % 2 === 0 ? 'm' : 't', 'x'.repeat(500))
      if (earlier !== undefined) await db.cluster.split(earlier)
      await db.put('t', 'kept')
    })
    await cluster.runFor(1_000)
    const { range, generation } = fixture.rangeOf('t')
    const leader = cluster.leaderOf(range)!
    const follower = leader === 1 ? 2 : 1
    const parent = cluster.node(leader).store!.replica(range)!
    const split = db.cluster.split(at).catch(() => {})
    expect(await cluster.runWhile(() => parent.descriptor.generation === generation, LONG_MS)).toBe(true)
    cluster.crash(follower)
    // The log is truncated meanwhile, so node 3 skips the split.
    await cluster.runFor(2_000)
    cluster.restart(3)
    await cluster.runFor(5_000)
    expect(cluster.node(3).store!.replica(fixture.rangeOf('t').range)).toBeUndefined()
    if (restarts) {
      cluster.crash(leader)
      cluster.restart(leader)
    }
    endOutage()
    expect(await cluster.run(() => db.get('t', { timeout: 30_000 }))).toBe('kept')
    cluster.restart(follower)
    await cluster.run(() => split)
    await fixture.expectSettled(earlier === undefined ? 3 : 4)
  })
})

describe('a watch', () => {
  const SPAN = { start: 'l', end: 'z' }
  const boundariesOf = (cursor: string) => decodeCursor(cursor).frontier.length

  async function nextChanges(fixture: MergeFixture, watch: AsyncIterator<ChangeBatch>): Promise<ChangeBatch> {
    for (;;) {
      const { value } = await fixture.cluster.run(() => watch.next())
      if (value.changes.length > 0) return value
    }
  }

  async function cursorBeforeMerge(): Promise<{ fixture: MergeFixture; cursor: string }> {
    const fixture = await MergeFixture.start()
    await fixture.drain(['l', 'o', 'r'])
    await fixture.cluster.run(() => fixture.db.snapshot([SPAN], (snapshot) => snapshot.get('l')))
    const watch = fixture.db.watch(SPAN)[Symbol.asyncIterator]()
    const { value } = await fixture.cluster.run(() => watch.next())
    await watch.return?.()
    await fixture.expectSettled(2)
    return { fixture, cursor: value.cursor }
  }

  it('continues across merges, delivers a batch over former boundaries whole, and drops them from its cursor', async () => {
    const fixture = await MergeFixture.start()
    const { cluster, db } = fixture
    await fixture.drain(['l', 'o', 'r'])
    const watch = db.watch(SPAN)[Symbol.asyncIterator]()
    const first = await cluster.run(() => watch.next())
    expect(boundariesOf(first.value.cursor)).toBe(3)
    const write = async () => {
      while (fixture.ranges > 2) await new Promise<void>((resolve) => cluster.scheduler.schedule(5, resolve, true))
      await db.batch(['l', 'o', 'r'].map((key) => ({ put: key, value: 1 })))
    }
    const written = write()
    const { changes, cursor } = await nextChanges(fixture, watch)
    await cluster.run(() => written)
    expect(changes.map(({ key }) => key).sort()).toEqual(['l', 'o', 'r'])
    expect(boundariesOf(cursor)).toBe(1)
  })

  it('resumes from a cursor of the absorbed ranges', async () => {
    const { fixture, cursor } = await cursorBeforeMerge()
    await fixture.cluster.run(() => fixture.db.put('r', 'later'))
    const watch = fixture.db.watch({ ...SPAN, from: cursor })[Symbol.asyncIterator]()
    expect((await nextChanges(fixture, watch)).changes).toMatchObject([{ key: 'r', value: 'later' }])
  })

  it('does not resume from a cursor with a history that none of them had', async () => {
    const { fixture, cursor } = await cursorBeforeMerge()
    await fixture.cluster.run(() => fixture.db.put('r', 'later'))
    const position = decodeCursor(cursor)
    const frontier = position.frontier.map((entry) => ({ ...entry, history: { ...entry.history, digest: 7 } }))
    const watch = fixture.db.watch({ ...SPAN, from: encodeCursor({ ...position, frontier }) })
    await expect(nextChanges(fixture, watch[Symbol.asyncIterator]())).rejects.toMatchObject({ code: 'COMPACTED' })
  })
})
