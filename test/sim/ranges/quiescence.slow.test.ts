import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Holdfast } from '../../../src/client/index.js'
import { META_RANGE } from '../../../src/common/base/ids.js'
import { Raft } from '../../../src/store/raft/raft.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'

const KEYS = Array.from({ length: 30 }, (_, at) => `k${10 + at}`)

/**
 * Starts a cluster in which all ranges are quiescent. The next periodic membership probe is seconds away, and
 * the allocator is paused, so only elections change leaders.
 */
async function startQuiescentCluster(limits = { unquiescingMax: 4 }) {
  const cluster = new SimCluster({ seed: 1, splitAt: KEYS.map(rawKey), limits })
  await cluster.start()
  await cluster.run(() => cluster.client().cluster.configure({ paused: true }))
  await cluster.runFor(6_000 - cluster.nowMs)
  const rafts = (...nodes: number[]) =>
    nodes.flatMap((id) => [...cluster.node(id).store!.replicas].map(({ raft }) => raft))
  const activeCount = (...nodes: number[]) => rafts(...nodes).filter(({ isQuiescent }) => !isQuiescent).length
  const terms = () => rafts(2).map(({ term }) => term)
  expect(activeCount(1, 2, 3)).toBe(0)
  return { cluster, rafts, activeCount, terms }
}

/**
 * Starves nodes of CPU, so that they run only briefly every `everyMs`. Unlike in a long pause, their connections stay
 * open.
 */
async function starve(
  cluster: SimCluster,
  ids: number[],
  { everyMs, forMs, runMs = 0.1 }: { everyMs: number; forMs: number; runMs?: number },
) {
  for (const id of ids) cluster.node(id).answersKeepalive = () => true
  for (let ms = 0; ms < forMs; ms += everyMs) {
    for (const id of ids) cluster.pause(id)
    await cluster.runFor(everyMs)
    for (const id of ids) cluster.resume(id)
    await cluster.runFor(runMs)
  }
}

describe('quiescent ranges', () => {
  it('send no heartbeats, serve requests immediately, and quiesce again', async () => {
    const { cluster, rafts, activeCount, terms } = await startQuiescentCluster()
    const rounds = () => rafts(1, 2, 3).map(({ readRounds }) => readRounds.last)
    const before = { rounds: rounds(), terms: terms() }
    await cluster.runFor(2_000)
    expect(rounds()).toEqual(before.rounds)
    const db = cluster.client()
    await cluster.run(() => Promise.all(KEYS.map((key, at) => (at % 2 === 0 ? db.put(key, 1) : db.get(key)))), 90)
    await cluster.runFor(500)
    expect([activeCount(1, 2, 3), terms(), cluster.violations]).toEqual([0, before.terms, []])
  })

  it.each([
    { fault: 'kill', heal: 'restart', withinMs: 100 },
    { fault: 'pause', heal: 'resume', withinMs: 600 },
  ] as const)(
    'elect leaders in one term within $withinMs ms of a $fault, and quiesce both before and after the node returns',
    async ({ fault, heal, withinMs }) => {
      const { cluster, rafts, activeCount, terms } = await startQuiescentCluster()
      const expected = rafts(1).map(({ term, role }) => term + (role === 'leader' ? 1 : 0))
      expect(expected).not.toEqual(terms())
      cluster[fault](1)
      await cluster.runFor(withinMs)
      expect(rafts(2, 3).filter(({ role }) => role === 'leader')).toHaveLength(expected.length)
      await cluster.runFor(1_000)
      expect(activeCount(2, 3)).toBe(0)
      cluster[heal](1)
      await cluster.runFor(2_000)
      expect([activeCount(1, 2, 3), terms(), cluster.whyNotCaughtUp, cluster.violations]).toEqual([
        0,
        expected,
        null,
        [],
      ])
    },
  )

  it.each(['candidate', 'leader'])(
    'need six messages to fail over and quiesce again, even if a %s waits 150 ms for replies',
    async (waiting) => {
      const { cluster, rafts, activeCount } = await startQuiescentCluster({ unquiescingMax: 500 })
      const lost = rafts(1).filter(({ role }) => role === 'leader').length
      const followers = rafts(2).filter(({ role }) => role === 'follower')
      const step = vi.spyOn(Raft.prototype, 'step')
      onTestFinished(() => step.mockRestore())
      cluster.kill(1)
      await cluster.runWhile(() => !followers.some(({ role }) => role === waiting), 100)
      cluster.pause(3)
      await cluster.runFor(150)
      cluster.resume(3)
      await cluster.runFor(1_500)
      const counts: Record<string, number> = {}
      for (const [{ type }] of step.mock.calls) counts[type] = (counts[type] ?? 0) + 1 / lost
      const once = ['vote', 'voteReply', 'append', 'appendAccepted', 'heartbeat', 'heartbeatReply']
      expect(counts).toEqual(Object.fromEntries(once.map((type) => [type, expect.closeTo(1)])))
      expect(activeCount(2, 3)).toBe(0)
    },
  )

  it.each([
    { when: 'the write that unquiesced them', isPartitioned: false },
    { when: 'writes that did not reach one follower', isPartitioned: true },
  ])('fail over in one term if their leader is killed after $when', async ({ isPartitioned }) => {
    const { cluster, rafts, terms } = await startQuiescentCluster({ unquiescingMax: 500 })
    const db = cluster.client()
    await cluster.run(() => Promise.all(KEYS.map((key) => db.get(key))))
    if (isPartitioned) cluster.network.block(cluster.node(1).endpoint, cluster.node(2).endpoint)
    await cluster.runFor(1_500)
    const expected = rafts(1).map(({ term, role }) => term + (role === 'leader' ? 1 : 0))
    await cluster.run(() => Promise.all(KEYS.map((key) => db.put(key, 1))))
    cluster.kill(1)
    await cluster.runFor(1_500)
    expect([terms(), cluster.violations]).toEqual([expected, []])
  })

  it('request votes at the normal rate after the first two requests go unanswered', async () => {
    const { cluster, rafts } = await startQuiescentCluster({ unquiescingMax: 500 })
    const followers = rafts(2).filter(({ role }) => role === 'follower')
    const hasCandidates = () => followers.some(({ role }) => role === 'candidate')
    cluster.kill(1)
    await cluster.runWhile(() => !hasCandidates(), 100)
    const dropMessages = vi.spyOn(Raft.prototype, 'step').mockImplementation(() => {})
    await cluster.runFor(340).finally(() => dropMessages.mockRestore())
    expect(hasCandidates()).toBe(true)
    await cluster.runFor(140)
    expect(hasCandidates()).toBe(false)
  })

  it('elect another voter if the designated successor has a full disk', async () => {
    const { cluster, rafts } = await startQuiescentCluster()
    for (const replica of cluster.node(3).store!.replicas) replica.isFull = true
    cluster.kill(1)
    await cluster.runFor(2_500)
    expect([rafts(2).filter(({ leader }) => leader === null).length, cluster.violations]).toEqual([0, []])
    expect(rafts(2, 3).filter(({ role }) => role === 'leader')).toHaveLength(rafts(2).length)
  })

  it.each([60, 150])('fail over in one term even if a survivor runs only every %i ms', async (everyMs) => {
    const { cluster, rafts, terms } = await startQuiescentCluster()
    const expected = rafts(1).map(({ term, role }) => term + (role === 'leader' ? 1 : 0))
    cluster.kill(1)
    await starve(cluster, [3], { everyMs, forMs: 15_000 })
    await cluster.runFor(2_000)
    expect([terms(), cluster.violations]).toEqual([expected, []])
  })

  it('elect leaders after a power cut, even if full disks make them campaign late', async () => {
    const { cluster, rafts } = await startQuiescentCluster()
    for (const { id } of cluster.nodes) cluster.kill(id)
    for (const node of cluster.nodes.slice(1)) {
      cluster.restart(node.id)
      await cluster.runWhile(() => !node.store?.replica(META_RANGE), 1_000)
      for (const replica of node.store!.replicas) replica.isFull = true
    }
    await cluster.runFor(30_000)
    expect([rafts(2, 3).filter(({ leader }) => leader === null).length, cluster.violations]).toEqual([0, []])
  })

  it('stay quiescent during a one-way partition between two nodes', async () => {
    const { cluster, activeCount, terms } = await startQuiescentCluster()
    const before = terms()
    cluster.network.block(cluster.node(1).endpoint, cluster.node(2).endpoint)
    await cluster.runFor(3_000)
    expect([activeCount(1, 2, 3), terms()]).toEqual([0, before])
    await cluster.runFor(20_000)
    expect([activeCount(1, 2, 3), terms()]).toEqual([0, before])
  })
})

it('busy ranges elect leaders in one term as soon as the leases of a killed node expire', async () => {
  const { cluster, rafts, activeCount, terms } = await startQuiescentCluster()
  const db = cluster.client()
  const expected = rafts(1).map(({ term, role }) => term + (role === 'leader' ? 1 : 0))
  await cluster.run(() => Promise.all(KEYS.map((key) => db.put(key, 1))))
  expect(activeCount(2, 3)).toBeGreaterThan(KEYS.length)
  cluster.kill(1)
  await cluster.runFor(580)
  expect(rafts(2, 3).filter(({ role }) => role === 'leader')).toHaveLength(expected.length)
  expect([terms(), cluster.violations]).toEqual([expected, []])
})

it.each([
  { fault: 'kill', withinMs: 1_500 },
  { fault: 'pause', withinMs: 2_000 },
] as const)(
  'busy ranges elect leaders within $withinMs ms of a $fault, even if the other nodes run only every 60 ms',
  async ({ fault, withinMs }) => {
    const { cluster, rafts, terms } = await startQuiescentCluster({ unquiescingMax: 500 })
    const db = cluster.client()
    const expected = rafts(1).map(({ term, role }) => term + (role === 'leader' ? 1 : 0))
    await cluster.run(() => Promise.all(KEYS.map((key) => db.put(key, 1))))
    cluster[fault](1)
    await starve(cluster, [2, 3], { everyMs: 60, forMs: withinMs })
    expect(rafts(2, 3).filter(({ role }) => role === 'leader')).toHaveLength(expected.length)
    expect([terms(), cluster.violations]).toEqual([expected, []])
  },
)

describe('a saturated node', () => {
  const loads = {
    'occasional puts': { pauseMs: 1_000, call: (db: Holdfast, key: string) => db.put(key, 1) },
    'occasional gets': { pauseMs: 1_000, call: (db: Holdfast, key: string) => db.get(key) },
    'constant puts': { pauseMs: 20, call: (db: Holdfast, key: string) => db.put(key, 1) },
  }

  /** Starves node 1 under a load, and returns how many ranges it led before, and how many held an election. */
  async function saturate(load: keyof typeof loads, everyMs: number) {
    const { cluster, rafts, terms } = await startQuiescentCluster({ unquiescingMax: 500 })
    const { pauseMs, call } = loads[load]
    const db = cluster.client()
    const led = rafts(1).filter(({ role }) => role === 'leader').length
    const before = terms()
    const forMs = 5_000
    const endMs = cluster.nowMs + forMs
    const callers = KEYS.slice(0, 6).map(async (key) => {
      while (cluster.nowMs < endMs) {
        await call(db, key)
        await new Promise<void>((resolve) => cluster.scheduler.schedule(pauseMs, resolve, true))
      }
    })
    // A millisecond is enough for a loop iteration, but not for a second tick.
    await starve(cluster, [1], { everyMs, forMs, runMs: 1 })
    await cluster.run(() => Promise.all(callers))
    expect(led).toBeGreaterThan(0)
    expect(cluster.violations).toEqual([])
    return { led, elections: terms().filter((term, at) => term > before[at]!).length }
  }

  const names = Object.keys(loads) as (keyof typeof loads)[]
  it.each(names.flatMap((load) => [190, 130, 400].map((everyMs) => [load, everyMs] as const)))(
    'keeps its leaderships under %s if it runs every %i ms',
    async (load, everyMs) => {
      expect((await saturate(load, everyMs)).elections).toBe(0)
    },
  )

  it('loses its leaderships if it stalls for longer than an election timeout', async () => {
    const { led, elections } = await saturate('occasional puts', 800)
    expect(elections).toBe(led)
  })
})

it('a node that was paused while the leases expired grants pre-votes as soon as it resumes', async () => {
  const { cluster, rafts } = await startQuiescentCluster({ unquiescingMax: 500 })
  const db = cluster.client()
  await cluster.run(() => Promise.all(KEYS.map((key) => db.put(key, 1))))
  cluster.kill(1)
  await cluster.runFor(300)
  cluster.pause(3)
  await cluster.runWhile(() => !rafts(2).some(({ role }) => role === 'preCandidate'), 280)
  await cluster.runFor(5)
  const preCandidates = rafts(2).filter(({ role }) => role === 'preCandidate')
  expect(preCandidates.length).toBeGreaterThan(0)
  cluster.resume(3)
  await cluster.runFor(20)
  expect(preCandidates.filter(({ role }) => role !== 'leader')).toHaveLength(0)
})

it('a leader whose connections break keeps its busy ranges for as long as its leases may last', async () => {
  const { cluster, rafts } = await startQuiescentCluster({ unquiescingMax: 500 })
  const db = cluster.client()
  await cluster.run(() => Promise.all(KEYS.map((key) => db.put(key, 1))))
  const followers = rafts(2, 3).filter(({ leader, isQuiescent }) => leader === 1 && !isQuiescent)
  expect(followers.length).toBeGreaterThan(0)
  cluster.resetConnections(1)
  cluster.pause(1)
  await cluster.runFor(450)
  expect(followers.filter(({ needsFailover }) => !needsFailover)).toHaveLength(0)
})

it('node stats match the state of the replicas through writes, a split and elections', async () => {
  const { cluster, rafts } = await startQuiescentCluster()
  const expectCounts = (node: number) => {
    const { leaders, quiescent, leaderless, uncommitted } = cluster.node(node).store!.stats()
    const all = rafts(node)
    expect({ leaders, quiescent, leaderless: leaderless.length, uncommitted: uncommitted.sum }).toEqual({
      leaders: all.filter(({ role }) => role === 'leader').length,
      quiescent: all.filter(({ isQuiescent }) => isQuiescent).length,
      leaderless: all.filter(({ leader }) => leader === null).length,
      uncommitted: all.reduce((sum, { lastIndex, commit }) => sum + lastIndex - commit, 0),
    })
    return { leaders, leaderless, uncommitted }
  }
  const db = cluster.client()
  await cluster.run(() => db.cluster.split('k10 and a half'))
  cluster.kill(1)
  await cluster.runFor(2_000)
  expect(expectCounts(2).leaders + expectCounts(3).leaders).toBe(KEYS.length + 3)
  await cluster.run(() => Promise.all(KEYS.map((key) => db.get(key))))
  cluster.pause(3)
  for (const key of KEYS) db.put(key, 1).catch(() => {})
  await cluster.runFor(200)
  expect(expectCounts(2).uncommitted.sum).toBeGreaterThan(0)
  await cluster.runFor(5_000)
  expect(expectCounts(2).leaderless).toHaveLength(KEYS.length + 3)
})
