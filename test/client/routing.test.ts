import { describe, expect, it } from 'vitest'
import { keyBelow, RouteCache } from '../../src/client/routing/route-cache.js'
import type { Key, RangeId, Version } from '../../src/common/base/ids.js'
import { asNode, FakeCluster, FIRST_VERSION, flushMicrotasks, outcomeOf, raw, route } from './fake-cluster.js'

const whole = { range: 2, generation: 1 }
const left = { range: 2, generation: 2, end: raw('m') }
const right = { range: 3, generation: 2, start: raw('m') }

describe('the routing cache', () => {
  it('a newer generation replaces everything that it overlaps; an older one changes nothing', () => {
    const cache = new RouteCache()
    cache.learn([route(whole, 1)], null)
    cache.learn([route(left, 1), route(right, 2)], null)
    cache.learn([route(whole, 3)], null)
    expect(cache.find(raw('a'))).toMatchObject({ descriptor: { generation: 2, range: 2 }, leader: 1 })
    expect(cache.find(raw('z'))).toMatchObject({ descriptor: { generation: 2, range: 3 }, leader: 2 })
  })

  it('a partly replaced route leaves a gap, not a wrong route', () => {
    const cache = new RouteCache()
    cache.learn([route(whole, 1)], null)
    cache.learn([route(right, 2)], null)
    expect(cache.find(raw('a'))).toBeNull()
  })

  it('an old route fills only the gap that a newer one has left', () => {
    const cache = new RouteCache()
    cache.learn([route(right, 2), route(whole, 1)], null)
    expect(cache.find(raw('a'))).toMatchObject({ descriptor: whole, span: { end: raw('m') } })
    expect(cache.find(raw('z'))).toMatchObject({ descriptor: { range: 3 } })
    cache.forget(cache.find(raw('z'))!)
    cache.learn([route(whole, 1)], null)
    expect(cache.find(raw('z'))).toMatchObject({ descriptor: whole, span: { start: raw('m') } })
  })

  it('a node that knows no other leader removes only itself as the leader', () => {
    const cache = new RouteCache()
    cache.learn([route(whole, 1)], null)
    cache.learn([route(whole, null)], asNode(2))
    expect(cache.find(raw('a'))!.leader).toBe(1)
    cache.learn([route(whole, null)], asNode(1))
    expect(cache.find(raw('a'))!.leader).toBeNull()
  })

  it('finds the route for the keys below an end', () => {
    const cache = new RouteCache()
    cache.learn([route(left, 1), route(right, 2)], null)
    expect(cache.findBelow(null)!.descriptor.range).toBe(3)
    expect(cache.findBelow(raw('m'))!.descriptor.range).toBe(2)
    expect(cache.findBelow(raw('ma'))!.descriptor.range).toBe(3)
    cache.forget(cache.find(raw('z'))!)
    expect(cache.findBelow(null)).toBeNull()
    expect(cache.findBelow(raw('ma'))).toBeNull()
    expect(cache.findBelow(raw('b'))!.descriptor.range).toBe(2)
  })

  it('keyBelow is lower, and exact before a zero byte', () => {
    expect(keyBelow(raw('b')) < raw('b')).toBe(true)
    expect(keyBelow(raw('b')) > raw('azzzzzz')).toBe(true)
    expect(keyBelow(raw('b\0'))).toBe(raw('b'))
    expect(keyBelow(null) > raw('\xff')).toBe(true)
  })
})

describe('routing', () => {
  it('requests routes once', async () => {
    const cluster = new FakeCluster({ routes: [route(left, 1), route(right, 2)] })
    const first = cluster.write(raw('a'))
    const second = cluster.write(raw('z'))
    cluster.runDeferred()
    cluster.node(1).takeOne('write').replyWritten(2_000_000)
    cluster.node(2).takeOne('write').replyWritten(2_000_001)
    await flushMicrotasks()
    expect([first.value?.version, second.value?.version]).toEqual([2_000_000, 2_000_001])
    const questions = cluster.nodes.flatMap((node) => node.messages.flat()).filter(({ kind }) => kind === 'routes')
    expect(questions).toHaveLength(1)
  })

  it('a wrong leader costs one more round trip without a pause, and the right one is remembered', async () => {
    const cluster = new FakeCluster()
    const { nowMs } = cluster.clock
    const first = cluster.write()
    cluster.runDeferred()
    cluster
      .node(1)
      .takeOne('write')
      .reject('NOT_LEADER', { routes: [route(whole, 3)] })
    cluster.runDeferred()
    cluster.node(3).takeOne('write').replyWritten(2_000_000)
    await flushMicrotasks()
    expect(first.value).toBeDefined()
    expect(cluster.clock.nowMs).toBe(nowMs)
    cluster.write()
    cluster.runDeferred()
    expect(cluster.node(3).takeOne('write').request.range).toBe(2)
  })

  it('reads from any replica are spread over the replicas by range, and do not change the known leader', async () => {
    const ranges = ['a', 'b', 'c', 'd'].map((start, at) =>
      route({ range: at + 2, generation: 1, start: raw(start), end: raw(`${start}z`) }, 1),
    )
    const cluster = new FakeCluster({ routes: ranges })
    const reads = ['a', 'b', 'c'].map((name) => cluster.core.get([raw(name)], { weak: { kind: 'follower' } }))
    cluster.runDeferred()
    const requested = cluster.nodes.map((node) => node.arrived)
    expect(requested.map((arrived) => arrived.length)).toEqual([1, 1, 1])
    for (const [incoming] of requested) {
      expect(incoming!.request).toMatchObject({ kind: 'get', weak: { kind: 'follower' } })
      incoming!.reply({ kind: 'rows', id: incoming!.request.id, version: FIRST_VERSION, rows: [null] })
    }
    await Promise.all(reads)
    for (const node of cluster.nodes) node.arrived = []
    for (const name of ['a', 'b', 'c']) cluster.write(raw(name))
    cluster.runDeferred()
    expect(cluster.nodes.map((node) => node.arrived.length)).toEqual([3, 0, 0])
  })

  it("a replica that can't answer a weak read makes the client try another one", async () => {
    const cluster = new FakeCluster()
    const read = cluster.core.get([raw('a')], { weak: { kind: 'stale', maxStaleMs: 100 } })
    cluster.runDeferred()
    const first = cluster.nodes.find((node) => node.arrived.length > 0)!
    first.takeOne('get').reject('UNAVAILABLE')
    cluster.clock.advance(200)
    cluster.runDeferred()
    const second = cluster.nodes.find((node) => node.arrived.length > 0)!
    expect(second).not.toBe(first)
    const incoming = second.takeOne('get')
    incoming.reply({ kind: 'rows', id: incoming.request.id, version: FIRST_VERSION, rows: [null] })
    expect(await read).toEqual([null])
  })

  it('a moved range costs one more round trip, as the answer contains the new route', async () => {
    const cluster = new FakeCluster()
    const written = cluster.write(raw('z'))
    cluster.runDeferred()
    cluster
      .node(1)
      .takeOne('write')
      .reject('RANGE_MOVED', { routes: [route(left, 1), route(right, 2)] })
    cluster.runDeferred()
    const incoming = cluster.node(2).takeOne('write')
    expect(incoming.request).toMatchObject({ range: 3, generation: 2 })
    incoming.replyWritten(2_000_000)
    await flushMicrotasks()
    expect(written.value).toBeDefined()
  })

  it('a leader that reports its own split gets the retry immediately', () => {
    const cluster = new FakeCluster()
    cluster.write(raw('z'))
    cluster.runDeferred()
    cluster
      .node(1)
      .takeOne('write')
      .reject('RANGE_MOVED', { routes: [route(left, 1), route(right, 1)] })
    cluster.runDeferred()
    expect(cluster.node(1).takeOne('write').request).toMatchObject({ range: 3, generation: 2 })
  })

  it('a node with outdated information does not replace newer routes', () => {
    const cluster = new FakeCluster({ routes: [route(left, 2), route(right, 2)] })
    cluster.write(raw('z'))
    cluster.runDeferred()
    cluster
      .node(2)
      .takeOne('write')
      .reject('NOT_LEADER', { routes: [route(right, 3)] })
    cluster.routes = [route(whole, 1)]
    cluster.runDeferred()
    cluster
      .node(3)
      .takeOne('write')
      .reject('RANGE_MOVED', { routes: [route(whole, 1)] })
    cluster.clock.advance(30)
    const [next] = cluster.nodes.flatMap((node) => node.arrived)
    expect(next!.request).toMatchObject({ range: 3, generation: 2 })
  })

  it('after a moved range without a better route, routes are requested again', () => {
    const cluster = new FakeCluster()
    cluster.write(raw('z'))
    cluster.runDeferred()
    cluster.routes = [route(left, 1), route(right, 2)]
    cluster.node(1).takeOne('write').reject('RANGE_MOVED')
    cluster.runDeferred()
    expect(cluster.node(2).takeOne('write').request.range).toBe(3)
  })

  it.each([
    ['lags behind', route(whole, 1), null],
    ['knows the range that replaced it', route({ range: 9, generation: 3 }, 1), 'there is no range 3'],
  ])('a leadership transfer looks up a dropped route again, at a node that %s', async (_, reported, rejection) => {
    const cluster = new FakeCluster({ routes: [route(left, 2), route(right, 2)] })
    const ended = cluster.core.transfer({ range: 3 as RangeId, to: asNode(1) }).catch((error: Error) => error.message)
    const runPending = async (): Promise<void> => {
      for (let turn = 0; turn < 5; turn++) {
        cluster.runDeferred()
        await flushMicrotasks()
      }
    }
    await runPending()
    cluster.routes = [reported]
    cluster.node(2).takeOne('transfer').reject('RANGE_MOVED')
    await runPending()
    if (rejection === null) {
      const [again] = cluster.nodes.flatMap((node) => node.arrived)
      expect(again!.request).toMatchObject({ kind: 'transfer', range: 3, to: 1 })
      again!.reply({ id: again!.request.id, version: 0 as Version, kind: 'transferred' })
    }
    expect(await ended).toBe(rejection ?? undefined)
  })

  it('a transfer that may still succeed is not requested again', async () => {
    const cluster = new FakeCluster({ routes: [route(whole, 2)] })
    const ended = outcomeOf(cluster.core.transfer({ range: 2 as RangeId, to: asNode(1) }))
    for (let turn = 0; turn < 5; turn++) {
      cluster.runDeferred()
      await flushMicrotasks()
    }
    cluster.node(2).takeOne('transfer').reject('OUTCOME_UNKNOWN')
    await flushMicrotasks()
    expect(ended.error).toMatchObject({ code: 'OUTCOME_UNKNOWN', mayHaveBeenApplied: true })
    cluster.clock.advance(1_000)
    expect(cluster.nodes.flatMap((node) => node.arrived)).toEqual([])
  })

  it('without a known leader the replicas are tried in turn, and the one that answers is remembered', async () => {
    const cluster = new FakeCluster({ routes: [route(whole, null)] })
    cluster.write()
    cluster.runDeferred()
    const tried: number[] = []
    for (let round = 0; round < 20 && tried.at(-1) !== 3; round++) {
      const node = cluster.nodes.find(({ arrived }) => arrived.length > 0)
      if (node !== undefined) {
        tried.push(node.info.node)
        if (node.info.node !== 3) node.takeOne('write').reject('NOT_LEADER', { routes: [route(whole, null)] })
      }
      cluster.clock.advance(50)
    }
    expect(new Set(tried).size).toBe(3)
    cluster.node(3).takeOne('write').replyWritten(2_000_000)
    cluster.write()
    cluster.runDeferred()
    cluster.node(3).takeOne('write')
  })

  it.each([1, 2, 3])('the node that rejected is not tried next: node %d', (leader) => {
    const cluster = new FakeCluster({ routes: [route(whole, leader)] })
    cluster.write()
    cluster.runDeferred()
    cluster
      .node(leader)
      .takeOne('write')
      .reject('NOT_LEADER', { routes: [route(whole, null)] })
    cluster.clock.advance(50)
    const next = cluster.nodes.filter((node) => node.arrived.length > 0)
    expect(next).toHaveLength(1)
    expect(next[0]!.info.node).not.toBe(leader)
  })

  it('two nodes that redirect to each other cause exponential backoff', () => {
    const cluster = new FakeCluster()
    cluster.write()
    for (let step = 0; step < 1_000; step++) {
      cluster.clock.advance(1)
      for (const node of cluster.nodes.slice(0, 2)) {
        const other = node.info.node === 1 ? 2 : 1
        for (const incoming of node.arrived.splice(0)) incoming.reject('NOT_LEADER', { routes: [route(whole, other)] })
      }
    }
    const sends = cluster.nodes.flatMap((node) => node.messages.flat()).filter(({ kind }) => kind === 'write')
    expect(sends.length).toBeGreaterThan(10)
    expect(sends.length).toBeLessThan(60)
  })

  it('a node without a route for the key is not asked twice in a row', () => {
    const cluster = new FakeCluster()
    const requested: number[] = []
    for (const node of cluster.nodes) {
      node.answer = (incoming) => {
        if (incoming.request.kind !== 'routes') return false
        requested.push(node.info.node)
        incoming.reply({ id: incoming.request.id, version: 0 as never, kind: 'routes', routes: [], nodes: [] })
        return true
      }
    }
    void outcomeOf(cluster.core.ready())
    cluster.clock.advance(10)
    cluster.write()
    cluster.clock.advance(300)
    expect(new Set(requested).size).toBe(3)
    expect(requested.length).toBeLessThan(10)
  })

  it('a batch over several ranges commits in the range of its first key, after the other has prepared', async () => {
    const cluster = new FakeCluster({ routes: [route(left, 1), route(right, 2)] })
    const put = (key: Key) => ({ kind: 'put', key, codec: 'bytes', value: Uint8Array.of(1) }) as const
    cluster.write(raw('a'))
    cluster.runDeferred()
    cluster.node(1).takeOne('write').replyWritten(2_000_000)
    const batch = outcomeOf(
      cluster.core.write({ conditions: [], writes: [put(raw('a')), put(raw('z'))], returnCurrent: false }),
    )
    cluster.runDeferred()
    await flushMicrotasks()
    expect(cluster.node(1).arrived).toEqual([])
    const prepare = cluster.node(2).takeOne('write')
    expect(prepare.request).toMatchObject({ transaction: { prepare: { anchor: raw('a'), id: { sequence: 2 } } } })
    prepare.replyWritten(3_000_000)
    await flushMicrotasks()
    cluster.runDeferred()
    const commit = cluster.node(1).takeOne('write')
    expect(commit.request).toMatchObject({ seen: 3_000_000, origin: { sequence: 2 }, writes: [{ key: raw('a') }] })
    commit.replyWritten(4_000_000)
    await flushMicrotasks()
    expect(batch.value).toMatchObject({ version: 4_000_000 })
  })

  it('a node with a new address is found through the others', async () => {
    const cluster = new FakeCluster({ nodes: 2, endpoints: ['node-2:7400'], routes: [route(whole, 1)] })
    const oldInfo = { ...cluster.node(1).info, clientAddress: 'gone:7400' }
    cluster.node(2).hello = { ...cluster.node(2).hello, nodes: [oldInfo] }
    const stale = cluster.routes
    cluster.routes = null
    const written = cluster.write()
    cluster.runDeferred()
    const requested = cluster.node(2).takeOne('routes')
    requested.reply({ id: requested.request.id, version: 0 as never, kind: 'routes', routes: stale!, nodes: [oldInfo] })
    cluster.routes = stale
    for (let step = 0; step < 100 && cluster.node(1).arrived.length === 0; step++) {
      cluster.clock.advance(20)
      for (const incoming of cluster.node(2).arrived.splice(0))
        incoming.reject('NOT_LEADER', { routes: [route(whole, 1)] })
    }
    cluster.node(1).takeOne('write').replyWritten(2_000_000)
    await flushMicrotasks()
    expect(written.value).toBeDefined()
  })
  it.each([
    ['has restarted', 'serve'],
    ['was down when the client began', 'refuse'],
  ] as const)('a node whose advertised address is unreachable is reached at its endpoint: it %s', async (_, mode) => {
    const cluster = new FakeCluster({ isPublished: true })
    const one = cluster.node(1)
    one.mode = mode
    void cluster.core.ready()
    cluster.clock.advance(20)
    one.drop()
    one.mode = 'refuse'
    cluster.clock.advance(2_000)
    one.mode = 'serve'
    const written = cluster.write()
    for (let step = 0; step < 300 && one.arrived.length === 0; step++) {
      cluster.clock.advance(10)
      for (const other of [cluster.node(2), cluster.node(3)])
        for (const incoming of other.arrived.splice(0)) incoming.reject('NOT_LEADER', { routes: [route(whole, 1)] })
    }
    one.takeOne('write').replyWritten(2_000_000)
    await flushMicrotasks()
    expect(written.value).toBeDefined()
  })
})
