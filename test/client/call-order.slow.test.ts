import { describe, expect, it } from 'vitest'
import type { HoldfastError } from '../../src/common/base/errors.js'
import type { Version } from '../../src/common/base/ids.js'
import { limits } from '../../src/common/base/limits.js'
import { validateRequest } from '../../src/common/protocol/client-frames.js'
import type { WriteRequest } from '../../src/common/protocol/requests.js'
import { FakeCluster, flushMicrotasks, outcomeOf, type ReceivedRequest, raw, route } from './fake-cluster.js'

const writesAt = (cluster: FakeCluster, node: number): ReceivedRequest<WriteRequest>[] =>
  cluster
    .node(node)
    .arrived.splice(0)
    .filter(({ request }) => request.kind === 'write') as ReceivedRequest<WriteRequest>[]

/** Sequence and order information of each request. */
const orderingOf = (arrivals: readonly ReceivedRequest<WriteRequest>[]) =>
  arrivals.map(({ request: { order, origin } }) => [origin!.sequence, order?.after ?? [], order?.abandoned ?? []])

const get = (cluster: FakeCluster, names: readonly string[]) => outcomeOf(cluster.core.get(names.map(raw)))

/** A client that already knows the range. */
function clusterWithRoutes(): FakeCluster {
  const cluster = new FakeCluster()
  get(cluster, ['x'])
  cluster.runDeferred()
  cluster.node(1).takeOne('get')
  return cluster
}

describe('pipelined writes to one key', () => {
  it('are sent together, each listing its predecessor, independently of other keys', () => {
    const cluster = clusterWithRoutes()
    for (const name of ['a', 'a', 'b', 'a']) cluster.write(raw(name))
    cluster.runDeferred()
    expect(cluster.node(1).messages.at(-1)).toHaveLength(4)
    expect(orderingOf(writesAt(cluster, 1))).toEqual([
      [1, [], []],
      [2, [1], []],
      [3, [], []],
      [4, [2], []],
    ])
  })

  it('are sent to the next leader in order, whatever happened to each at the last one', async () => {
    const cluster = new FakeCluster()
    const writes = [1, 2, 3, 4].map(() => cluster.write())
    cluster.runDeferred()
    const [first, second, third, fourth] = writesAt(cluster, 1)
    const routes = [route({ range: 2 }, 2)]
    first!.reject('OVERLOADED', { retryAfterMs: 30 })
    fourth!.reject('NOT_LEADER', { routes })
    third!.reject('OUT_OF_ORDER')
    second!.reject('NOT_LEADER', { routes })
    cluster.clock.advance(20)
    expect(cluster.nodes.flatMap(({ arrived }) => arrived)).toEqual([])
    cluster.clock.advance(30)
    const again = writesAt(cluster, 2)
    expect(orderingOf(again)).toEqual([
      [1, [], []],
      [2, [1], []],
      [3, [2], []],
      [4, [3], []],
    ])
    for (const [at, incoming] of again.entries()) incoming.replyWritten(2_000_000 + at)
    await flushMicrotasks()
    expect(writes.map(({ value }) => value?.version)).toEqual([2_000_000, 2_000_001, 2_000_002, 2_000_003])
  })

  it('list an abandoned write until its outcome is known', async () => {
    const cluster = new FakeCluster()
    // An older call is still waiting. Otherwise everything below the lowest sequence is done and need not be listed.
    cluster.write(raw('z'))
    const abort = new AbortController()
    cluster.write(raw('a'), { signal: abort.signal })
    cluster.runDeferred()
    const [, abandoned] = writesAt(cluster, 1)
    abort.abort()
    cluster.write()
    cluster.runDeferred()
    const [next] = writesAt(cluster, 1)
    expect(orderingOf([next!])).toEqual([[3, [], [2]]])
    abandoned!.reject('OVERLOADED')
    cluster.write()
    cluster.runDeferred()
    expect(orderingOf(writesAt(cluster, 1))).toEqual([[4, [3], []]])
  })

  it('stop listing an abandoned write once a later write has been executed', async () => {
    const cluster = new FakeCluster()
    cluster.write(raw('z'))
    const abort = new AbortController()
    cluster.write(raw('a'), { signal: abort.signal })
    cluster.runDeferred()
    writesAt(cluster, 1)
    abort.abort()
    cluster.write()
    cluster.runDeferred()
    writesAt(cluster, 1)[0]!.replyWritten(2_000_000)
    cluster.write()
    cluster.runDeferred()
    expect(orderingOf(writesAt(cluster, 1))).toEqual([[4, [], []]])
  })

  it('are rejected while their range has too many writes to fence, and those to other ranges are not', async () => {
    const cluster = new FakeCluster({
      routes: [route({ range: 2, end: raw('m') }, 1), route({ range: 3, start: raw('m') }, 1)],
    })
    for (let at = 0; at <= limits.clientRequestsInFlightMax; at++) {
      const abort = new AbortController()
      cluster.write(raw(`a${at}`), { signal: abort.signal })
      cluster.runDeferred()
      abort.abort()
      // The node has rejected nothing, but its connection must not fill up.
      if (at % 1_000 === 0) cluster.node(1).drop()
      if (at % 1_000 === 0) cluster.clock.advance(300)
    }
    const [rejected, elsewhere] = [cluster.write(), cluster.write(raw('z'))]
    await flushMicrotasks()
    expect([rejected.error, elsewhere.error]).toMatchObject([{ code: 'OVERLOADED' }, undefined])
    cluster.answerAll((incoming) => {
      const { id, kind } = incoming.request
      if (kind === 'push') incoming.reply({ id, kind: 'pushed', version: 2_000_000 as Version, commit: null })
    })
    cluster.clock.advance(1_000)
    const next = cluster.write()
    await flushMicrotasks()
    expect(next.error).toBeUndefined()
  })

  it("pass a node's validation as a maximum-size batch with a predecessor", () => {
    const cluster = new FakeCluster()
    cluster.write()
    const keys = ['a', 'b', 'c', 'd'].map(raw)
    const rest = limits.batchBytesMax - keys.join('').length
    const sizes = keys.map((_, at) => Math.min(limits.valueBytesMax, rest - at * limits.valueBytesMax))
    const writes = keys.map((key, at) => ({
      ...{ kind: 'put' as const, codec: 'bytes' as const },
      ...{ key, value: new Uint8Array(sizes[at]!) },
    }))
    outcomeOf(cluster.core.write({ conditions: [], writes, returnCurrent: false }))
    cluster.runDeferred()
    const arrived = writesAt(cluster, 1)
    expect(orderingOf(arrived)).toEqual([
      [1, [], []],
      [2, [1], []],
    ])
    expect(arrived.map(({ request }) => validateRequest(request))).toEqual([null, null])
  })

  it("pass a node's validation after thousands of writes were abandoned", async () => {
    const cluster = new FakeCluster()
    // An older call is waiting all the time.
    cluster.write(raw('z'))
    const rounds = [1, 2, 3, 4].map(() => new AbortController())
    const writes = rounds.flatMap(({ signal }) => {
      return Array.from({ length: limits.clientRequestsInFlightMax - 1 }, () => cluster.write(raw('a'), { signal }))
    })
    for (const round of rounds) {
      cluster.runDeferred()
      const arrived = cluster.nodes.flatMap(({ info }) => writesAt(cluster, info.node))
      for (const { request } of arrived) expect(validateRequest(request)).toBeNull()
      round.abort()
      for (const node of cluster.nodes) node.drop()
      cluster.clock.advance(200)
    }
    await flushMicrotasks()
    const codes = new Set(writes.map(({ error }) => (error as HoldfastError).code))
    expect(codes).toEqual(new Set(['OUTCOME_UNKNOWN', 'OVERLOADED']))
  })

  it('list a predecessor by its new sequence after the session expires', () => {
    const cluster = new FakeCluster()
    for (let at = 0; at < 3; at++) cluster.write()
    cluster.runDeferred()
    for (const incoming of writesAt(cluster, 1)) incoming.reject('SESSION_EXPIRED', { version: 3_000_000 })
    cluster.runDeferred()
    expect(orderingOf(writesAt(cluster, 1))).toEqual([
      [4, [], []],
      [5, [4], []],
      [6, [5], []],
    ])
  })

  it('time out as not applied if their predecessor gets no answer', async () => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.runDeferred()
    writesAt(cluster, 1)
    const second = cluster.write(raw('a'), { timeout: 50 })
    cluster.runDeferred()
    writesAt(cluster, 1)[0]!.reject('OUT_OF_ORDER')
    cluster.clock.advance(100)
    await flushMicrotasks()
    expect(second.error).toMatchObject({
      code: 'DEADLINE_EXCEEDED',
      message: expect.stringContaining('an earlier write of the same key'),
    })
  })

  it('can be retried by the thousand without overflowing the stack', async () => {
    const cluster = new FakeCluster()
    const writes = Array.from({ length: 4_000 }, () => cluster.write())
    cluster.runDeferred()
    for (const incoming of writesAt(cluster, 1)) incoming.reject('UNAVAILABLE')
    cluster.answerAll((incoming) => incoming.replyWritten(2_000_000))
    cluster.clock.advance(1_000)
    await flushMicrotasks()
    expect(writes.every(({ value }) => value !== undefined)).toBe(true)
  })
})

describe('a read', () => {
  it('does not wait forever for a fence that the user may not set', () => {
    const cluster = clusterWithRoutes()
    const abort = new AbortController()
    cluster.write(raw('a'), { signal: abort.signal })
    cluster.runDeferred()
    cluster.node(1).takeOne('write')
    abort.abort()
    get(cluster, ['a'])
    cluster.clock.advance(1)
    cluster.node(1).takeOne('push').reject('PERMISSION_DENIED')
    cluster.runDeferred()
    expect(cluster.node(1).arrived).toMatchObject([{ request: { kind: 'get' } }])
  })

  it('is sent after earlier writes of its keys, and does not wait for others', async () => {
    const cluster = clusterWithRoutes()
    cluster.write(raw('a'))
    cluster.write(raw('b'))
    get(cluster, ['a', 'b'])
    get(cluster, ['c'])
    cluster.write(raw('a'))
    cluster.runDeferred()
    const arrived = cluster.node(1).arrived.splice(0)
    expect(arrived.map(({ request }) => request.kind)).toEqual(['write', 'write', 'get', 'write'])
    arrived[0]!.replyWritten(2_000_000)
    cluster.runDeferred()
    expect(cluster.node(1).arrived).toEqual([])
    arrived[1]!.replyWritten(2_000_001)
    cluster.runDeferred()
    const { request } = cluster.node(1).takeOne('get')
    expect(request.keys).toEqual([raw('a'), raw('b')])
  })

  it('of a span waits for writes within it, and a later page for none', async () => {
    const cluster = new FakeCluster()
    const page = { start: raw('b'), end: raw('d'), reverse: false, limit: 10, keysOnly: false }
    cluster.write(raw('a'))
    cluster.write(raw('c'))
    void cluster.core.scanPage(page)
    void cluster.core.scanPage({ ...page, at: 5 as Version })
    cluster.runDeferred()
    const arrived = cluster.node(1).arrived.splice(0)
    expect(arrived.map(({ request }) => request.kind)).toEqual(['write', 'write', 'scan'])
    arrived[1]!.replyWritten(2_000_000)
    cluster.runDeferred()
    cluster.node(1).takeOne('scan')
  })

  it('waits for an earlier write if the latest write to its key failed', async () => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.write()
    get(cluster, ['a'])
    cluster.runDeferred()
    const [first, second] = writesAt(cluster, 1)
    second!.reject('DISK_FULL')
    cluster.runDeferred()
    expect(cluster.node(1).arrived).toEqual([])
    first!.replyWritten(2_000_000)
    cluster.runDeferred()
    cluster.node(1).takeOne('get')
  })

  it('waits only once for a batch that shares several keys with other batches', async () => {
    const cluster = clusterWithRoutes()
    const pairs = [
      ['a', 'b'],
      ['c', 'd'],
      ['a', 'c'],
      ['b', 'd'],
    ]
    const batches = Array.from({ length: 80 }, (_, at) => pairs[at % 4]!).map((names) => {
      const abort = new AbortController()
      const writes = names.map((name) => ({ kind: 'delete' as const, key: raw(name) }))
      const batch = { conditions: [], writes, returnCurrent: false }
      outcomeOf(cluster.core.write(batch, { signal: abort.signal }))
      return abort
    })
    const read = get(cluster, ['a', 'b', 'c', 'd'])
    cluster.runDeferred()
    // The newest first: each read then waits for the batches before it.
    for (const abort of batches.reverse()) abort.abort()
    cluster.answerAll((incoming) => {
      const { id, kind } = incoming.request
      const rows = [null, null, null, null]
      if (kind === 'get') incoming.reply({ id, kind: 'rows', rows, version: 2_000_000 as Version })
      if (kind === 'push') incoming.reply({ id, kind: 'pushed', commit: null, version: 2_000_000 as Version })
    })
    cluster.clock.advance(1)
    await flushMicrotasks()
    expect(read.value).toEqual([null, null, null, null])
  })

  it('can wait for one write together with the maximum number of other reads', async () => {
    const cluster = new FakeCluster()
    cluster.write()
    const reads = Array.from({ length: limits.clientRequestsWaitingMax }, () => get(cluster, ['a']))
    cluster.runDeferred()
    cluster.answerAll((incoming) => {
      const { id, kind } = incoming.request
      if (kind === 'get') incoming.reply({ id, kind: 'rows', rows: [null], version: 2_000_000 as Version })
      else incoming.replyWritten(2_000_000)
    })
    cluster.runDeferred()
    await flushMicrotasks()
    expect(reads.every(({ value }) => value !== undefined)).toBe(true)
  })
})
