import { describe, expect, it } from 'vitest'
import type { Descriptor, NodeInfo } from '../../../src/common/base/descriptor.js'
import type { Generation, NodeId, RangeId, ReplicaId } from '../../../src/common/base/ids.js'
import { type LimitValues, limits } from '../../../src/common/base/limits.js'
import { descriptorKey, encodeMeta, nodeKey } from '../../../src/store/kv/meta.js'
import { failure } from '../../../src/store/replicas/base/replies.js'
import { Ticker } from '../../../src/store/replicas/base/time/ticker.js'
import { MetaIndex } from '../../../src/store/replicas/node/index/meta-index.js'
import type { JoinResult } from '../../../src/store/replicas/node/index/meta-publisher.js'
import { RangeIdAllocator } from '../../../src/store/replicas/node/index/range-id-allocator.js'
import { SimProcess } from '../../../src/testing/simulator/world/process.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { Scheduler } from '../../../src/testing/simulator/world/scheduler.js'
import { Followers } from './followers.js'
import { StoreHarness } from './harness.js'
import { Client, DATA, k } from './requests.js'

function process() {
  const scheduler = new Scheduler()
  const fail = (what: unknown) => {
    throw what
  }
  return { scheduler, process: new SimProcess({ scheduler, flushMicrotasks: false, onFatal: fail, onBug: fail }) }
}

describe('ticks', () => {
  it('are at most one per loop iteration, however late the loop iteration is', async () => {
    const { scheduler, process: own } = process()
    const ticker = new Ticker(own.clock, limits, { isIdle: () => false, wake: () => {} })
    ticker.start()
    await scheduler.runUntil(limits.tickMs * 4 + 1)
    expect([ticker.take(), ticker.take()]).toEqual([true, false])
    await scheduler.runUntil(limits.tickMs * 5 + 1)
    expect([ticker.take(), ticker.take()]).toEqual([true, false])
  })

  it('pause for one heartbeat interval after a stall, and not again before an election timeout has passed', async () => {
    const { scheduler, process: own } = process()
    const ticker: Ticker = new Ticker(own.clock, limits, { isIdle: () => false, wake: () => ticker.take() })
    ticker.start()
    const stall = async () => {
      own.pause()
      await scheduler.runUntil(scheduler.nowMs + 500)
      own.resume()
    }
    /** Lets the time of `count` ticks pass. */
    const run = async (count: number) => {
      const before = ticker.now
      await scheduler.runUntil(scheduler.nowMs + count * limits.tickMs + 1)
      return ticker.now - before
    }
    expect(await run(10)).toBe(10)
    await stall()
    expect(await run(limits.heartbeatTicks - 1)).toBe(0)
    expect(await run(10)).toBe(10)
    await stall()
    expect(await run(10)).toBe(10)
    expect(await run(limits.electionTicksMax)).toBe(limits.electionTicksMax)
    await stall()
    expect(await run(limits.heartbeatTicks - 1)).toBe(0)
  })

  it('are counted without a loop iteration while no timeout expires', async () => {
    const { scheduler, process: own } = process()
    let iterations = 0
    const ticker = new Ticker(own.clock, limits, { isIdle: (tick) => tick < 10, wake: () => iterations++ })
    ticker.start()
    await scheduler.runUntil(limits.tickMs * 9 + 1)
    ticker.catchUp()
    expect({ ticks: ticker.now, turns: iterations }).toEqual({ ticks: 9, turns: 0 })
  })

  it('that share a timer are counted before an input, not after it', async () => {
    const { scheduler, process: own } = process()
    let [timers, dueAt] = [0, Number.POSITIVE_INFINITY]
    const setTimer = (delayMs: number, action: () => void) => {
      timers++
      return own.clock.setTimer(delayMs, action)
    }
    const ticker = new Ticker({ ...own.clock, setTimer }, limits, { isIdle: (tick) => tick !== dueAt, wake: () => {} })
    ticker.start()
    await scheduler.runUntil(limits.tickMs * 4.5)
    expect(timers).toBe(2)
    ticker.resume()
    expect(ticker.now).toBe(4)
    dueAt = 5
    await scheduler.runUntil(limits.tickMs * 5 - 1)
    expect(ticker.take()).toBe(false)
    await scheduler.runUntil(limits.tickMs * 5 + 1)
    expect(ticker.take()).toBe(true)
  })

  it('that share a timer do not count if the process has stalled', async () => {
    const { scheduler, process: own } = process()
    const ticker = new Ticker(own.clock, limits, { isIdle: () => true, wake: () => {} })
    ticker.start()
    await scheduler.runUntil(limits.tickMs + 1)
    own.pause()
    await scheduler.runUntil(1_000)
    own.resume()
    await scheduler.runUntil(1_001)
    expect(ticker.now).toBe(1)
  })

  it('a tick with an expiring timeout runs in a loop iteration after the received frames, and no later tick before it', async () => {
    const { scheduler, process: own } = process()
    let iterations = 0
    const ticker = new Ticker(own.clock, limits, { isIdle: (tick) => tick !== 3, wake: () => iterations++ })
    ticker.start()
    await scheduler.runUntil(limits.tickMs * 8 + 1)
    expect(ticker.now).toBe(2)
    expect(iterations).toBeGreaterThan(0)
    expect(ticker.take()).toBe(true)
    expect(ticker.now).toBe(3)
    await scheduler.runUntil(limits.tickMs * 10 + 1)
    ticker.catchUp()
    expect(ticker.now).toBe(5)
  })

  it('end when the ticker is stopped', async () => {
    const { scheduler, process: own } = process()
    const ticker = new Ticker(own.clock, limits, { isIdle: () => false, wake: () => {} })
    ticker.start()
    ticker.stop()
    await scheduler.runUntil(limits.tickMs * 10)
    expect(ticker.take()).toBe(false)
  })
})

describe('the allocator of range ids', () => {
  function allocator(own: Partial<LimitValues> = {}) {
    const requests: number[] = []
    const ids = new RangeIdAllocator(new SeededRandom('ids'), { ...limits, ...own }, (request) =>
      requests.push(request),
    )
    const results: (number | string)[] = []
    const take = (expiresAt = 1_000) =>
      ids.take({ expiresAt, use: (id) => results.push(id), reject: ({ code }) => results.push(code) })
    return { ids, requests, results, take }
  }

  it('sends one request for all splits that have arrived during the previous one', () => {
    const { ids, requests, results, take } = allocator()
    for (let i = 0; i < 3; i++) take()
    ids.onAllocated(requests[0]!, 10)
    ids.onAllocated(requests[1]!, 20)
    expect([results, requests.length]).toEqual([[10, 20, 21], 2])
  })

  it('keeps no id for a later split', () => {
    const { ids, requests, results, take } = allocator()
    take()
    for (let tick = 0; tick < 25; tick++) ids.tick(0)
    ids.onAllocated(requests[0]!, 10)
    ids.onAllocated(requests[1]!, 11)
    take()
    expect([results, requests.length]).toEqual([[10], 3])
  })

  it('limits the number of waiting splits', () => {
    const { take } = allocator({ splitsWaitingMax: 2 })
    expect([take(), take(), take()]).toEqual([true, true, false])
  })

  it('accepts an answer once, and none without a request', () => {
    const { ids, requests, results, take } = allocator()
    for (let i = 0; i < 6; i++) take()
    ids.onAllocated(requests[0]!, 10)
    ids.onAllocated(requests[0]!, 10)
    ids.onAllocated(requests[0]! + 1_000, 90)
    expect(results).toEqual([10])
  })

  it('repeats the request until there is an answer with ids, and accepts late ones', () => {
    const { ids, requests, results, take } = allocator()
    take()
    for (let tick = 0; tick < 25; tick++) ids.tick(0)
    expect(requests).toHaveLength(2)
    ids.onAllocated(requests[1]!, null)
    expect(results).toEqual([])
    ids.onAllocated(requests[0]!, 10)
    expect(results).toEqual([10])
    for (let tick = 0; tick < 100; tick++) ids.tick(0)
    expect(requests).toHaveLength(2)
  })

  it('accepts the answer of the node that has ids, even if another one answered first that it has none', () => {
    const { ids, requests, results, take } = allocator()
    take()
    ids.onAllocated(requests[0]!, null)
    ids.onAllocated(requests[0]!, 10)
    expect(results).toEqual([10])
  })

  it('rejects splits after their deadline, and new ones above the limit', () => {
    const { ids, requests, results, take } = allocator()
    take(50)
    for (let i = 0; i < 999; i++) expect(take(1_000)).toBe(true)
    expect(take()).toBe(false)
    ids.tick(50)
    expect(results).toEqual(['DEADLINE_EXCEEDED'])
    expect(take()).toBe(true)
    ids.rejectAll(failure('UNAVAILABLE', ''))
    expect(results).toHaveLength(1_001)
    expect(results.at(-1)).toBe('UNAVAILABLE')
    ids.onAllocated(requests[0]!, 10)
    expect(results).toHaveLength(1_001)
  })
})

function descriptor(range: number, options: Partial<Descriptor> = {}): Descriptor {
  const replicas = [{ replica: 1 as ReplicaId, node: 1 as NodeId, role: 'voter' as const }]
  const span = { start: k('a'), end: k('m') }
  return {
    range: range as RangeId,
    span,
    generation: 1 as Generation,
    epoch: 0,
    replicas,
    nextReplica: 2 as ReplicaId,
    ...options,
  }
}

const info = (node: number, pid = node): NodeInfo => ({
  node: node as NodeId,
  clientAddress: `node${node}:7400`,
  peerAddress: `node${node}:7500`,
  pid,
})

describe('the meta index', () => {
  const indexed = (index: MetaIndex, found: Descriptor) =>
    index.apply({ key: descriptorKey(found.span.end), value: encodeMeta(found) })

  it('has a descriptor and all older ones of its range', () => {
    const index = new MetaIndex()
    expect(index.isEmpty).toBe(true)
    indexed(index, descriptor(5, { generation: 3 as Generation, epoch: 2 }))
    expect(index.isEmpty).toBe(false)
    const has = (generation: number, epoch: number) =>
      index.has(descriptor(5, { generation: generation as Generation, epoch }))
    expect([has(3, 2), has(3, 1), has(2, 9)]).toEqual([true, true, true])
    expect([has(3, 3), has(4, 0)]).toEqual([false, false])
    expect(index.has(descriptor(6))).toBe(false)
  })

  it('finds the range of a key after a split was indexed, whether child or parent came first', () => {
    const parent = descriptor(5)
    const left = descriptor(5, { span: { start: k('a'), end: k('g') }, generation: 2 as Generation })
    const right = descriptor(9, { span: { start: k('g'), end: k('m') }, generation: 2 as Generation })
    for (const order of [
      [parent, left, right],
      [parent, right, left],
    ]) {
      const index = new MetaIndex()
      for (const each of order) indexed(index, each)
      expect(index.from(k('b'), 10).map(({ range }) => range)).toEqual([5, 9])
      expect(index.from(k('h'), 1).map(({ range }) => range)).toEqual([9])
    }
  })

  it('keeps the newer descriptor of a range if an older one is read later', () => {
    const index = new MetaIndex()
    const left = descriptor(5, { span: { start: k('a'), end: k('g') }, generation: 2 as Generation })
    for (const each of [left, descriptor(5)]) indexed(index, each)
    expect(index.has(left)).toBe(true)
  })

  it('reports a node when its record is applied, and has it only with this address and process', () => {
    const index = new MetaIndex()
    expect(index.apply({ key: nodeKey(7 as NodeId), value: encodeMeta(info(7)) })).toEqual(info(7))
    expect(indexed(index, descriptor(5))).toBeNull()
    expect([index.hasNode(info(7)), index.hasNode(info(7, 99)), index.hasNode(info(8))]).toEqual([true, false, false])
  })
})

describe('joining', () => {
  async function join(harness: StoreHarness, token: string): Promise<JoinResult> {
    const results: JoinResult[] = []
    harness.store.join({ token, clientAddress: 'new:7400', peerAddress: 'new:7500', pid: 1 }, (result) =>
      results.push(result),
    )
    await harness.runWhile(() => results.length === 0)
    return results[0]!
  }

  it('the same token gets the same node id, even after a restart; others get other ids, and none is an initial one', async () => {
    const harness = await StoreHarness.open()
    await harness.waitForLeadership(1)
    await harness.runFor(2_000)
    const first = await join(harness, 'token a')
    expect(first).toMatchObject({ kind: 'joined' })
    const second = await join(harness, 'token b')
    expect(await join(harness, 'token a')).toEqual(first)
    expect(second).not.toEqual(first)
    expect([first, second].map((result) => result.kind === 'joined' && result.node > 1)).toEqual([true, true])
    await harness.runFor(100)
    expect(harness.store.node(first.kind === 'joined' ? first.node : (0 as NodeId))?.peerAddress).toBe('new:7500')
    harness.crash()
    await harness.start()
    await harness.waitForLeadership(1)
    expect(await join(harness, 'token a')).toEqual(first)
  })

  it('is redirected by a node that does not lead the meta range', async () => {
    const harness = await StoreHarness.open({ nodes: 3 })
    expect(await join(harness, 'token')).toEqual({ kind: 'redirect', leader: null })
  })

  it('the address announced by a node is preferred to an older one in the index', async () => {
    const indexed: string[] = []
    const harness = await StoreHarness.open({
      nodes: 3,
      onApplied: (_, { records }) => void indexed.push(...records.map(({ key }) => key)),
    })
    new Followers(harness)
    const moved = { ...info(2), peerAddress: 'elsewhere:7500' }
    harness.store.nodeSeen(moved)
    await harness.runWhile(() => !indexed.includes(nodeKey(2 as NodeId)))
    expect(harness.store.node(2 as NodeId)).toEqual(moved)
  })

  it('nodes in the index are known after a restart, before they send anything', async () => {
    const harness = await StoreHarness.open()
    await harness.waitForLeadership(1)
    await harness.runFor(2_000)
    const joined = await join(harness, 'token')
    await harness.runFor(100)
    await harness.stop()
    await harness.start()
    expect(harness.store.node(joined.kind === 'joined' ? joined.node : (0 as NodeId))).toMatchObject({ pid: 1 })
  })
})

describe('routes', () => {
  it('a node reports the leaders of its own ranges, and uses the index for others', async () => {
    const harness = await StoreHarness.open({ nodes: 3, splitAt: ['g', 'p'] })
    new Followers(harness)
    for (const range of [1, DATA, 3, 4]) await harness.waitForLeadership(range)
    const client = new Client()
    const request = { kind: 'routes', id: 1, timeoutMs: 1_000, from: k('h'), limit: 10 } as const
    await harness.submitAndWait(client, request)
    const reply = client.reply(request)
    const routes = reply?.kind === 'routes' ? reply.routes : []
    expect(routes.map(({ descriptor: { range }, leader }) => [range, leader])).toEqual([
      [3, 1],
      [4, 1],
    ])
    expect(reply?.kind === 'routes' && reply.nodes.map(({ node }) => node)).toEqual([1, 2, 3])
    const one = { ...request, id: 2, from: k('a'), limit: 1 }
    await harness.submitAndWait(client, one)
    expect(client.reply(one)).toMatchObject({ routes: [{ descriptor: { range: DATA } }] })
  })
})
