/** What a host holds stays within its limits, and the work that it has accepted is still done. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { entity, limit, task, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { MEMORY_COSTS } from '../../../../src/app/runtime/base/memory-costs.js'
import { Shard } from '../../../../src/app/runtime/owner/shard.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import { upTo } from '../entities/fixtures.js'
import { PRODUCTION, type Scenario, Wallet, withHost } from '../workflows/fixtures.js'

const KiB = 1024
const ONE_SHARD = { shards: 1 }
const STATELESS = { ...ONE_SHARD, initialState: () => ({}), events: {} }
const timeout = '1h'

/** Returns a function that lists the shards which hosts own. */
function watchShards(): () => Shard[] {
  const claim = vi.spyOn(Shard.prototype, 'claim')
  onTestFinished(() => claim.mockRestore())
  return () => (claim.mock.contexts as Shard[]).filter(({ phase }) => phase === 'owned')
}

/** Returns the largest value that `sample` has had until `action` has ended. */
async function peakOf({ cluster }: Scenario, sample: () => number, action: Promise<unknown>): Promise<number> {
  let isDone = false
  let peak = 0
  const done = action.finally(() => {
    isDone = true
  })
  while (!isDone) {
    peak = Math.max(peak, sample())
    await cluster.clock.sleep(20)
  }
  await done
  return peak
}

function sumOf(shards: readonly Shard[], sizeOf: (shard: Shard) => number): number {
  return shards.reduce((sum, shard) => sum + sizeOf(shard), 0)
}

function deadProvider() {
  const provider = { waiting: 0, recover() {}, send: () => Promise.resolve() }
  const recovered = new Promise<void>((resolve) => {
    provider.recover = resolve
  })
  provider.send = () => {
    provider.waiting++
    return recovered
  }
  return provider
}

describe('jobs', () => {
  const jobBytesMax = 1024 * KiB
  const options = { ...PRODUCTION, limits: { jobBytesMax } }
  const checkout = workflow('checkout', ONE_SHARD, (ctx) => ctx.step('pay', () => 'paid'))

  it.each([
    { waitsIn: 'a step', inputBytes: 0, steps: 1, bytesEach: 24 * KiB },
    { waitsIn: 'a step, with a large input', inputBytes: 30 * KiB, steps: 1, bytesEach: 60 * KiB },
    { waitsIn: 'many steps', inputBytes: 0, steps: 4, bytesEach: 8 * KiB },
    { waitsIn: 'a task, with a large input', inputBytes: 30 * KiB, steps: 0, bytesEach: 60 * KiB },
  ])('a checkout is served beside a mailing whose provider is down, and that waits in $waitsIn', (each) => {
    const provider = deadProvider()
    const send = task('send', { timeout }, (_, _text: string) => provider.send())
    const mailing = workflow('mailing', ONE_SHARD, async (ctx, text: string) => {
      if (each.steps === 0) await ctx.run(send, text)
      await Promise.all(upTo(each.steps).map((n) => ctx.step(`send-${n}`, { timeout }, provider.send)))
      return text.length
    })
    const body = async ({ app, cluster }: Scenario) => {
      const runs = await Promise.all(upTo(100).map(() => app.start(mailing, 'x'.repeat(each.inputBytes))))
      await cluster.clock.sleep('5s')
      expect(provider.waiting).toBeLessThanOrEqual(jobBytesMax / each.bytesEach)
      expect(await app.invoke(checkout, undefined, { timeout: '500ms' })).toBe('paid')
      provider.recover()
      const results = await Promise.all(runs.map((run) => run.result({ timeout: '1m' })))
      expect(results).toEqual(runs.map(() => each.inputBytes))
    }
    return withHost([mailing, send, checkout], body, options)
  })

  it('steps that await another workflow end, although they have taken all the memory that they can', () => {
    const order = workflow('order', ONE_SHARD, (ctx) =>
      ctx.step('checkout', { timeout }, ({ app }) => app.invoke(checkout, undefined, { timeout })),
    )
    const body = async ({ app }: Scenario) => {
      const results = await Promise.all(upTo(20).map(() => app.invoke(order, undefined, { timeout: '1m' })))
      expect(results).toEqual(upTo(20).map(() => 'paid'))
    }
    return withHost([order, checkout], body, { ...PRODUCTION, limits: { jobBytesMax: 1 } })
  })
})

describe('entities', () => {
  const activationBytesMax = 256 * KiB
  const limits = { activationBytesMax, pinnedBytesMax: activationBytesMax / 2 }
  const options = { ...PRODUCTION, limits }
  const reminder = workflow('reminder', ONE_SHARD, (ctx, _text: string) => ctx.sleep('wait', '30d'))
  const Inbox = entity('inbox', { shards: 1, initialState: () => ({}), events: {} }, { commands: { take() {} } })
  const Sender = entity(
    'sender',
    { shards: 1, initialState: () => ({}), events: {} },
    {
      commands: {
        send(ctx, receivers: number) {
          for (const n of upTo(receivers)) ctx.send(Inbox, `${ctx.id}-${n}`).take()
        },
      },
    },
  )

  it.each([
    [0, activationBytesMax / (4 * KiB)],
    [30 * KiB, activationBytesMax / (15 * KiB)],
  ])('a stream of starts with %i bytes keeps at most %i runs loaded', (inputBytes, runsMax) => {
    const shards = watchShards()
    const body = async (scenario: Scenario) => {
      const start = async () => {
        for (const _ of upTo(100)) {
          await scenario.app.start(reminder, 'x'.repeat(inputBytes))
          await scenario.cluster.clock.sleep(15)
        }
      }
      const loaded = () => sumOf(shards(), ({ activations }) => activations.size)
      expect(await peakOf(scenario, loaded, start())).toBeLessThanOrEqual(runsMax)
    }
    return withHost([reminder], body, options)
  })

  it('runs that only wait do not displace an entity that is in use', () => {
    const shards = watchShards()
    const body = async ({ app, cluster }: Scenario) => {
      await app.entity(Wallet, 'w').add(1)
      await Promise.all(upTo(60).map(() => app.start(reminder, '')))
      await cluster.clock.sleep('1s')
      expect(shards().some(({ activations }) => activations.has('w'))).toBe(true)
    }
    return withHost([Wallet, reminder], body, options)
  })

  it('starts wait while busy runs fill the host, and succeed afterwards', () => {
    const shards = watchShards()
    const body = async ({ app, cluster }: Scenario) => {
      await Promise.all(upTo(60).map((n) => app.start(reminder, '', { id: `r${n}` })))
      const shard = shards().find(({ key }) => key.type === 'reminder')!
      // The lock keeps a run busy, as a commit or a message does that is slow to be acknowledged.
      const unlocks = upTo(60).map((n) => shard.activation(`r${n}`).tryLock('test')!)
      await cluster.clock.sleep('1s')
      const start = app.start(reminder, '', { id: 'late' })
      await cluster.clock.sleep('2s')
      expect([shard.activations.has('late'), await app.entity(Wallet, 'w').add(1)]).toEqual([false, 1])
      for (const unlock of unlocks) unlock()
      expect((await start).id).toBe('late')
    }
    return withHost([Wallet, reminder], body, options)
  })

  it('a checkout is served while an entity starts more runs than fit into the host', () => {
    const checkout = workflow('checkout', ONE_SHARD, (ctx) => ctx.step('pay', () => 'paid'))
    let spend = (_ms: number) => {}
    // Choosing the limit is part of a start, and so gives it a cost.
    const limit = () => {
      spend(50)
      return []
    }
    const mail = workflow('mail', { ...ONE_SHARD, limit }, (ctx) => ctx.sleep('wait', '30d'))
    const Mailing = entity('mailing', STATELESS, {
      commands: {
        send(ctx) {
          for (const n of upTo(400)) ctx.send(mail, `m${n}`).start()
        },
      },
    })
    const body = async ({ app, cluster, hosts }: Scenario) => {
      await app.entity(Mailing, 'news').send()
      spend = (ms) => (hosts[0] as SimHost).process.spend(ms)
      await cluster.clock.sleep('500ms')
      const startMs = cluster.clock.nowMs()
      expect(await app.invoke(checkout)).toBe('paid')
      // The mailing takes all of the host's time for 20 s. Depending on the seed, the checkout takes about 3 s.
      expect(cluster.clock.nowMs() - startMs).toBeLessThan(5_000)
      await cluster.clock.sleep('50s')
      expect((await app.getRun(mail, 'm399').describe()).status).toBe('running')
    }
    return withHost([Mailing, mail, checkout], body, { ...PRODUCTION, limits: { ...limits, outboxWindowMax: 4 } })
  })

  it('receivers that get a steady stream of messages do not keep the others out of the window', () => {
    const received = new Set<string>()
    const Member = entity('member', STATELESS, { commands: { take: (ctx) => void received.add(ctx.id) } })
    const Room = entity('room', STATELESS, {
      commands: {
        say(ctx) {
          for (const n of upTo(6)) ctx.send(Member, `m${n}`).take()
        },
      },
    })
    const body = async ({ app, cluster }: Scenario) => {
      const calls = []
      for (const _ of upTo(300)) {
        calls.push(app.entity(Room, 'r').say())
        await cluster.clock.sleep(1)
      }
      expect(received.size).toBe(6)
      await Promise.all(calls)
    }
    return withHost([Room, Member], body, { limits: { outboxWindowMax: 2 } })
  })

  it('a host that is full of watched entities refuses to have more watched, but serves calls', () => {
    const shards = watchShards()
    const body = async ({ app, cluster }: Scenario) => {
      const stop = new AbortController()
      const watch = async (id: string) => {
        for await (const _ of app.entity(Wallet, id).watch('cents', { signal: stop.signal }));
      }
      for (const n of upTo(200)) {
        watch(`w${n}`).catch(() => {})
        await cluster.clock.sleep(10)
      }
      const watched = shards().flatMap(({ activations }) => [...activations.values()].filter((it) => it.isWatched))
      expect(watched.length * MEMORY_COSTS.entity).toBeLessThan(1.2 * activationBytesMax)
      expect(await app.entity(Wallet, 'other').add(1)).toBe(1)
      stop.abort()
    }
    return withHost([Wallet], body, options)
  })

  it('senders whose receiver has no host are evicted, and deliver once it has one', () => {
    const shards = watchShards()
    const body = async (scenario: Scenario) => {
      const { app, cluster, addHost } = scenario
      await Promise.all(upTo(60).map((n) => app.entity(Sender, `s${n}`).send(1)))
      await cluster.clock.sleep('3s')
      const held = () => sumOf(shards(), ({ activations, alarms }) => Math.max(activations.size, alarms))
      expect(await peakOf(scenario, held, cluster.clock.sleep('3s'))).toBeLessThan(45)
      await addHost([Inbox])
      await cluster.clock.sleep('10s')
      const inbox = shards().find(({ key }) => key.type === 'inbox')!
      expect(inbox.fence.summary.stored.changes).toBe(60)
    }
    return withHost([Sender], body, { limits: { activationBytesMax: 48 * KiB, alarmsMax: 5, timerPageEntries: 5 } })
  })

  it('runs that all wake together are on time, although their alarms do not fit', () => {
    const shards = watchShards()
    const sleeper = workflow('sleeper', ONE_SHARD, async (ctx, dueMs: number) => {
      await ctx.sleep('wait', new Date(dueMs))
      return ctx.nowMs - dueMs
    })
    const body = async ({ app, cluster }: Scenario) => {
      const dueMs = app.nowMs() + 20_000
      const runs = await Promise.all(upTo(60).map(() => app.start(sleeper, dueMs)))
      await cluster.clock.sleep('10s')
      expect(sumOf(shards(), ({ alarms }) => alarms)).toBeLessThanOrEqual(10)
      await cluster.clock.sleep('30s')
      expect(Math.max(...(await Promise.all(runs.map((run) => run.result()))))).toBeLessThan(3_000)
    }
    return withHost([sleeper], body, { ...PRODUCTION, limits: { alarmsMax: 5, timerPageEntries: 5 } })
  })
})

it('a deadlock is broken although more runs wait for a limit than are watched', () => {
  const [a, b, busy] = ['a', 'b', 'busy'].map((name) => limit(name, { concurrency: 1 }))
  const outer = limit('outer', { concurrency: 100 })
  const provider = deadProvider()
  const child = workflow('child', ONE_SHARD, async (ctx: WorkflowContext<string>, name: string) => {
    await ctx.sleep('meet', '1s')
    const step = ctx.step(
      'inner',
      { timeout, limit: { a, b, busy }[name]! },
      name === 'busy' ? provider.send : () => {},
    )
    return step.then(
      () => 'done',
      (error) => error.code,
    )
  })
  const holding = (name: string, held: typeof outer) =>
    workflow(name, { ...ONE_SHARD, limit: held }, (ctx, wanted: string) => ctx.child(child, wanted))
  const [first, second, third] = [holding('first', a!), holding('second', b!), holding('third', outer)]
  const body = async ({ app, cluster }: Scenario) => {
    await Promise.all(upTo(20).map(() => app.start(third, 'busy')))
    await cluster.clock.sleep('5s')
    const runs = [await app.start(first, 'b'), await app.start(second, 'a')]
    const results = await Promise.all(runs.map((run) => run.result({ timeout: '20s' })))
    expect(results.sort()).toEqual(['LIMIT_DEADLOCK', 'done'])
    provider.recover()
  }
  return withHost([first, second, third, child], body, { ...PRODUCTION, limits: { deadlockWatchesMax: 4 } })
})
