import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { RangeId } from '../../../src/common/base/ids.js'
import type { PeerMessage } from '../../../src/store/replicas/base/ports.js'
import { Store } from '../../../src/store/replicas/loop/store.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { healthyLink } from '../../../src/testing/simulator/world/network.js'
import { measureTraffic } from '../traffic/meter.js'
import { expectCheapGets } from './read-traffic.js'

/** The ranges of the keys `a` and `z`. */
const [LEFT, RIGHT] = [2, 3] as [RangeId, RangeId]

/** Starts a quiescent cluster in which node 1 leads both ranges, and knows that node 2 is nearer than node 3. */
async function start(options: Partial<ConstructorParameters<typeof SimCluster>[0]> = {}) {
  const cluster = new SimCluster({ seed: 1, splitAt: [rawKey('m')], ...options })
  await cluster.start()
  const db = cluster.client()
  await cluster.run(() => db.cluster.configure({ paused: true, mergeRanges: false }))
  for (const range of [LEFT, RIGHT]) await cluster.run(() => db.cluster.transferLeader({ range, to: 1 }))
  cluster.network.setLink(cluster.node(1).endpoint, cluster.node(3).endpoint, { ...healthyLink, delayMs: 3 })
  for (const key of ['a', 'z']) await cluster.run(() => db.put(key, 'old'))
  await cluster.runFor(5_500 - cluster.nowMs)
  await cluster.run(() => db.get('a'))
  await cluster.runFor(500)
  return { cluster, db, leader: cluster.node(1).store! }
}

/** Lets each node receive only the messages that `edit` returns. */
function intercept(edit: (message: PeerMessage, to: Store) => PeerMessage | null): () => void {
  const { receive } = Store.prototype
  const spy = vi.spyOn(Store.prototype, 'receive').mockImplementation(function (this: Store, frame) {
    const messages = frame.messages.flatMap((message) => edit(message, this) ?? [])
    if (messages.length > 0) receive.call(this, { ...frame, messages })
  })
  const restore = () => spy.mockRestore()
  onTestFinished(restore)
  return restore
}

const roundsOf = (store: Store, range: RangeId) => store.replica(range)!.raft.readRounds.last

it('a get over 90 ranges takes at most 0.3 peer messages, and leaves its range quiescent', () =>
  expectCheapGets({ rangesPerNode: 30 }))

it('a deposed leader that hears nothing but the answers to its term checks serves no stale read', async () => {
  const { cluster, db, leader } = await start()
  const refused: RangeId[] = []
  const heal = intercept((message, to) => {
    if (to !== leader) return message
    if (message.type !== 'termCheckReply') return null
    refused.push(...message.refused)
    return message
  })
  cluster.node(1).answersKeepalive = () => true
  cluster.pause(1)
  await cluster.runFor(1_500)
  const writer = cluster.client()
  cluster.network.block(cluster.clientEndpoints.at(-1)!, cluster.node(1).endpoint)
  await cluster.run(() => writer.put('a', 'new', { timeout: 20_000 }))
  expect(leader.replica(LEFT)!.isLeader).toBe(true)
  const read = db.get('a', { timeout: 20_000 })
  await cluster.runFor(5)
  cluster.resume(1)
  await cluster.runFor(50)
  heal()
  expect(await cluster.run(() => read)).toBe('new')
  expect(refused).toEqual([LEFT])
  expect(cluster.violations).toEqual([])
})

describe('a read', () => {
  it('asks only the nearest voter', async () => {
    const { cluster, db, leader } = await start()
    const asked = new Set<Store>()
    intercept((message, to) => {
      if (message.type === 'termCheck' && message.replicas.length > 0) asked.add(to)
      return message
    })
    const rounds = roundsOf(leader, LEFT)
    for (let count = 0; count < 20; count++) expect(await cluster.run(() => db.get('a'))).toBe('old')
    expect([...asked].map((store) => store.hello().node)).toEqual([2])
    expect(roundsOf(leader, LEFT)).toBe(rounds)
  })

  it.each([
    { what: 'an earlier check', change: { id: 0 } },
    { what: 'an earlier process', change: { asker: 0 } },
  ])('is not confirmed by the answer to $what', async ({ change }) => {
    const { cluster, db, leader } = await start()
    intercept((message) => (message.type === 'termCheckReply' ? { ...message, ...change } : message))
    const rounds = roundsOf(leader, LEFT)
    expect(await cluster.run(() => db.get('a'))).toBe('old')
    expect(roundsOf(leader, LEFT)).toBeGreaterThan(rounds)
  })

  it('does not share the check that was sent before it arrived', async () => {
    const { cluster, db, leader } = await start()
    cluster.network.clog(cluster.node(2).endpoint, cluster.node(1).endpoint)
    const ids = new Set<number>()
    intercept((message) => {
      if (message.type === 'termCheck' && message.replicas.length > 0) ids.add(message.id)
      return message
    })
    const first = db.get('a')
    await cluster.runFor(5)
    const second = db.get('a')
    await cluster.runFor(5)
    expect({ checks: ids.size, waiting: leader.stats().reads }).toEqual({ checks: 2, waiting: 2 })
    expect(await cluster.run(() => Promise.all([first, second]))).toEqual(['old', 'old'])
    expect(leader.stats().reads).toBe(0)
  })

  it('needs a round only if its own range was refused', async () => {
    const { cluster, db, leader } = await start()
    intercept((message) => (message.type === 'termCheckReply' ? { ...message, refused: [RIGHT] } : message))
    const [left, right] = [roundsOf(leader, LEFT), roundsOf(leader, RIGHT)]
    expect(await cluster.run(() => Promise.all([db.get('a'), db.get('z')]))).toEqual(['old', 'old'])
    expect(roundsOf(leader, LEFT)).toBe(left)
    expect(roundsOf(leader, RIGHT)).toBeGreaterThan(right)
  })

  it.each([
    { fault: 'kill', withinMs: 15 },
    { fault: 'pause', withinMs: 45 },
  ] as const)('takes at most $withinMs ms after a $fault of the voter that it asked', async ({ fault, withinMs }) => {
    const { cluster, db, leader } = await start()
    const read = db.get('a')
    expect(await cluster.runWhile(() => leader.stats().reads === 0, 10)).toBe(true)
    cluster[fault](2)
    expect(await cluster.run(() => read, withinMs)).toBe('old')
    expect(await cluster.run(() => db.get('z'), 15)).toBe('old')
  })

  it('counts towards the limit of its range while it waits for a check', async () => {
    const { cluster, db, leader } = await start()
    const { reads } = leader.replica(LEFT)!
    const read = db.get('a')
    expect(await cluster.runWhile(() => leader.stats().reads === 0, 10)).toBe(true)
    expect({ inRound: reads.waiting, hasBytes: reads.bytes > 0 }).toEqual({ inRound: 0, hasBytes: true })
    await cluster.run(() => read)
    expect(reads.bytes).toBe(0)
  })

  it('falls back to a round on the rare path', async () => {
    const { cluster, db } = await start({ rare: { 'term check refused': 1 } })
    expect(await cluster.run(() => db.get('a'), 10)).toBe('old')
    expect(cluster.rarePaths['term check refused']).toBeGreaterThan(0)
  })

  it('does not wait for nodes that ignore term checks, as those of 0.8 do, which get one a second', async () => {
    intercept((message) => (message.type === 'termCheck' ? null : message))
    const { cluster, db } = await start()
    const seconds = 3
    const { byType } = await measureTraffic(cluster, seconds, async () => {
      for (let ms = 0; ms < seconds * 1_000; ms += 50) {
        expect(await cluster.run(() => db.get('a'), 10)).toBe('old')
        await cluster.runFor(50)
      }
    })
    expect(byType.termCheck).toBeLessThanOrEqual(2)
  })

  it('is confirmed by a round among five voters, where one other voter is no majority', async () => {
    const { cluster, db, leader } = await start({ nodes: 5, replicas: 5 })
    const rounds = roundsOf(leader, LEFT)
    await cluster.run(() => db.get('a'))
    expect(roundsOf(leader, LEFT)).toBeGreaterThan(rounds)
  })
})
