import { setMaxListeners } from 'node:events'
import { describe, expect, it } from 'vitest'
import type { HoldfastError } from '../../src/common/base/errors.js'
import type { Version } from '../../src/common/base/ids.js'
import { limits } from '../../src/common/base/limits.js'
import { validateRequest } from '../../src/common/protocol/client-frames.js'
import type { WriteRequest } from '../../src/common/protocol/requests.js'
import { type Arrival, FakeCluster, outcomeOf, raw, route, settled } from './fake-cluster.js'

const writesAt = (cluster: FakeCluster, node: number): Arrival<WriteRequest>[] =>
  cluster.node(node).arrived.splice(0) as Arrival<WriteRequest>[]

/** Sequence and order information of each request. */
const said = (arrivals: readonly Arrival<WriteRequest>[]) =>
  arrivals.map(({ request: { order, origin } }) => [origin!.sequence, order?.after ?? [], order?.overtakes ?? []])

const get = (cluster: FakeCluster, names: readonly string[]) => outcomeOf(cluster.core.get(names.map(raw)))

/** A client that already knows the range. */
function knowing(): FakeCluster {
  const cluster = new FakeCluster()
  get(cluster, ['x'])
  cluster.turn()
  cluster.node(1).takeOne('get')
  return cluster
}

describe('writes of one key whose callers do not wait', () => {
  it('are sent together, each naming the one before it, independently of other keys', () => {
    const cluster = knowing()
    for (const name of ['a', 'a', 'b', 'a']) cluster.write(raw(name))
    cluster.turn()
    expect(cluster.node(1).messages.at(-1)).toHaveLength(4)
    expect(said(writesAt(cluster, 1))).toEqual([
      [1, [], []],
      [2, [1], []],
      [3, [], []],
      [4, [2], []],
    ])
  })

  it('are sent to the next leader in order, whatever happened to each at the last one', async () => {
    const cluster = new FakeCluster()
    const writes = [1, 2, 3, 4].map(() => cluster.write())
    cluster.turn()
    const [first, second, third, fourth] = writesAt(cluster, 1)
    const routes = [route({ range: 2 }, 2)]
    first!.refuse('OVERLOADED', { retryAfterMs: 30 })
    fourth!.refuse('NOT_LEADER', { routes })
    third!.refuse('OUT_OF_ORDER')
    second!.refuse('NOT_LEADER', { routes })
    cluster.clock.advance(20)
    expect(cluster.nodes.flatMap(({ arrived }) => arrived)).toEqual([])
    cluster.clock.advance(30)
    const again = writesAt(cluster, 2)
    expect(said(again)).toEqual([
      [1, [], []],
      [2, [1], []],
      [3, [2], []],
      [4, [3], []],
    ])
    for (const [at, arrival] of again.entries()) arrival.written(2_000_000 + at)
    await settled()
    expect(writes.map(({ value }) => value?.version)).toEqual([2_000_000, 2_000_001, 2_000_002, 2_000_003])
  })

  it('an abandoned one is named until its outcome is known', async () => {
    const cluster = new FakeCluster()
    // An older call is still waiting. Otherwise everything below the lowest sequence is done and need not be listed.
    cluster.write(raw('z'))
    const patience = new AbortController()
    cluster.write(raw('a'), { signal: patience.signal })
    cluster.turn()
    const [, given] = writesAt(cluster, 1)
    patience.abort()
    cluster.write()
    cluster.turn()
    const [next] = writesAt(cluster, 1)
    expect(said([next!])).toEqual([[3, [], [2]]])
    given!.refuse('OVERLOADED')
    cluster.write()
    cluster.turn()
    expect(said(writesAt(cluster, 1))).toEqual([[4, [3], []]])
  })

  it('an abandoned one is no longer named after a later one was executed', async () => {
    const cluster = new FakeCluster()
    cluster.write(raw('z'))
    const patience = new AbortController()
    cluster.write(raw('a'), { signal: patience.signal })
    cluster.turn()
    writesAt(cluster, 1)
    patience.abort()
    cluster.write()
    cluster.turn()
    writesAt(cluster, 1)[0]!.written(2_000_000)
    cluster.write()
    cluster.turn()
    expect(said(writesAt(cluster, 1))).toEqual([[4, [], []]])
  })

  it('abandoned ones use no memory when no older one is waited for', async () => {
    const cluster = new FakeCluster()
    const oldest = cluster.write(raw('z'))
    cluster.turn()
    const [first] = writesAt(cluster, 1)
    for (let at = 0; at <= limits.clientRequestsInFlightMax; at++) {
      const patience = new AbortController()
      cluster.write(raw(`a${at}`), { signal: patience.signal })
      cluster.turn()
      patience.abort()
    }
    const refused = cluster.write()
    await settled()
    expect(refused.error).toMatchObject({ code: 'OVERLOADED' })
    first!.written(2_000_000)
    const next = cluster.write()
    await settled()
    expect(oldest.value).toBeDefined()
    expect(next.error).toBeUndefined()
  })

  it('are accepted by a node whatever they name: a batch of the maximum size', () => {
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
    cluster.turn()
    const arrived = writesAt(cluster, 1)
    expect(said(arrived)).toEqual([
      [1, [], []],
      [2, [1], []],
    ])
    expect(arrived.map(({ request }) => validateRequest(request))).toEqual([null, null])
  })

  it('are accepted by a node whatever they name: thousands abandoned while others waited for their turn', async () => {
    const cluster = new FakeCluster()
    // An older call is waiting all the time.
    cluster.write(raw('z'))
    const rounds = [1, 2, 3, 4].map(() => new AbortController())
    const writes = rounds.flatMap(({ signal }) => {
      setMaxListeners(0, signal)
      return Array.from({ length: limits.clientRequestsInFlightMax - 1 }, () => cluster.write(raw('a'), { signal }))
    })
    for (const round of rounds) {
      cluster.turn()
      const arrived = cluster.nodes.flatMap(({ info }) => writesAt(cluster, info.node))
      for (const { request } of arrived) expect(validateRequest(request)).toBeNull()
      round.abort()
      for (const node of cluster.nodes) node.drop()
      cluster.clock.advance(200)
    }
    await settled()
    const codes = new Set(writes.map(({ error }) => (error as HoldfastError).code))
    expect(codes).toEqual(new Set(['OUTCOME_UNKNOWN', 'OVERLOADED']))
  })

  it('one with a new sequence is named by that', () => {
    const cluster = new FakeCluster()
    for (let at = 0; at < 3; at++) cluster.write()
    cluster.turn()
    for (const arrival of writesAt(cluster, 1)) arrival.refuse('SESSION_EXPIRED', { version: 3_000_000 })
    cluster.turn()
    expect(said(writesAt(cluster, 1))).toEqual([
      [4, [], []],
      [5, [4], []],
      [6, [5], []],
    ])
  })

  it('end at their deadline if the one before gets no answer, and are certainly not written', async () => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.turn()
    writesAt(cluster, 1)
    const second = cluster.write(raw('a'), { timeout: 50 })
    cluster.turn()
    writesAt(cluster, 1)[0]!.refuse('OUT_OF_ORDER')
    cluster.clock.advance(100)
    await settled()
    expect(second.error).toMatchObject({
      code: 'DEADLINE_EXCEEDED',
      message: expect.stringContaining('an earlier write of the same key'),
    })
  })

  it('can be as many as allowed in flight, without nested calls', async () => {
    const cluster = new FakeCluster()
    const writes = Array.from({ length: 4_000 }, () => cluster.write())
    cluster.turn()
    for (const arrival of writesAt(cluster, 1)) arrival.refuse('UNAVAILABLE')
    cluster.answerAll((arrival) => arrival.written(2_000_000))
    cluster.clock.advance(1_000)
    await settled()
    expect(writes.every(({ value }) => value !== undefined)).toBe(true)
  })
})

describe('a read', () => {
  it('is sent after earlier writes of its keys, and does not wait for others', async () => {
    const cluster = knowing()
    cluster.write(raw('a'))
    cluster.write(raw('b'))
    get(cluster, ['a', 'b'])
    get(cluster, ['c'])
    cluster.write(raw('a'))
    cluster.turn()
    const arrived = cluster.node(1).arrived.splice(0)
    expect(arrived.map(({ request }) => request.kind)).toEqual(['write', 'write', 'get', 'write'])
    arrived[0]!.written(2_000_000)
    cluster.turn()
    expect(cluster.node(1).arrived).toEqual([])
    arrived[1]!.written(2_000_001)
    cluster.turn()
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
    cluster.turn()
    const arrived = cluster.node(1).arrived.splice(0)
    expect(arrived.map(({ request }) => request.kind)).toEqual(['write', 'write', 'scan'])
    arrived[1]!.written(2_000_000)
    cluster.turn()
    cluster.node(1).takeOne('scan')
  })

  it('waits for the write before if the last one failed', async () => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.write()
    get(cluster, ['a'])
    cluster.turn()
    const [first, second] = writesAt(cluster, 1)
    second!.refuse('DISK_FULL')
    cluster.turn()
    expect(cluster.node(1).arrived).toEqual([])
    first!.written(2_000_000)
    cluster.turn()
    cluster.node(1).takeOne('get')
  })

  it('waits for each write once, even if several lead to it', async () => {
    const cluster = knowing()
    const pairs = [
      ['a', 'b'],
      ['c', 'd'],
      ['a', 'c'],
      ['b', 'd'],
    ]
    const batches = Array.from({ length: 80 }, (_, at) => pairs[at % 4]!).map((names) => {
      const patience = new AbortController()
      const writes = names.map((name) => ({ kind: 'delete' as const, key: raw(name) }))
      const batch = { conditions: [], writes, returnCurrent: false }
      outcomeOf(cluster.core.write(batch, { signal: patience.signal }))
      return patience
    })
    const read = get(cluster, ['a', 'b', 'c', 'd'])
    cluster.turn()
    // The newest first: each read then waits for the batches before it.
    for (const patience of batches.reverse()) patience.abort()
    cluster.answerAll((arrival) => {
      const { id, kind } = arrival.request
      const rows = [null, null, null, null]
      if (kind === 'get') arrival.reply({ id, kind: 'rows', rows, version: 2_000_000 as Version })
    })
    cluster.turn()
    await settled()
    expect(read.value).toEqual([null, null, null, null])
  })

  it('counts towards the number of calls that wait for a write', async () => {
    const cluster = new FakeCluster()
    cluster.write()
    const reads = Array.from({ length: limits.clientRequestsWaitingMax }, () => get(cluster, ['a']))
    cluster.turn()
    cluster.answerAll((arrival) => {
      const { id, kind } = arrival.request
      if (kind === 'get') arrival.reply({ id, kind: 'rows', rows: [null], version: 2_000_000 as Version })
      else arrival.written(2_000_000)
    })
    cluster.turn()
    await settled()
    expect(reads.every(({ value }) => value !== undefined)).toBe(true)
  })
})
