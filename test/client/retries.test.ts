import { describe, expect, it } from 'vitest'
import { silenceMsOf } from '../../src/client/routing/link.js'
import type { Version } from '../../src/common/base/ids.js'
import { limits } from '../../src/common/base/limits.js'
import { FakeCluster, flushMicrotasks, outcomeOf, type ReceivedRequest, raw, route } from './fake-cluster.js'

const SILENCE_MS_MAX = silenceMsOf(limits)
const whole = { range: 2 }

/** All unanswered writes that have arrived at any node, in order. */
function writesAt(cluster: FakeCluster): ReceivedRequest[] {
  return cluster.nodes.flatMap((node) => node.arrived.filter(({ request }) => request.kind === 'write'))
}

function originOf(incoming: ReceivedRequest): unknown {
  return incoming.request.kind === 'write' ? incoming.request.origin : null
}

describe('retries', () => {
  it('have the same session, sequence and first version, whatever was read meanwhile', async () => {
    const cluster = new FakeCluster()
    const written = cluster.write()
    cluster.runDeferred()
    const first = cluster.node(1).takeOne('write')
    first.reject('NOT_LEADER', { routes: [route(whole, 2)], version: 5_000_000 })
    cluster.runDeferred()
    const second = cluster.node(2).takeOne('write')
    expect(second.request.origin).toEqual(first.request.origin)
    expect(second.request.seen).toBe(5_000_000)
    second.replyWritten(5_000_001)
    await flushMicrotasks()
    expect(written.value).toEqual({ version: 5_000_001, results: [] })
  })

  it('after a lost connection the write is sent to another node with the same request id', async () => {
    const cluster = new FakeCluster()
    const written = cluster.write()
    cluster.runDeferred()
    const first = cluster.node(1).takeOne('write')
    cluster.node(1).mode = 'refuse'
    cluster.node(1).drop()
    cluster.runDeferred()
    const [second] = writesAt(cluster)
    expect(second!.node.info.node).not.toBe(1)
    expect(originOf(second!)).toEqual(first.request.origin)
    second!.reject('NOT_LEADER', { routes: [route(whole, 1)] })
    cluster.node(second!.node.info.node).arrived = []
    for (let step = 0; step < 20 && writesAt(cluster).length === 0; step++) cluster.clock.advance(10)
    writesAt(cluster)[0]!.replyWritten(2_000_000)
    await flushMicrotasks()
    expect(written.value?.version).toBe(2_000_000)
  })

  it('a node that stops answering gets no more requests, and others get its open ones', async () => {
    const cluster = new FakeCluster()
    const written = cluster.write()
    cluster.runDeferred()
    const unanswered = cluster.node(1).takeOne('write')
    cluster.clock.advance(SILENCE_MS_MAX - 10)
    expect(writesAt(cluster)).toEqual([])
    cluster.clock.advance(20)
    const [hedge] = writesAt(cluster)
    expect(originOf(hedge!)).toEqual(unanswered.request.origin)
    cluster.write(raw('b'))
    cluster.runDeferred()
    expect(cluster.node(1).arrived).toEqual([])
    unanswered.replyWritten(2_000_000)
    await flushMicrotasks()
    expect(written.value?.version).toBe(2_000_000)
  })

  it('answers received while this process was stalled count, even after their deadline', async () => {
    const cluster = new FakeCluster()
    const timeout = new AbortController()
    const calls = [
      cluster.write(raw('a'), { timeout: 300 }),
      cluster.write(raw('b'), { signal: timeout.signal }),
      cluster.write(raw('c'), { timeout: 300 }),
    ]
    cluster.runDeferred()
    const late = cluster.write(raw('d'), { timeout: 300 })
    const [first, second] = writesAt(cluster)
    cluster.clock.setTimer(300, () => timeout.abort(new DOMException('it took too long', 'TimeoutError')))
    cluster.clock.jump(400, () => {
      first!.replyWritten(2_000_000)
      second!.replyWritten(2_000_001)
    })
    await flushMicrotasks()
    expect(calls.map(({ value }) => value?.version)).toEqual([2_000_000, 2_000_001, undefined])
    // The unanswered write has a grace period.
    cluster.clock.advance(210)
    await flushMicrotasks()
    expect(calls[2]!.error).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    expect(late.error).toMatchObject({ code: 'DEADLINE_EXCEEDED', mayHaveBeenApplied: false })
  })

  it('a late answer of a node that had stopped answering counts, and the node is used again', async () => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.runDeferred()
    const unanswered = cluster.node(1).takeOne('write')
    cluster.clock.advance(SILENCE_MS_MAX + 20)
    unanswered.replyWritten(2_000_000)
    cluster.write(raw('b'))
    cluster.runDeferred()
    cluster.node(1).takeOne('write')
  })

  it('a node that was slow once is used again as soon as it answers anything', () => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.runDeferred()
    cluster.node(1).takeOne('write')
    cluster.clock.advance(SILENCE_MS_MAX + 20)
    expect(writesAt(cluster)).toHaveLength(1)
    cluster.node(1).alive()
    cluster.write(raw('b'))
    cluster.runDeferred()
    const again = cluster.node(1).takeOne('write')
    // The node stops answering again, as before.
    cluster.clock.advance(SILENCE_MS_MAX + 20)
    expect(writesAt(cluster).map(originOf)).toContainEqual(originOf(again))
  })

  it('a node that connected slowly is also noticed when it stops answering', () => {
    const cluster = new FakeCluster({ endpoints: ['node-1:7400'] })
    cluster.node(1).mode = 'hang'
    cluster.write()
    cluster.clock.advance(SILENCE_MS_MAX + 100)
    cluster.node(1).open()
    cluster.clock.advance(150)
    cluster.node(1).takeOne('write')
    cluster.clock.advance(SILENCE_MS_MAX + 20)
    expect(writesAt(cluster)).toHaveLength(1)
  })

  function transferSlowly(cluster: FakeCluster, durationMs: number): void {
    for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs += 100) {
      cluster.clock.advance(100)
      for (const { events } of cluster.node(1).connections) events.onProgress?.()
    }
  }

  it('a request on a slow link is not sent to another node until the transfer stalls', () => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.runDeferred()
    cluster.node(1).takeOne('write')
    transferSlowly(cluster, 3_000)
    expect(writesAt(cluster)).toEqual([])
    cluster.clock.advance(SILENCE_MS_MAX + 20)
    expect(writesAt(cluster)).toHaveLength(1)
  })

  it.each([
    ['the default timeout counts from the last progress', {}, undefined],
    ['the timeout of a single call is strict', { timeout: '5s' }, 'OUTCOME_UNKNOWN'],
  ] as const)('on a slow link, %s', async (_, options, code) => {
    const cluster = new FakeCluster()
    const written = cluster.write(raw('a'), options)
    cluster.runDeferred()
    const request = cluster.node(1).takeOne('write')
    transferSlowly(cluster, 20_000)
    request.replyWritten(2_000_000)
    await written.promise
    expect((written.error as { code: string } | undefined)?.code).toBe(code)
  })

  it('a transfer that stalls times out', async () => {
    const cluster = new FakeCluster()
    const written = cluster.write()
    cluster.runDeferred()
    transferSlowly(cluster, 20_000)
    cluster.clock.advance(limits.defaultTimeoutMs + SILENCE_MS_MAX)
    await flushMicrotasks()
    expect(written.error).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  })

  it('a slow link does not delay the failover of a request that a later one has overtaken', () => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.runDeferred()
    cluster.node(1).takeOne('write')
    cluster.write(raw('b'))
    cluster.runDeferred()
    cluster.node(1).takeOne('write').replyWritten(2_000_000)
    transferSlowly(cluster, 2_100)
    expect(writesAt(cluster)).toHaveLength(1)
  })

  it('a node that answers other requests does not count as silent', () => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.runDeferred()
    cluster.node(1).takeOne('write')
    for (let step = 0; step < 10; step++) {
      cluster.write(raw(`b${step}`))
      cluster.runDeferred()
      cluster.node(1).takeOne('write').replyWritten(2_000_000)
      cluster.clock.advance(100)
    }
    expect(writesAt(cluster)).toEqual([])
  })

  it('a request without an answer for two seconds is sent to another node, even if its node answers others', () => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.runDeferred()
    cluster.node(1).takeOne('write')
    for (let step = 0; step < 25 && writesAt(cluster).length === 0; step++) {
      cluster.write(raw(`b${step}`))
      cluster.runDeferred()
      cluster.node(1).takeOne('write').replyWritten(2_000_000)
      cluster.clock.advance(100)
    }
    expect(writesAt(cluster)).toHaveLength(1)
    expect(writesAt(cluster)[0]!.node.info.node).not.toBe(1)
  })

  it('the only node does not get the same request twice on one connection', () => {
    const cluster = new FakeCluster({ nodes: 1, routes: [route({ range: 2, nodes: [1] }, 1)] })
    cluster.write()
    cluster.clock.advance(4_500)
    cluster.node(1).takeOne('write')
  })

  it('the only node gets the request again after it has reconnected', async () => {
    const cluster = new FakeCluster({ nodes: 1, routes: [route({ range: 2, nodes: [1] }, 1)] })
    const written = cluster.write()
    cluster.runDeferred()
    cluster.node(1).takeOne('write')
    cluster.node(1).drop()
    cluster.clock.advance(500)
    cluster.node(1).takeOne('write').replyWritten(2_000_000)
    await flushMicrotasks()
    expect(written.value).toBeDefined()
  })

  it('a write whose deadline passed while the process was blocked gets one grace period for its reply', async () => {
    const cluster = new FakeCluster()
    const answered = cluster.write()
    cluster.runDeferred()
    const first = cluster.node(1).takeOne('write')
    const unanswered = cluster.write()
    cluster.runDeferred()
    cluster.clock.nowMs += 5_100
    cluster.clock.advance(50)
    first.replyWritten(2_000_000)
    cluster.clock.advance(160)
    await flushMicrotasks()
    expect(answered.value).toBeDefined()
    expect(unanswered.error).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  })

  it('OVERLOADED is not retried earlier than the node requested', () => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.runDeferred()
    cluster.node(1).takeOne('write').reject('OVERLOADED', { retryAfterMs: 300 })
    cluster.clock.advance(295)
    expect(writesAt(cluster)).toEqual([])
    cluster.clock.advance(15)
    expect(writesAt(cluster)).toHaveLength(1)
  })

  it('a write succeeds within one backoff after a new leader is elected', async () => {
    const cluster = new FakeCluster()
    const written = cluster.write()
    cluster.runDeferred()
    cluster.node(1).takeOne('write')
    cluster.node(1).mode = 'refuse'
    cluster.node(1).drop()
    const electedAtMs = cluster.clock.nowMs + 800
    while (written.value === undefined && cluster.clock.nowMs < electedAtMs + 300) {
      cluster.clock.advance(5)
      for (const incoming of writesAt(cluster)) {
        const { node } = incoming
        node.arrived = []
        if (cluster.clock.nowMs < electedAtMs) incoming.reject('NOT_LEADER', { routes: [route(whole, 1)] })
        else if (node.info.node === 3) incoming.replyWritten(2_000_000)
        else incoming.reject('NOT_LEADER', { routes: [route(whole, 3)] })
      }
      await flushMicrotasks()
    }
    expect(written.value).toBeDefined()
    expect(cluster.clock.nowMs - electedAtMs).toBeLessThan(120)
  })

  it('look up the route of a leaderless range once early, and then rarely', () => {
    const cluster = new FakeCluster()
    const lookups = () =>
      cluster.nodes.flatMap(({ messages }) => messages.flat()).filter(({ kind }) => kind === 'routes').length
    cluster.answerAll((incoming) => incoming.reject('NOT_LEADER', { routes: [route(whole, null)] }))
    const counts = ['a', 'b', 'c', 'd'].map((key) => {
      cluster.write(raw(key))
      cluster.clock.advance(130)
      return lookups()
    })
    expect(counts).toEqual([2, 2, 2, 2])
    cluster.clock.advance(500)
    expect(lookups()).toBe(3)
  })

  it('contain the lowest sequence that a caller still waits for', async () => {
    const cluster = new FakeCluster()
    for (const key of ['a', 'b', 'c']) cluster.write(raw(key))
    cluster.runDeferred()
    const [a, b, c] = cluster.node(1).arrived.splice(0)
    expect([a, b, c].map((incoming) => originOf(incoming!))).toMatchObject([
      { sequence: 1, lowestPending: 1 },
      { sequence: 2 },
      { sequence: 3 },
    ])
    b!.replyWritten(2_000_000)
    cluster.write(raw('d'))
    cluster.runDeferred()
    expect(cluster.node(1).takeOne('write').request.origin).toMatchObject({
      sequence: 4,
      lowestPending: 1,
      firstSent: 2_000_000,
    })
    a!.replyWritten(2_000_001)
    cluster.write(raw('e'))
    cluster.runDeferred()
    expect(cluster.node(1).takeOne('write').request.origin).toMatchObject({
      sequence: 5,
      lowestPending: 3,
      firstSent: 2_000_001,
    })
  })

  it('the lowest open sequence advances past a write that timed out', async () => {
    const cluster = new FakeCluster()
    const abandoned = cluster.write(raw('a'), { timeout: 100 })
    cluster.clock.advance(150)
    await flushMicrotasks()
    expect(abandoned.error).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    const [, fence] = cluster.node(1).arrived.splice(0)
    fence!.reply({ id: fence!.request.id, kind: 'pushed', commit: null, version: 2_000_000 as Version })
    cluster.write(raw('b'))
    cluster.runDeferred()
    expect(cluster.node(1).takeOne('write').request.origin).toMatchObject({ sequence: 3, lowestPending: 3 })
  })
})

describe('an expired session', () => {
  it('causes a new sequence and version if no attempt can have been executed', async () => {
    const cluster = new FakeCluster()
    const written = cluster.write()
    cluster.runDeferred()
    cluster.node(1).takeOne('write').reject('SESSION_EXPIRED', { version: 9_000_000 })
    cluster.runDeferred()
    const second = cluster.node(1).takeOne('write')
    expect(second.request.origin).toMatchObject({ sequence: 2, lowestPending: 2, firstSent: 9_000_000 })
    second.replyWritten(9_000_001)
    await flushMicrotasks()
    expect(written.value?.version).toBe(9_000_001)
  })

  it('leads to an unknown outcome if an earlier attempt was not answered', async () => {
    const cluster = new FakeCluster()
    const written = cluster.write()
    cluster.runDeferred()
    cluster.node(1).takeOne('write')
    cluster.node(1).mode = 'refuse'
    cluster.node(1).drop()
    cluster.runDeferred()
    writesAt(cluster)[0]!.reject('SESSION_EXPIRED', { version: 9_000_000 })
    await flushMicrotasks()
    expect(written.error).toMatchObject({ code: 'OUTCOME_UNKNOWN', mayHaveBeenApplied: true })
  })
})

describe('connections', () => {
  it('the first hello can come from any endpoint', async () => {
    const cluster = new FakeCluster()
    cluster.node(1).mode = 'refuse'
    cluster.node(2).mode = 'hang'
    const ready = outcomeOf(cluster.core.ready())
    cluster.runDeferred()
    await flushMicrotasks()
    expect(ready.value).toMatchObject({ node: 3 })
  })

  it('UNAVAILABLE lists every endpoint with the reason', async () => {
    const cluster = new FakeCluster({ endpoints: ['node-1:7400', 'node-2:7400', 'nowhere:1'] })
    cluster.node(1).mode = 'refuse'
    cluster.node(2).mode = 'hang'
    const ready = outcomeOf(cluster.core.ready({ timeout: 300 }))
    cluster.clock.advance(400)
    await flushMicrotasks()
    expect(ready.error).toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringMatching(
        /node-1:7400 \(connection refused\), node-2:7400 \(no answer yet\), nowhere:1 \(no such host\)/,
      ),
    })
  })

  it('a node that starts later is found', async () => {
    const cluster = new FakeCluster({ nodes: 1 })
    cluster.node(1).mode = 'refuse'
    const ready = outcomeOf(cluster.core.ready())
    cluster.clock.advance(2_000)
    cluster.node(1).mode = 'serve'
    cluster.clock.advance(1_500)
    await flushMicrotasks()
    expect(ready.value).toMatchObject({ node: 1 })
  })

  it('a node of another cluster is rejected with its name and gets no requests', async () => {
    const cluster = new FakeCluster({ nodes: 2, routes: [route({ range: 2, nodes: [1, 2] }, 2)] })
    const other = 'ffffffffffffffffffffffffffffffff' as never
    cluster.node(2).hello = { ...cluster.node(2).hello, cluster: other }
    cluster.node(2).mode = 'hang'
    const ready = outcomeOf(cluster.core.ready())
    cluster.runDeferred()
    await flushMicrotasks()
    expect(ready.value).toMatchObject({ node: 1 })
    cluster.node(2).drop()
    cluster.node(2).mode = 'serve'
    const written = cluster.write(raw('a'), { timeout: 1_000 })
    cluster.answerAll((incoming) => incoming.reject('NOT_LEADER', { routes: [route(whole, 2)] }))
    cluster.clock.advance(1_100)
    await flushMicrotasks()
    expect(cluster.node(2).messages).toEqual([])
    expect(written.error).toMatchObject({ message: expect.stringMatching(/belongs to cluster ffff/) })
  })

  it.each(['serve', 'refuse', 'hang'] as const)(
    'calls fail with WRONG_CLUSTER once the cluster is replaced (second address: %s)',
    async (mode) => {
      const cluster = new FakeCluster({ nodes: 2, routes: [route({ range: 2, nodes: [1, 2] }, 2)] })
      void outcomeOf(cluster.core.ready())
      cluster.runDeferred()
      cluster.node(2).mode = mode
      for (const node of [cluster.node(1), cluster.node(2)]) {
        node.hello = { ...node.hello, cluster: 'f'.repeat(32) as never }
        node.drop()
      }
      const written = cluster.write(raw('a'), { timeout: 60_000 })
      cluster.clock.advance(3_000)
      await flushMicrotasks()
      expect(written.error).toMatchObject({ code: 'WRONG_CLUSTER' })
    },
  )

  it('a refusing node is not dialled constantly', () => {
    const cluster = new FakeCluster({ nodes: 1 })
    cluster.node(1).mode = 'refuse'
    void outcomeOf(cluster.core.ready({ timeout: 10_000 }))
    cluster.clock.advance(10_000)
    expect(cluster.dialled.length).toBeGreaterThan(5)
    expect(cluster.dialled.length).toBeLessThan(80)
  })
})
