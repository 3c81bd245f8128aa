import { getEventListeners } from 'node:events'
import { describe, expect, it } from 'vitest'
import { type ErrorCode, errorCatalogue, errorCodes } from '../../src/common/base/errors.js'
import { FakeCluster, flushMicrotasks, outcomeOf, type ReceivedRequest, raw, route } from './fake-cluster.js'

/** The error that a call is expected to end with. */
interface ExpectedError {
  readonly code: ErrorCode
  readonly mayHaveBeenApplied: boolean
}

const definite = (code: ErrorCode): ExpectedError => ({ code, mayHaveBeenApplied: false })
const unknown: ExpectedError = { code: 'OUTCOME_UNKNOWN', mayHaveBeenApplied: true }

/** By error code: the result if every attempt is rejected with it. */
const afterRejections: Record<ErrorCode, ExpectedError> = {
  NOT_LEADER: definite('UNAVAILABLE'),
  OUT_OF_ORDER: definite('UNAVAILABLE'),
  RANGE_MOVED: definite('UNAVAILABLE'),
  CONDITION_FAILED: definite('CONDITION_FAILED'),
  TOO_LARGE: definite('TOO_LARGE'),
  CONFLICT: definite('CONFLICT'),
  INVALID_ARGUMENT: definite('INVALID_ARGUMENT'),
  NOT_FOUND: definite('NOT_FOUND'),
  FAILED_PRECONDITION: definite('FAILED_PRECONDITION'),
  OVERLOADED: definite('OVERLOADED'),
  DISK_FULL: definite('DISK_FULL'),
  DATA_LOSS: definite('DATA_LOSS'),
  UNAVAILABLE: definite('UNAVAILABLE'),
  DEADLINE_EXCEEDED: definite('DEADLINE_EXCEEDED'),
  OUTCOME_UNKNOWN: unknown,
  SESSION_EXPIRED: definite('UNAVAILABLE'),
  COMPACTED: definite('COMPACTED'),
  WRONG_CLUSTER: definite('WRONG_CLUSTER'),
  CLOCK_SKEW: definite('CLOCK_SKEW'),
  UNAUTHENTICATED: definite('UNAUTHENTICATED'),
  PERMISSION_DENIED: definite('PERMISSION_DENIED'),
  COMMAND_FAILED: definite('COMMAND_FAILED'),
  SUSPENDED: definite('SUSPENDED'),
  CANCELLED: definite('CANCELLED'),
  INTERNAL: { code: 'INTERNAL', mayHaveBeenApplied: true },
}

/** Rejects every request with `code` until there are no more. */
async function rejectAll(cluster: FakeCluster, code: ErrorCode): Promise<void> {
  cluster.answerAll((incoming) => incoming.reject(code))
  cluster.clock.advance(6_000)
  await flushMicrotasks()
}

/** Loses the first attempt of a write with its connection, so its outcome is unknown. */
function loseFirstSend(cluster: FakeCluster): void {
  cluster.runDeferred()
  cluster.node(1).takeOne('write')
  cluster.node(1).drop()
}

describe('the outcome of a write', () => {
  it.each(errorCodes)('if every attempt is rejected with %s', async (code) => {
    const cluster = new FakeCluster()
    const written = cluster.write()
    await rejectAll(cluster, code)
    expect(written.error).toMatchObject(afterRejections[code])
  })

  it.each(errorCodes)(
    'stays unknown if one attempt is lost and all others are rejected with %s, unless a condition failed',
    async (code) => {
      const cluster = new FakeCluster()
      const written = cluster.write()
      loseFirstSend(cluster)
      await rejectAll(cluster, code)
      if (code === 'CONDITION_FAILED') expect(written.error).toMatchObject(definite('CONDITION_FAILED'))
      else expect(written.error).toMatchObject({ mayHaveBeenApplied: true })
    },
  )

  it.each(errorCodes)('a read rejected with %s never reports that something may have been applied', async (code) => {
    const cluster = new FakeCluster()
    const read = outcomeOf(cluster.core.get([raw('a')]))
    await rejectAll(cluster, code)
    expect(read.error).toMatchObject({ mayHaveBeenApplied: false })
    expect(read.error).not.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  })

  it.each(errorCodes)('%s is retried exactly if the error catalogue says so', async (code) => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.runDeferred()
    cluster.node(1).takeOne('write').reject(code)
    cluster.clock.advance(500)
    const isRetried = cluster.nodes.some((node) => node.arrived.some(({ request }) => request.kind === 'write'))
    expect(isRetried).toBe(errorCatalogue[code].retry === 'sdk' || code === 'OUTCOME_UNKNOWN')
  })

  const paths: readonly (readonly [string, ExpectedError, (cluster: FakeCluster, abort: AbortController) => void])[] = [
    ['never sent, deadline', definite('UNAVAILABLE'), (cluster) => cluster.clock.advance(6_000)],
    ['never sent, aborted', definite('CANCELLED'), (_, abort) => abort.abort()],
    ['never sent, client closed', definite('CANCELLED'), (cluster) => cluster.core.close()],
    [
      'queued for this tick, aborted',
      definite('CANCELLED'),
      (cluster, abort) => {
        cluster.routes = cluster.routes ?? []
        abort.abort()
        cluster.runDeferred()
      },
    ],
  ]

  it.each(paths)('%s', async (_, expected, act) => {
    const cluster = new FakeCluster({ routes: null })
    const abort = new AbortController()
    const written = cluster.write(raw('a'), { signal: abort.signal })
    act(cluster, abort)
    await flushMicrotasks()
    expect(written.error).toMatchObject(expected)
  })

  const sentPaths: readonly (readonly [
    string,
    ExpectedError,
    (cluster: FakeCluster, abort: AbortController) => void,
  ])[] = [
    ['sent, no answer until the deadline', unknown, (cluster) => cluster.clock.advance(6_000)],
    ['sent, aborted', unknown, (_, abort) => abort.abort()],
    ['sent, client closed', unknown, (cluster) => cluster.core.close()],
    [
      'sent, connection lost, all nodes down',
      unknown,
      (cluster) => {
        for (const node of cluster.nodes) {
          node.mode = 'refuse'
          node.drop()
        }
        cluster.clock.advance(6_000)
      },
    ],
  ]

  it.each(sentPaths)('%s', async (_, expected, act) => {
    const cluster = new FakeCluster()
    const abort = new AbortController()
    const written = cluster.write(raw('a'), { signal: abort.signal })
    cluster.runDeferred()
    act(cluster, abort)
    await flushMicrotasks()
    expect(written.error).toMatchObject(expected)
  })

  it('is certainly not applied if it was rejected and then cancelled during backoff', async () => {
    const cluster = new FakeCluster()
    const abort = new AbortController()
    const written = cluster.write(raw('a'), { signal: abort.signal })
    cluster.runDeferred()
    cluster.node(1).takeOne('write').reject('OVERLOADED')
    abort.abort()
    await flushMicrotasks()
    expect(written.error).toMatchObject(definite('CANCELLED'))
  })

  it('is success if an earlier attempt succeeds late', async () => {
    const cluster = new FakeCluster()
    const written = cluster.write()
    cluster.runDeferred()
    const unanswered = cluster.node(1).takeOne('write')
    cluster.clock.advance(600)
    const hedge = cluster.nodes.flatMap<ReceivedRequest>((node) => node.arrived)[0]!
    unanswered.replyWritten(2_000_000)
    hedge.reject('CONDITION_FAILED')
    await flushMicrotasks()
    expect(written.value?.version).toBe(2_000_000)
  })

  it('a batch whose keys are now in two ranges is sent to the one that remembers its outcome', async () => {
    const cluster = new FakeCluster()
    const put = (name: string) => ({ kind: 'put', key: raw(name), codec: 'bytes', value: Uint8Array.of(1) }) as const
    const batch = outcomeOf(cluster.core.write({ conditions: [], writes: [put('a'), put('z')], returnCurrent: false }))
    loseFirstSend(cluster)
    const splitRoutes = [
      route({ range: 2, generation: 2, end: raw('m') }, 2),
      route({ range: 3, generation: 2, start: raw('m') }, 3),
    ]
    cluster.runDeferred()
    cluster.nodes
      .flatMap<ReceivedRequest>((node) => node.arrived.splice(0))[0]!
      .reject('RANGE_MOVED', { routes: splitRoutes })
    cluster.runDeferred()
    expect(cluster.node(2).arrived.shift()!.request).toMatchObject({ kind: 'push', transactionId: { sequence: 1 } })
    const repeat = cluster.node(2).takeOne('write')
    expect(repeat.request).toMatchObject({ range: 2, generation: 2, origin: { sequence: 1 } })
    repeat.replyWritten(2_000_000)
    await flushMicrotasks()
    expect(batch.value?.version).toBe(2_000_000)
  })

  it('a split has the same outcomes as a write', async () => {
    const cluster = new FakeCluster()
    const split = outcomeOf(cluster.core.split(raw('m')))
    cluster.runDeferred()
    expect(cluster.node(1).takeOne('split').request.origin).toMatchObject({ sequence: 1 })
    cluster.clock.advance(6_000)
    await flushMicrotasks()
    expect(split.error).toMatchObject(unknown)
  })
})

describe('deadlines and signals', () => {
  it('a read whose last attempt gets no answer ends with the error of the attempt before', async () => {
    const cluster = new FakeCluster({ nodes: 1 })
    const read = outcomeOf(cluster.core.get([raw('a')], { timeout: 300 }))
    cluster.runDeferred()
    cluster.node(1).takeOne('get').reject('NOT_LEADER', { message: 'the state is lost' })
    cluster.clock.advance(400)
    await flushMicrotasks()
    expect(read.error).toMatchObject({
      ...definite('DEADLINE_EXCEEDED'),
      message: 'node-1:7400 did not answer before the deadline; before that: the state is lost',
    })
  })

  it('a read without any answer ends with DEADLINE_EXCEEDED, at most 4 ms late', async () => {
    const cluster = new FakeCluster({ nodes: 1 })
    const read = outcomeOf(cluster.core.get([raw('a')], { timeout: 400 }))
    cluster.clock.advance(399)
    await flushMicrotasks()
    expect(read.error).toBeUndefined()
    cluster.clock.advance(5)
    await flushMicrotasks()
    expect(read.error).toMatchObject(definite('DEADLINE_EXCEEDED'))
  })

  it('every request contains the remaining time of its caller', () => {
    const cluster = new FakeCluster()
    cluster.write(raw('a'), { timeout: 2_000 })
    cluster.runDeferred()
    const first = cluster.node(1).takeOne('write')
    expect(first.request.timeoutMs).toBe(2_000)
    cluster.clock.advance(300)
    first.reject('OVERLOADED')
    cluster.clock.advance(100)
    const left = cluster.nodes.flatMap((node) => node.arrived)[0]!.request.timeoutMs
    expect(left).toBeGreaterThan(1_500)
    expect(left).toBeLessThanOrEqual(1_700)
  })

  it.each([0, -1, Number.NaN, 600_001])('a timeout of %d ms is rejected, and the error names it', async (timeout) => {
    const written = new FakeCluster().write(raw('a'), { timeout })
    await flushMicrotasks()
    expect(written.error).toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining(String(timeout)),
    })
  })

  it('a signal that was aborted before the call is respected, and listeners are removed afterwards', async () => {
    const cluster = new FakeCluster()
    const early = cluster.write(raw('a'), { signal: AbortSignal.abort('enough') })
    const abort = new AbortController()
    const written = cluster.write(raw('a'), { signal: abort.signal })
    cluster.runDeferred()
    cluster.node(1).takeOne('write').replyWritten(2_000_000)
    expect(getEventListeners(abort.signal, 'abort')).toEqual([])
    abort.abort()
    await flushMicrotasks()
    expect(early.error).toMatchObject({ ...definite('CANCELLED'), cause: 'enough' })
    expect(written.value).toBeDefined()
  })

  it('close refuses later calls, closes the connections and leaves no timer', async () => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.runDeferred()
    cluster.core.close()
    cluster.core.close()
    const late = cluster.write()
    await flushMicrotasks()
    expect(late.error).toMatchObject(definite('CANCELLED'))
    expect(cluster.nodes.every((node) => node.connections.size === 0)).toBe(true)
    expect(cluster.clock.timers).toBe(0)
  })
})
