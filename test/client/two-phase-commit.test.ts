import { describe, expect, it } from 'vitest'
import type { Version } from '../../src/common/base/ids.js'
import type { Request } from '../../src/common/protocol/requests.js'
import { FakeCluster, flushMicrotasks, outcomeOf, raw, route } from './fake-cluster.js'

const ROUTES = [
  route({ range: 2, generation: 2, end: raw('m') }, 1),
  route({ range: 3, generation: 2, start: raw('m') }, 2),
]
const [HOME, PARTICIPANT] = [1, 2]
const VERSION = 2_000_000 as Version

/** A batch that deletes 'a' and 'z', against scripted nodes. */
function startBatch(cluster = new FakeCluster({ routes: ROUTES })) {
  const cancel = new AbortController()
  const writes = ['a', 'z'].map((name) => ({ kind: 'delete', key: raw(name) }) as const)
  const batch = outcomeOf(
    cluster.core.write({ conditions: [], writes, returnCurrent: false }, { signal: cancel.signal }),
  )
  /** Lets the client run, and takes the only request of this kind at a node. Other requests there are dropped. */
  const next = async <Kind extends Request['kind']>(id: number, kind: Kind) => {
    await flushMicrotasks()
    cluster.clock.advance(20)
    const node = cluster.node(id)
    node.arrived = node.arrived.filter(({ request }) => request.kind === kind)
    return node.takeOne(kind)
  }
  const answerProbe = async () => {
    const probe = await next(HOME, 'release')
    probe.reply({ kind: 'released', id: probe.request.id, version: VERSION })
  }
  /** Answers the prepare, and returns the commit. */
  const prepare = async () => {
    const prepared = await next(PARTICIPANT, 'write')
    prepared.replyWritten(VERSION, [true])
    const commit = await next(HOME, 'write')
    expect(commit.request.origin).toMatchObject(prepared.request.transaction!.prepare!.id)
    return commit
  }
  return { cluster, batch, cancel, next, answerProbe, prepare }
}

describe('a two-phase commit', () => {
  it('locks nothing while its home range does not answer', async () => {
    const { cluster, batch } = startBatch()
    cluster.clock.advance(6_000)
    await flushMicrotasks()
    const kinds = cluster.nodes.flatMap(({ arrived }) => arrived.map(({ request }) => request.kind))
    expect(new Set(kinds)).toEqual(new Set(['release']))
    expect(batch.error).toMatchObject({ mayHaveBeenApplied: false })
  })

  it('fails definitely, and unlocks, if it is cancelled before the commit', async () => {
    const { batch, cancel, next, answerProbe } = startBatch()
    await answerProbe()
    const { request } = await next(PARTICIPANT, 'write')
    cancel.abort()
    expect((await next(HOME, 'push')).request.transactionId).toEqual(request.transaction!.prepare!.id)
    expect(batch.error).toMatchObject({ code: 'CANCELLED', mayHaveBeenApplied: false })
  })

  it.each(['SESSION_EXPIRED', 'CONFLICT'] as const)(
    'prepares again with a new id and the same priority after %s',
    async (code) => {
      const { answerProbe, prepare } = startBatch()
      await answerProbe()
      const first = await prepare()
      first.reject(code, { version: VERSION + 1 })
      const { request } = await prepare()
      expect(request.origin!.sequence).toBeGreaterThan(first.request.origin!.sequence)
      expect(request.transaction!.priority).toEqual({ ...first.request.transaction!.priority, attempt: 2 })
    },
  )

  it('is not repeated after an unknown outcome, and cannot overwrite a later write', async () => {
    const cluster = new FakeCluster({ routes: ROUTES })
    // This write stays open, so that `lowestPending` does not rule the commit out.
    cluster.write(raw('b'))
    const { batch, next, answerProbe, prepare } = startBatch(cluster)
    cluster.write(raw('a'))
    await answerProbe()
    const commit = await prepare()
    commit.reject('OUTCOME_UNKNOWN')
    const retry = await next(HOME, 'write')
    retry.reject('SESSION_EXPIRED')
    expect((await next(HOME, 'write')).request.order).toEqual({
      after: [],
      abandoned: [commit.request.origin!.sequence],
    })
    expect(batch.error).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  })

  it('lists an abandoned write only in the part that shares a key with it', async () => {
    const cluster = new FakeCluster({ routes: ROUTES })
    // Write 1 stays open, so that `lowestPending` does not rule out writes 2 and 3.
    cluster.write(raw('b'))
    cluster.write(raw('a'), { timeout: 50 })
    cluster.write(raw('z'), { timeout: 50 })
    cluster.clock.advance(100)
    // The fences of writes 2 and 3 get no answer either.
    for (const node of cluster.nodes) node.arrived = []
    const { next, answerProbe } = startBatch(cluster)
    await answerProbe()
    const prepare = await next(PARTICIPANT, 'write')
    prepare.replyWritten(VERSION, [true])
    const commit = await next(HOME, 'write')
    expect([commit, prepare].map(({ request }) => request.order?.abandoned)).toEqual([[2], [3]])
  })

  it('replaces an unanswered write from before a split, once the range has aborted that write', async () => {
    const { batch, next, answerProbe, prepare } = startBatch(new FakeCluster())
    for (const [code, routes] of [
      ['OUTCOME_UNKNOWN', []],
      ['RANGE_MOVED', ROUTES],
      ['CONFLICT', []],
    ] as const) {
      const write = await next(HOME, 'write')
      expect([write.request.origin!.sequence, write.request.writes.length]).toEqual([1, 2])
      write.reject(code, { routes })
    }
    await answerProbe()
    const commit = await prepare()
    commit.replyWritten(VERSION + 1, [false])
    await flushMicrotasks()
    expect(batch.value).toEqual({ version: VERSION + 1, results: [false, true] })
  })
})
