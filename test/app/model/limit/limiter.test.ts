import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { graph, limit, type Priority, task } from '../../../../src/app/index.js'
import type { Outcome } from '../../../../src/app/model/entity/calls/outcome.js'
import { definitionOf } from '../../../../src/app/model/entity/definition.js'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import { EntityMachine, type Transition } from '../../../../src/app/model/entity/machine.js'
import type { RowWrite } from '../../../../src/app/model/entity/rows.js'
import { decode, encode } from '../../../../src/app/model/entity/values/values.js'
import { type LimiterContext, limiterDefinition, refill, withEffects } from '../../../../src/app/model/limit/limiter.js'
import { type AcquireReply, LIMITER, type QueuePosition } from '../../../../src/app/model/limit/protocol.js'
import { comparePositions, isWaiterRow, type Waiter } from '../../../../src/app/model/limit/queue.js'
import type { LimiterState } from '../../../../src/app/model/limit/state.js'

const UNKNOWN: Outcome = { failed: 'OUTCOME_UNKNOWN', message: 'too old' }
const NOW_MS = 1_000
const limits = { ...appLimits, inlineWaitersMax: 2 }
const byPosition = (a: Waiter, b: Waiter) => comparePositions(a.position, b.position)

/** A limiter with a concurrency of 1, and the rows that it has written. */
class TestLimiter {
  readonly #definition = limiterDefinition(new Map([['one', { concurrency: 1 }]]), limits)
  readonly machine = new EntityMachine(
    this.#definition,
    { shard: { app: 'app', type: LIMITER.type, number: 0 }, id: 'one' },
    null,
    limits,
  )
  readonly #rows = new Map<string, Waiter>()
  #read: { waiters: Waiter[]; changes: RowWrite[] } | null = null

  get state(): LimiterState {
    return this.machine.state as LimiterState
  }

  get holders(): string[] {
    return [...this.state.holders.keys()]
  }

  get waiters(): Waiter[] {
    return [...this.state.queue.front, ...[...this.#rows.values()].sort(byPosition)]
  }

  acquire(tag: string, priority: Priority = 3, fairnessKey = ''): AcquireReply {
    return this.call('acquire', tag, { priority, fairnessKey, settings: {}, declaredAt: 0 }) as AcquireReply
  }

  call(name: string, ...args: unknown[]): unknown {
    const call = { id: `${this.machine.revision}`, issuedAt: NOW_MS, name, caller: 'job/a', args: encode(args) }
    const { transition, outcome } = this.machine.call(call, NOW_MS)
    this.#apply(transition)
    return decode<{ reply: unknown }>(outcome).reply
  }

  /** Starts to read the rows, or completes a read. Other transitions can come in between. */
  advanceRefill(): void {
    const read = this.#read
    const count = limits.inlineWaitersMax + 1
    if (read === null) {
      const waiters = [...this.#rows.values()].sort(byPosition).slice(0, count)
      if (this.state.queue.overflowFrom !== null) this.#read = { waiters, changes: [] }
      return
    }
    this.#read = null
    const page = { waiters: read.waiters, next: read.waiters[count - 1]?.position ?? null }
    const handler = (ctx: LimiterContext) =>
      withEffects(ctx, this.#definition, limits, () => refill(ctx, page, read.changes, limits))
    this.#apply(this.machine.transition(handler as never, NOW_MS))
  }

  settleGrant(outcome: Outcome): void {
    this.machine.settleMessage([...this.machine.pending.messages.values()][0]!, outcome, NOW_MS)
  }

  #apply({ rows }: Transition): void {
    this.#read?.changes.push(...rows)
    for (const { dedupKey, value } of rows.filter(isWaiterRow)) {
      if (value === null) this.#rows.delete(dedupKey!)
      else this.#rows.set(dedupKey!, decode(value))
    }
  }
}

describe('a limiter', () => {
  const operation = fc.oneof(
    { weight: 3, arbitrary: fc.record({ priority: fc.constantFrom<Priority>(1, 3), key: fc.constantFrom('a', 'b') }) },
    fc.record({ withdraws: fc.nat() }),
    fc.constant('release' as const),
    { weight: 2, arbitrary: fc.constant('refill' as const) },
  )

  it('grants like one sorted list, however its refills interleave with requests', async () => {
    const property = fc.property(fc.array(operation, { maxLength: 60, size: 'max' }), (operations) => {
      const limiter = new TestLimiter()
      const expected: Waiter[] = []
      const release = (name: string, position?: QueuePosition) =>
        limiter.call('release', name.split('#')[1], { position })
      for (const [at, step] of operations.entries()) {
        const [holder] = limiter.holders
        if (step === 'refill') limiter.advanceRefill()
        else if (step === 'release') release(holder ?? 'job/a#none')
        else if ('withdraws' in step) {
          for (const { name, position } of expected.splice(step.withdraws % expected.length, 1)) release(name, position)
        } else {
          const reply = limiter.acquire(`${at}`, step.priority, step.key)
          if ('position' in reply) expected.push({ name: `job/a#${at}`, position: reply.position, since: NOW_MS })
        }
        expected.sort(byPosition)
        if (expected.length > 0 && limiter.holders[0] === expected[0]!.name) expected.shift()
        expect(limiter.waiters).toEqual(expected)
        expect(limiter.state.queue.front.length).toBeLessThanOrEqual(limits.inlineWaitersMax)
        if (expected.length > limiter.state.queue.front.length) expect(limiter.state.queue.overflowFrom).not.toBeNull()
      }
    })
    await fc.assert(property)
  })

  it('gives a repeated request the same answer', () => {
    const limiter = new TestLimiter()
    const replies = [limiter.acquire('holder'), limiter.acquire('waiter')]
    expect([limiter.acquire('holder'), limiter.acquire('waiter')]).toEqual(replies)
    expect([limiter.holders.length, limiter.waiters.length]).toEqual([1, 1])
  })

  it.each<[string, Outcome, number, number]>([
    ['keeps a permit that its run accepts', { reply: true }, 1, 0],
    ['frees a permit that its run refuses', { reply: false }, 0, 0],
    ['repeats a grant whose outcome is unknown', UNKNOWN, 1, 1],
  ])('%s', (_, outcome, holders, messages) => {
    const limiter = new TestLimiter()
    limiter.acquire('first')
    limiter.acquire('second')
    limiter.call('release', 'first', {})
    limiter.settleGrant(outcome)
    expect([limiter.holders.length, limiter.machine.pending.messages.size]).toEqual([holders, messages])
  })
})

describe('a run', () => {
  const work = task('work', { limit: limit('one', { concurrency: 1 }) }, () => {})
  const job = definitionOf(graph('job', (w) => w.run(work)))
  const position: QueuePosition = [3, 1, 0, 0]

  /** Starts a run, which requests a permit, and terminates it before the response if `isTerminated`. */
  function pendingAfter(isTerminated: boolean, ...outcomes: Outcome[]) {
    const machine = new EntityMachine(job, { shard: { app: 'app', type: 'job', number: 0 }, id: 'a' }, null, appLimits)
    for (const name of isTerminated ? ['start', 'terminate'] : ['start'])
      machine.call({ id: name, issuedAt: NOW_MS, name, caller: '/', args: encode([]) }, NOW_MS)
    const pending = () => [...machine.pending.messages.values()]
    for (const outcome of outcomes) machine.settleMessage(pending()[0]!, outcome, NOW_MS)
    return pending()
  }

  it.each<[string, boolean, Outcome[], string[]]>([
    ['repeats a request whose outcome is unknown', false, [UNKNOWN], ['acquire']],
    ['does not repeat a request after its release', true, [UNKNOWN], ['release']],
    ['repeats a release whose outcome is unknown', true, [UNKNOWN, UNKNOWN], ['release']],
  ])('%s', (_, isTerminated, outcomes, names) => {
    expect(pendingAfter(isTerminated, ...outcomes).map(({ name }) => name)).toEqual(names)
  })

  it('releases a request again once it learns its position', () => {
    expect(pendingAfter(true, { reply: { position } }).at(-1)).toMatchObject({
      name: 'release',
      args: { 1: { position } },
    })
  })
})
