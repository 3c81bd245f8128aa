import { afterEach, describe, expect, it, vi } from 'vitest'
import type { Descriptor } from '../../../src/common/base/descriptor.js'
import { META_RANGE, type RangeId } from '../../../src/common/base/ids.js'
import type { PeerMessage } from '../../../src/store/replicas/base/ports.js'
import { PeerDispatcher } from '../../../src/store/replicas/loop/peer-dispatcher.js'
import { MetaIndex } from '../../../src/store/replicas/node/index/meta-index.js'
import { dropReports, LONG_MS, MergeFixture, SHORT_LOGS } from './merge-fixture.js'

afterEach(() => {
  vi.restoreAllMocks()
})

function rangeOf(message: PeerMessage): RangeId | null {
  if (message.type === 'place') return message.descriptor.range
  return 'range' in message ? message.range : null
}

/** Drops the messages of this range, and those by which a child proves its split, until the result is called. */
function dropMessagesOf(range: RangeId, drops: (message: PeerMessage) => boolean = () => true): () => void {
  const { dispatch } = PeerDispatcher.prototype
  const spy = vi.spyOn(PeerDispatcher.prototype, 'dispatch')
  spy.mockImplementation(function (this: PeerDispatcher, from, message) {
    if (message.type === 'place') return
    if (rangeOf(message) !== range || !drops(message)) dispatch.call(this, from, message)
  })
  return () => spy.mockRestore()
}

/** The ways in which the index may hear of a split before its only witness fails. */
const INDEXED = {
  'neither half': { drops: () => true, limits: {} },
  'both halves': { drops: () => false, limits: {} },
  'only the child': { drops: ({ span }: Descriptor) => span.end !== null, limits: {} },
  'what fits one report': { drops: () => false, limits: { reportBytesMax: 1 } },
}

describe('a merged range splits, and the only node that has applied the split stays down', () => {
  // The absorbed range starts at 'r', and node 3 still has its replica.
  it.each<{ indexed: keyof typeof INDEXED; at: string; earlier?: string }>([
    { indexed: 'neither half', at: 'r' },
    { indexed: 'both halves', at: 's' },
    { indexed: 'only the child', at: 's' },
    { indexed: 'only the child', earlier: 's', at: 't' },
    { indexed: 'what fits one report', at: 'o' },
    { indexed: 'what fits one report', at: 'r' },
    { indexed: 'what fits one report', earlier: 's', at: 't' },
  ])('the others serve all keys if the index has $indexed of a split at $at', async ({ indexed, at, earlier }) => {
    const { drops, limits } = INDEXED[indexed]
    const fixture = await MergeFixture.start({ limits: { ...SHORT_LOGS, ...limits } })
    const { cluster, db } = fixture
    await fixture.drain(['l', 'r'])
    await cluster.runFor(500)
    cluster.crash(3)
    await fixture.waitFor(() => fixture.ranges === 2)
    await cluster.run(async () => {
      for (let count = 0; count < 20; count++) await db.put(count % 2 === 0 ? 'm' : 't', 'x'.repeat(500))
      if (earlier !== undefined) await db.cluster.split(earlier)
      for (const key of 'mt') await db.put(key, 'kept')
    })
    await cluster.runFor(2_000)

    const { range, generation } = fixture.rangeOf('t')
    const leader = cluster.leaderOf(range)!
    const [applied, lagging] = [leader, 3 - leader].map((id) => cluster.node(id).store!.replica(range)!)
    const publishAll = dropReports(drops)
    const split = db.cluster.split(at).catch(() => {})
    await cluster.runWhile(() => applied!.descriptor.generation === generation, LONG_MS)
    const deliverAll = dropMessagesOf(range)
    await cluster.runFor(100)
    expect([applied!.descriptor.generation, lagging!.descriptor.generation]).toEqual([generation + 1, generation])
    cluster.crash(leader)
    deliverAll()
    publishAll()
    cluster.restart(3)

    expect(await cluster.run(() => db.getMany(['m', 't'], { timeout: 30_000 }))).toEqual(['kept', 'kept'])
    await cluster.run(() => db.batch([...'mt'].map((key) => ({ put: key, value: 'written' }))))
    await cluster.run(() => split)
    expect(cluster.violations).toEqual([])
  })
})

describe('a leader proposes a split, and is deposed without noticing', () => {
  it.each([
    { outcome: 'applies it once the child is indexed', isReplicated: true },
    { outcome: 'does not mistake the splits of its successor for it', isReplicated: false },
  ])('it $outcome', async ({ isReplicated }) => {
    const fixture = await MergeFixture.start()
    const { cluster, db } = fixture
    await fixture.drain(['l', 'r'])
    await fixture.waitFor(() => fixture.ranges === 2)
    await cluster.run(() => db.put('m', 'kept'))
    const { range, generation } = fixture.rangeOf('t')
    // The meta range must keep its leader.
    const deposed = (cluster.leaderOf(META_RANGE)! % 3) + 1
    await cluster.run(() => db.cluster.transferLeader({ range, to: deposed }))
    await cluster.run(() => db.put('t', 'older'))
    const replica = cluster.node(deposed).store!.replica(range)!
    const deliverAll = dropMessagesOf(
      range,
      (message) => !isReplicated || ('to' in message && message.to === replica.id),
    )
    const split = db.cluster.split('s').catch(() => {})
    expect(await cluster.runWhile(() => replica.uncommittedSplits().length === 0, LONG_MS)).toBe(true)
    await cluster.runFor(5)
    cluster.pause(deposed, { suspended: true })
    deliverAll()
    await cluster.runFor(5_000)
    if (!isReplicated) await cluster.run(() => cluster.client().cluster.split('q'))
    await cluster.run(() => cluster.client().put('t', 'newer'))

    const deliverAgain = dropMessagesOf(range, (message) => 'to' in message && message.to === replica.id)
    cluster.resume(deposed)
    const read = db.get('t', { timeout: 30_000 })
    await cluster.runFor(3_000)
    expect(replica.descriptor.generation).toBe(isReplicated ? generation + 1 : generation)
    deliverAgain()
    expect(await cluster.run(() => read)).toBe('newer')
    await cluster.run(() => split)
    expect(cluster.violations).toEqual([])
  })
})

describe('a range merges, splits and is emptied while a node is down, and the index still lists an absorbed range', () => {
  it.each([
    { hidden: 'its only child', boundaries: ['t'] },
    { hidden: 'the first of its two children', boundaries: ['t', 'r'] },
  ])('that node can vote for $hidden, which the outdated row hides', async ({ boundaries }) => {
    const fixture = await MergeFixture.start({ limits: SHORT_LOGS })
    const { cluster, db } = fixture
    await cluster.run(() => db.cluster.configure({ mergeRanges: false }))
    await fixture.drain(['l', ...boundaries])
    await cluster.runFor(500)
    cluster.crash(3)
    const publishAll = dropReports(({ span, lastMerge }) => lastMerge !== undefined && span.end === null)
    const last = fixture.rangeOf('t').range
    // A row makes the last range merge last, so that the index misses only that merge.
    await cluster.run(async () => {
      await db.put('t', 'for now')
      await db.cluster.configure({ mergeRanges: true })
    })
    await fixture.waitFor(() => fixture.ranges === 3)
    await cluster.run(() => db.delete('t'))
    await fixture.waitFor(() => fixture.ranges === 2)
    await cluster.run(async () => {
      for (let count = 0; count < 20; count++) await db.put('t', 'x'.repeat(500))
      for (const key of boundaries) await db.put(key, 'kept')
      for (const key of boundaries) await db.cluster.split(key)
      await db.delete('!')
    })
    await cluster.runFor(12_000)

    cluster.crash(2)
    cluster.restart(3)
    // This is long enough for node 3 to drop the tombstones that it believes it no longer needs.
    await cluster.runFor(12_000)
    expect(cluster.node(3).store!.replica(last)).toBeDefined()
    publishAll()
    expect(await cluster.run(() => db.get('t', { timeout: 30_000 }))).toBe('kept')
    expect(cluster.violations).toEqual([])
  })
})

it('late messages do not revive an absorbed range on a node without its tombstone, whatever the index says', async () => {
  const fixture = await MergeFixture.start({ limits: SHORT_LOGS })
  const { cluster, db } = fixture
  await fixture.drain(['l'])
  cluster.crash(3)
  await cluster.run(async () => {
    await db.cluster.split('r')
    for (let count = 0; count < 20; count++) await db.put('m', 'x'.repeat(500))
  })
  await cluster.runFor(1_000)
  // Node 3 skips the split, so it is sent everything that can create a voter.
  const { range } = fixture.rangeOf('r')
  const dispatched = vi.spyOn(PeerDispatcher.prototype, 'dispatch')
  cluster.restart(3)
  await fixture.waitFor(() => cluster.node(3).store?.replica(range)?.hasState === true)
  const late = dispatched.mock.calls.filter(([from, message]) => from !== 3 && rangeOf(message) === range)
  dispatched.mockRestore()
  expect(late.map(([, { type }]) => type)).toEqual(expect.arrayContaining(['place', 'snapshotOffer']))
  await cluster.run(() => db.put('r', 1).then(() => db.batch([{ delete: 'm' }, { delete: 'r' }])))
  await fixture.expectSettled(2)

  vi.spyOn(MetaIndex.prototype, 'isAbsorbed').mockReturnValue(false)
  cluster.crash(3)
  cluster.restart(3)
  await cluster.runFor(2_000)
  for (const [from, message] of late) cluster.node(from).send(cluster.node(3).id, message)
  await cluster.runFor(1_000)
  expect(cluster.node(3).store!.replica(range)).toBeUndefined()
  expect(cluster.violations).toEqual([])
})
