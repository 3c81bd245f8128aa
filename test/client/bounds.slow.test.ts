import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { Admission } from '../../src/client/calls/admission.js'
import { SequenceAllocator } from '../../src/client/calls/sequences.js'
import type { HoldfastError } from '../../src/common/base/errors.js'
import { limits } from '../../src/common/base/limits.js'
import { times } from '../support/property.js'
import { FakeCluster, flushMicrotasks, type Outcome, raw } from './fake-cluster.js'

describe('sequences', () => {
  it('lowest is the smallest open sequence, or the next sequence if none is open', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat({ max: 30 }), { maxLength: 200 }), (steps) => {
        const sequences = new SequenceAllocator()
        const open: number[] = []
        let next = 1
        for (const step of steps) {
          if (open.length === 0 || step < 15) {
            open.push(sequences.open())
            next++
          } else sequences.settle(open.splice(step % open.length, 1)[0]!)
          expect(sequences.lowest).toBe(open.length === 0 ? next : Math.min(...open))
        }
      }),
      times(300, 2),
    )
  })

  it('settling a sequence twice fails an assertion', () => {
    const sequences = new SequenceAllocator()
    sequences.settle(sequences.open())
    expect(() => sequences.settle(1)).toThrow(/settled once/)
  })
})

interface TestCall {
  readonly bytes: number
  isDone: boolean
}

describe('admission control', () => {
  const bounds = {
    ...limits,
    clientRequestsInFlightMax: 2,
    clientBytesInFlightMax: 100,
    clientRequestsWaitingMax: 3,
    clientBytesWaitingMax: 1_000,
  }

  it('is first come, first served: a small call does not overtake a large one', () => {
    const started: TestCall[] = []
    const admission = new Admission<TestCall>(bounds, (call) => started.push(call))
    const [large, huge, small] = [60, 60, 1].map((bytes) => ({ bytes, isDone: false }))
    expect([large!, huge!, small!].map((call) => admission.enter(call))).toEqual([true, false, false])
    admission.leave(large!)
    expect(started).toEqual([large, huge, small])
  })

  it('never exceeds the limits for calls and bytes', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat({ max: 120 }), { maxLength: 100 }), (steps) => {
        const running: TestCall[] = []
        const admission = new Admission<TestCall>(bounds, (call) => running.push(call))
        for (const step of steps) {
          if (step % 3 === 0 && running.length > 0) admission.leave(running.shift()!)
          else admission.enter({ bytes: step, isDone: false })
          expect(running.length).toBeLessThanOrEqual(2)
          if (running.length > 1) expect(running.reduce((sum, { bytes }) => sum + bytes, 0)).toBeLessThanOrEqual(100)
        }
      }),
      times(300, 3),
    )
  })

  it('rejects calls that do not fit into the queue', () => {
    const admission = new Admission<TestCall>(bounds, () => {})
    const results = Array.from({ length: 6 }, () => admission.enter({ bytes: 1, isDone: false }))
    expect(results).toEqual([true, true, false, false, false, null])
  })

  it('skips calls that ended while queued', () => {
    const started: TestCall[] = []
    const admission = new Admission<TestCall>({ ...bounds, clientRequestsInFlightMax: 1 }, (call) => started.push(call))
    const [first, abandoned, third] = [1, 2, 3].map((bytes) => ({ bytes, isDone: false }))
    for (const call of [first!, abandoned!, third!]) admission.enter(call)
    abandoned!.isDone = true
    admission.leave(first!)
    expect(started).toEqual([first, third])
  })

  it('a single call always fits, however large', () => {
    const started: TestCall[] = []
    new Admission<TestCall>(bounds, (call) => started.push(call)).enter({ bytes: 1_000_000, isDone: false })
    expect(started).toHaveLength(1)
  })
})

describe('a timeout', () => {
  it('is rejected above the maximum', async () => {
    const cluster = new FakeCluster()
    const timeout = limits.timeoutMsMax + 1
    await expect(cluster.core.get([raw('a')], { timeout })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})

describe('calls in flight', () => {
  const over = 100

  function flood(): { cluster: FakeCluster; outcomes: Outcome<unknown>[] } {
    const cluster = new FakeCluster()
    cluster.clock.advance(0)
    const outcomes = Array.from({ length: limits.clientRequestsInFlightMax + over }, (_, index) =>
      cluster.write(raw(`k${index}`)),
    )
    cluster.runDeferred()
    return { cluster, outcomes }
  }

  it('at most the allowed number of requests are sent; the others follow in order after answers', async () => {
    const { cluster, outcomes } = flood()
    const { arrived } = cluster.node(1)
    expect(arrived).toHaveLength(limits.clientRequestsInFlightMax)
    for (const incoming of arrived.splice(0, over)) incoming.replyWritten(2_000_000)
    cluster.runDeferred()
    expect(arrived).toHaveLength(limits.clientRequestsInFlightMax)
    expect(arrived.at(-1)!.request).toMatchObject({ writes: [{ key: raw(`k${outcomes.length - 1}`) }] })
  })

  it('rejecting thousands of queued calls does not overflow the stack', async () => {
    const cluster = new FakeCluster()
    const writeMany = (length: number, signal?: AbortSignal) => {
      const writes = Array.from({ length }, (_, index) => cluster.write(raw(`k${index}`), { signal }))
      cluster.runDeferred()
      return writes
    }
    // While the first write is open, abandoned ones accumulate until every call is rejected as soon as it is admitted.
    cluster.write(raw('first'))
    const [early, late] = [new AbortController(), new AbortController()]
    writeMany(limits.clientRequestsInFlightMax - 1, early.signal)
    early.abort()
    writeMany(limits.clientRequestsInFlightMax - 1, late.signal)
    const queued = writeMany(10_000)
    late.abort()
    await flushMicrotasks()
    expect(new Set(queued.slice(1).map(({ error }) => (error as HoldfastError).code))).toEqual(new Set(['OVERLOADED']))
  })

  it('a call that waits until its deadline gets OVERLOADED, which is certainly not applied', async () => {
    const { cluster, outcomes } = flood()
    cluster.clock.advance(5_100)
    await flushMicrotasks()
    expect(outcomes.at(-1)!.error).toMatchObject({ code: 'OVERLOADED', mayHaveBeenApplied: false })
    expect(outcomes[0]!.error).toMatchObject({ code: 'OUTCOME_UNKNOWN', mayHaveBeenApplied: true })
  })

  it('all calls of one tick are sent in one message', () => {
    const cluster = new FakeCluster()
    cluster.write()
    cluster.runDeferred()
    cluster.node(1).messages.length = 0
    for (let index = 0; index < 64; index++) cluster.write(raw(`k${index}`))
    expect(cluster.node(1).messages).toHaveLength(0)
    cluster.runDeferred()
    expect(cluster.node(1).messages.map((message) => message.length)).toEqual([64])
  })

  it('there is no timer per call', () => {
    const cluster = new FakeCluster()
    for (let index = 0; index < 1_000; index++) cluster.write(raw(`k${index}`))
    cluster.runDeferred()
    expect(cluster.clock.timersSet).toBeLessThan(20)
  })
})
