/** Bulk changes keep the order of ordered queues. */
import { describe, expect, it } from 'vitest'
import {
  type App,
  entity,
  graph,
  NonRetryableError,
  type RunFilter,
  type RunList,
  task,
  type WorkflowOptions,
  workflow,
} from '../../../../src/app/index.js'
import { shardNumber } from '../../../../src/app/model/entity/rows.js'
import { rowsOldestFirst } from '../../../../src/app/runtime/base/log.js'
import { genericLimiter } from '../../../../src/app/runtime/storage/inspect/limits.js'
import { errorOf, type Fixture, scenario, setAppFormat, suspend, take } from '../entities/fixtures.js'
import { one } from './fixtures.js'
import { inOrder, KINDS, type Kind, orderOption, range, runIdOf } from './ordered-fixtures.js'

const MESSAGES = range(0, 10)
const KEYS = ['a', 'b']

interface Message {
  readonly key: string
  readonly n: number
}

/** Delivers messages to a service, which is down at first. */
class Deliveries {
  /** While 'hanging', a run waits for a signal before it calls the service. */
  service: 'down' | 'hanging' | 'up' = 'down'
  readonly delivered: Message[] = []
  readonly deliver
  readonly Sender
  readonly idOf: (message: Message) => string
  fixture!: Fixture

  constructor(options: WorkflowOptions<Message> = {}, kind: Kind = KINDS[0]) {
    // The ids do not sort like the messages.
    const idOf = ({ key, n }: Message) => runIdOf(kind, key, `${key}${(n * 7) % 10}`)
    this.idOf = idOf
    const defaults = { shards: 4, onFailure: 'fail', ...orderOption(kind) } as const
    const deliver = workflow<Message>('deliver', { ...defaults, ...options }, async (ctx, message) => {
      const isHanging = await ctx.step('send', () => {
        if (this.service === 'down') throw new NonRetryableError('the service is down')
        if (this.service === 'up') this.delivered.push(message)
        return this.service === 'hanging'
      })
      if (isHanging) await ctx.waitForSignal('never')
    })
    this.deliver = deliver
    this.Sender = entity(
      'sender',
      { shards: 1, initialState: () => ({}), events: {} },
      {
        commands: {
          add(ctx, numbers: number[]) {
            for (const n of numbers) for (const key of KEYS) ctx.send(deliver, idOf({ key, n })).start({ key, n })
          },
        },
      },
    )
  }

  run(body: (fixture: Fixture) => Promise<void>, hosts = 2): Promise<void> {
    return scenario({ modules: [this.deliver, this.Sender], hosts, timeout: '1h' }, (fixture) => {
      this.fixture = fixture
      return body(fixture)
    })
  }

  async startByEntity(): Promise<void> {
    const sender = this.fixture.app.entity(this.Sender, 's')
    await Promise.all([sender.add(MESSAGES.slice(0, 5)), sender.add(MESSAGES.slice(5))])
    await this.settle()
  }

  async startByCaller(): Promise<void> {
    for (const n of MESSAGES)
      for (const key of KEYS) await this.fixture.app.start(this.deliver, { key, n }, { id: this.idOf({ key, n }) })
    await this.settle()
  }

  list(filter: Omit<RunFilter, 'workflow'>, app: App = this.fixture.app): RunList {
    return app.listRuns({ workflow: this.deliver, ...filter })
  }

  settle(): Promise<void> {
    return this.fixture.cluster.clock.sleep('5s')
  }

  orderOf(key: string): number[] {
    return this.delivered.filter((message) => message.key === key).map(({ n }) => n)
  }

  async expectOrder(numbers = MESSAGES): Promise<void> {
    await this.settle()
    expect({ a: this.orderOf('a'), b: this.orderOf('b') }).toEqual({ a: numbers, b: numbers })
  }
}

const force = { force: true }

interface Repair {
  readonly status: NonNullable<RunFilter['status']>
  /** Starts the runs, and brings them to that status. */
  prepare(t: Deliveries): Promise<void>
  apply(runs: RunList): Promise<number>
}

/** The waiting runs end first, and in no particular order. */
const stoppedBy = (verb: 'cancel' | 'terminate') => async (t: Deliveries) => {
  t.service = 'hanging'
  await t.startByEntity()
  await t.list({ status: 'running' })[verb]()
  await t.settle()
}

const REPAIRS: Record<string, Repair> = {
  "a retry of an entity's failed runs": {
    status: 'failed',
    prepare: (t) => t.startByEntity(),
    apply: (runs) => runs.retry(),
  },
  "a retry of a caller's failed runs": {
    status: 'failed',
    prepare: (t) => t.startByCaller(),
    apply: (runs) => runs.retry(),
  },
  'a restart of failed runs': { status: 'failed', prepare: (t) => t.startByEntity(), apply: (runs) => runs.restart() },
  'a restart of cancelled runs': {
    status: 'cancelled',
    prepare: stoppedBy('cancel'),
    apply: (runs) => runs.restart(undefined, force),
  },
  'a restart of terminated runs': {
    status: 'terminated',
    prepare: stoppedBy('terminate'),
    apply: (runs) => runs.restart(undefined, force),
  },
}

describe.each(KINDS)('with %s', (kind) => {
  describe.each(Object.entries(REPAIRS))('%s', (_, { status, prepare, apply }) => {
    function withEndedRuns(body: (t: Deliveries, fixture: Fixture) => Promise<void>): Promise<void> {
      const t = new Deliveries({}, kind)
      return t.run(async (fixture) => {
        await prepare(t)
        t.service = 'up'
        await body(t, fixture)
      })
    }

    it('keeps the order', () =>
      withEndedRuns(async (t) => {
        expect(await apply(t.list({ status }))).toBe(20)
        await t.expectOrder()
      }))

    it('keeps the order in several calls with a limit', () =>
      withEndedRuns(async (t) => {
        const counts: number[] = []
        for (const _ of range(0, 3)) counts.push(await apply(t.list({ status, limit: 7 })))
        expect(counts).toEqual([7, 7, 6])
        await t.expectOrder()
      }))

    it('keeps the order if it is interrupted and repeated', () =>
      withEndedRuns(async (t, { cluster }) => {
        const operator = await cluster.host({ name: 'test', modules: [] })
        void errorOf(apply(t.list({ status }, operator)))
        while (t.delivered.length < 4) await cluster.clock.sleep(1)
        operator.crash()
        expect(await apply(t.list({ status }))).toBeGreaterThan(0)
        await t.expectOrder()
      }))
  })

  it('a restart of completed runs from a step keeps the order', () => {
    const t = new Deliveries({}, kind)
    t.service = 'up'
    return t.run(async () => {
      await t.startByEntity()
      expect(await t.list({ status: 'completed' }).restart('send')).toBe(20)
      await t.expectOrder([...MESSAGES, ...MESSAGES])
    })
  })

  it('runs that were retried too early, and have failed again, still go first', () => {
    const t = new Deliveries({}, kind)
    return t.run(async () => {
      await t.startByEntity()
      expect(await t.list({ status: 'failed', limit: 8 }).retry()).toBe(8)
      await t.settle()
      t.service = 'up'
      expect(await t.list({ status: 'failed' }).retry()).toBe(20)
      await t.expectOrder()
    })
  })

  describe.each<[string, Repair['apply'], number[]]>([
    ['retry', (runs) => runs.retry(), MESSAGES],
    ['restart', (runs) => runs.restart('send'), MESSAGES],
    ['complete', (runs) => runs.complete('send', false), MESSAGES.slice(1)],
  ])('a bulk %s of stuck runs', (_, apply, expected) => {
    function withStuckRuns(body: (t: Deliveries) => Promise<void>): Promise<void> {
      const t = new Deliveries({ onFailure: 'wait' }, kind)
      return t.run(async () => {
        await t.startByEntity()
        t.service = 'up'
        await body(t)
      })
    }

    it('keeps their places in several calls with a limit', () =>
      withStuckRuns(async (t) => {
        expect(await apply(t.list({ status: 'stuck', limit: 1 }))).toBe(1)
        await t.settle()
        expect(await apply(t.list({ status: 'stuck' }))).toBe(1)
        await t.expectOrder(expected)
      }))

    it('keeps their places if it is interrupted and repeated', () =>
      withStuckRuns(async (t) => {
        // With further queues, both hosts have stuck runs.
        t.service = 'down'
        for (const key of ['c', 'd', 'e', 'f'])
          await t.fixture.app.start(t.deliver, { key, n: 0 }, { id: runIdOf(kind, key, key) })
        await t.settle()
        t.service = 'up'
        await interrupt(t, 'stuck', apply)
        expect(await apply(t.list({ status: 'stuck' }))).toBeGreaterThan(0)
        await t.expectOrder(expected)
      }))
  })
})

it.each([
  ['began in format 10', 10, 10],
  ['0.8.0 began, and that are retried after the upgrade', 9, 10],
  ['0.8.0 began and retried', 9, 9],
])('runs that %s keep their order although their first starts have left the log', (_, startFormat, retryFormat) => {
  const t = new Deliveries()
  return t.run(async ({ app, cluster }) => {
    await setAppFormat(cluster, startFormat)
    for (const n of range(0, 3)) await app.start(t.deliver, { key: 'a', n }, { id: `a${9 - n}` })
    await t.settle()
    await setAppFormat(cluster, retryFormat)
    // A log is cut only at a snapshot, and only where it is ten minutes old.
    for (const _ of range(0, 8))
      await t
        .list({ status: 'failed' })
        .retry()
        .then(() => t.settle())
    for (const n of range(3, 6)) await app.start(t.deliver, { key: 'a', n }, { id: `a${9 - n}` })
    await cluster.clock.sleep('11m')
    expect(await t.list({ status: 'failed', limit: 3 }).retry()).toBe(3)
    await t.settle()
    const key = { shard: { app: 'test', type: 'deliver', number: shardNumber('a9', 4) }, id: 'a9' }
    const [oldest] = await take(1, rowsOldestFirst(cluster.db, key))
    expect(oldest!.revision).toBeGreaterThan(1)
    t.service = 'up'
    await t.list({ status: 'failed' }).retry()
    await t.settle()
    expect(t.orderOf('a')).toEqual(range(0, 6))
  }, 1)
})

it('no run goes ahead of one that refuses its restart, but other queues go on', () => {
  const t = new Deliveries()
  return t.run(async ({ app }) => {
    // The run a0 has had an effect, so its restart needs force.
    t.service = 'hanging'
    await app.start(t.deliver, { key: 'a', n: 0 }, { id: 'a0' })
    await t.settle()
    for (const n of [1, 2]) await app.start(t.deliver, { key: 'a', n }, { id: `a${n}` })
    await app.start(t.deliver, { key: 'c', n: 0 }, { id: 'holder' })
    await app.start(t.deliver, { key: 'c', n: 1 }, { id: 'other' })
    for (const id of ['other', 'a1', 'a2', 'a0']) await app.getRun(t.deliver, id).cancel()
    await app.getRun(t.deliver, 'holder').signal('never')
    await t.settle()
    t.service = 'up'
    expect(await errorOf(t.list({ status: 'cancelled' }).restart())).toMatch(/1 runs .* but 3 may remain.*Run a0/)
    await t.list({ status: 'cancelled' }).restart(undefined, force)
    await t.settle()
    expect({ a: t.orderOf('a'), c: t.orderOf('c') }).toEqual({ a: [0, 1, 2], c: [1] })
  })
})

it('a second retry waits until the last run of an interrupted one has its place', () => {
  const t = new Deliveries()
  const body = async ({ app, cluster, hosts }: Fixture) => {
    await t.startByEntity()
    t.service = 'up'
    for (const key of KEYS) await suspend(cluster, genericLimiter as never, `in-order/${key}`)
    await hosts[0]!.restart()
    expect(await errorOf(t.list({ status: 'failed' }).retry())).toMatch(/^OUTCOME_UNKNOWN/)
    expect(await errorOf(t.list({ status: 'failed' }).retry())).toMatch(/nothing was changed.* waits for its place/)
    for (const key of KEYS) await app.resumeEntity(genericLimiter.type, `in-order/${key}`)
    expect(await t.list({ status: 'failed' }).retry()).toBe(18)
    await t.expectOrder()
  }
  return t.run(body, 1)
})

/** These changes reach all their runs at once. So one of the hosts hangs, and then dies, to interrupt them halfway. */
async function interrupt(t: Deliveries, status: Repair['status'], apply: Repair['apply']): Promise<void> {
  const { cluster, hosts } = t.fixture
  const operator = await cluster.app({ name: 'test', timeout: '200ms' })
  hosts[1]!.pause()
  expect(await errorOf(apply(t.list({ status }, operator)))).toMatch(/ [1-9]\d* runs of deliver were .* may remain/)
  hosts[1]!.crash()
  await hosts[1]!.restart()
  await cluster.clock.sleep('1m')
}

it('a bulk override keeps the places of stuck graphs', () => {
  const delivered: number[] = []
  const address = task('address', () => 'wrong')
  const send = task('send', (_, to: string, n: number) => {
    if (to === 'wrong') throw new NonRetryableError('no such address')
    delivered.push(n)
  })
  const deliver = graph('deliver', { shards: 4, limit: inOrder.key('a') }, (w, n: number) =>
    w.run(send, w.run(address), n),
  )
  return scenario({ modules: [address, send, deliver] }, async ({ app, cluster }) => {
    for (const n of MESSAGES) await app.start(deliver, n)
    for (const _ of MESSAGES) {
      await cluster.clock.sleep('1s')
      expect(await app.listRuns({ workflow: deliver, status: 'stuck', limit: 5 }).override('address', 'right')).toBe(1)
    }
    await cluster.clock.sleep('1s')
    expect(delivered).toEqual(MESSAGES)
  })
})

it('the runs that an interrupted bulk delete leaves are retried in order', () => {
  const t = new Deliveries()
  return t.run(async () => {
    await t.startByCaller()
    await interrupt(t, 'failed', (runs) => runs.delete())
    const left = (await Array.fromAsync(t.list({ status: 'failed' }))).map(({ id }) => id)
    expect(left.length).toBeGreaterThan(1)
    t.service = 'up'
    await t.list({ status: 'failed' }).retry()
    await t.settle()
    for (const key of KEYS) expect(t.orderOf(key)).toEqual(MESSAGES.filter((n) => left.includes(t.idOf({ key, n }))))
  })
})

it('the runs that a bulk delete with a limit leaves are retried in order', () => {
  const t = new Deliveries()
  return t.run(async () => {
    await t.startByCaller()
    expect(await t.list({ status: 'failed', limit: 6 }).delete()).toBe(6)
    t.service = 'up'
    await t.list({ status: 'failed' }).retry()
    await t.expectOrder(range(0, 7))
  })
})

it('without an ordered limit, a retry with a limit takes the runs that the list shows', () => {
  const t = new Deliveries({ limit: one })
  return t.run(async () => {
    await t.startByCaller()
    t.service = 'up'
    const listed = await Array.fromAsync(t.list({ status: 'failed', limit: 5 }))
    await t.list({ status: 'failed', limit: 5 }).retry()
    await t.settle()
    expect(t.delivered.map(t.idOf).sort()).toEqual(listed.map(({ id }) => id).sort())
  })
})
