import { describe, expect, it } from 'vitest'
import { consumer, entity, graph, limit, type Priority, schedule, task, workflow } from '../../../../src/app/index.js'
import { keys, shardNumber } from '../../../../src/app/model/entity/rows.js'
import { LIMITER } from '../../../../src/app/model/limit/protocol.js'
import { readLimitHolders } from '../../../../src/app/runtime/storage/inspect/limit-holders.js'
import { pauseApp, resumeApp } from '../../../../src/platform/deploy/pause.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import { sampleSeeds } from '../../../support/cases.js'
import { errorOf, suspend } from '../entities/fixtures.js'
import { type Item, inOrder, KINDS, OrderedApp, range, runIdOf, type Start } from './ordered-fixtures.js'

const itemOf = (n: number, key = 'k'): Item => ({ n, key })
const Source = entity(
  'source',
  { initialState: () => ({}), events: { put(_state, _numbers: number[]) {} } },
  { commands: { put: (ctx, numbers: number[]) => ctx.emit('put', numbers) } },
)

const separately = (t: OrderedApp) => ({ hosts: [[t.Sender], [t.deliver]] })

function feedOf({ deliver, kind }: OrderedApp, key = 'k') {
  return consumer('feed', { source: Source, partitions: 1 }, (batch, ctx) => {
    const numbers = batch.flatMap(({ events }) => events.flatMap(([, data]) => data))
    for (const n of numbers) ctx.send(deliver, runIdOf(kind, key, `k${n}`)).start({ n, key })
  })
}

/** Crashes, pauses and cuts off hosts, one after the other. */
async function harmHosts(t: OrderedApp): Promise<void> {
  const [first, second] = t.hosts
  await t.sleep(50)
  first!.crash()
  await t.sleep(300)
  await first!.restart()
  await t.sleep(100)
  second!.pause()
  await t.sleep(5_000)
  second!.resume()
  await t.sleep(100)
  const heal = first!.partition('hosts')
  await t.sleep(3_000)
  heal()
}

describe.each(KINDS)('with %s', (kind) => {
  const newApp = (options: ConstructorParameters<typeof OrderedApp>[0] = {}, seed = 1) =>
    new OrderedApp(options, { seed, kind })

  describe('runs execute in the order of their starts', () => {
    it.each<[string, (n: number) => Partial<Start>]>([
      ['whatever their priorities', (n) => ({ options: { priority: (5 - (n % 5)) as Priority } })],
      ['whatever their fairness keys', (n) => ({ options: { fairnessKey: n < 30 ? 'many' : `few ${n}` } })],
    ])('%s', (_, startOf) => {
      const t = newApp()
      return t.run(async () => {
        await t.add(...range(0, 40).map((n) => ({ n, ...startOf(n) })))
        await t.expectOrder(range(0, 40))
      })
    })

    it('if one command starts more than the window of its outbox and the front of the queue', () => {
      const t = newApp()
      return t.run(async () => {
        await t.add(...range(0, 160).map((n) => ({ n })))
        await t.expectOrder(range(0, 160))
      })
    })

    it("if a consumer's batch is too large for one commit only with what keeps its order", () => {
      const t = newApp()
      const key = 'k'.repeat(250)
      const body = async () => {
        await Promise.all(range(0, 8).map((at) => t.app.entity(Source, 'x').put(range(50 * at, 50 * at + 50))))
        await t.expectOrder(range(0, 400), key)
      }
      return t.run(body, { hosts: [[...t.modules, Source, feedOf(t, key)]] })
    })

    it('if the app is paused while a caller starts them', () => {
      const t = newApp()
      return t.run(async () => {
        const context = { db: t.cluster.db, clock: (t.hosts[0] as SimHost).process.clock, app: 'test' }
        await pauseApp(context)
        for (const n of range(0, 20)) await t.app.start(t.deliver, itemOf(n))
        await t.sleep(1_000)
        expect(t.done).toEqual([])
        await resumeApp(context)
        await t.expectOrder(range(0, 20))
      })
    })

    describe.each(sampleSeeds([1, 2, 3]))('while hosts fail, with seed %i', (seed) => {
      type Starter = (t: OrderedApp, n: number) => Promise<unknown>

      it.each<[string, Starter]>([
        ['an entity', (t, n) => t.add({ n })],
        ['a consumer', (t, n) => t.app.entity(Source, 'x').put([n])],
        ['a caller that awaits each', (t, n) => t.app.start(t.deliver, itemOf(n))],
      ])('from %s', (_, start) => {
        const t = newApp({}, seed)
        const modules = [...t.modules, Source, feedOf(t)]
        const body = async () => {
          const harm = harmHosts(t)
          for (const n of range(0, 60)) await start(t, n)
          await harm
          await t.expectOrder(range(0, 60))
        }
        return t.run(body, { hosts: [modules, modules] })
      })

      it('from a workflow that awaits each', () => {
        const t = newApp({}, seed)
        const starter = workflow('starter', async (ctx) => {
          for (const n of range(0, 60)) await ctx.send(t.deliver, t.idOf(n)).start(itemOf(n))
        })
        const modules = [...t.modules, starter]
        const body = async () => {
          await t.app.start(starter)
          await harmHosts(t)
          await t.expectOrder(range(0, 60))
          expect(t.warnings.join()).not.toContain('out of order')
        }
        return t.run(body, { hosts: [modules, modules] })
      })
    })
  })

  describe('while run 0 holds the key, with run 2 in the front of the queue and run 12 in a row', () => {
    interface Case {
      readonly special?: Record<number, Partial<Start>>
      readonly act?: (t: OrderedApp) => Promise<unknown>
      readonly order?: readonly number[]
    }
    const except = (...gone: number[]) => range(0, 20).filter((n) => !gone.includes(n))
    const both = (act: (t: OrderedApp, n: number) => Promise<unknown>) => async (t: OrderedApp) => {
      for (const n of [2, 12]) await act(t, n)
    }
    const erase = async (t: OrderedApp, n: number) => {
      await t.runOf(n).terminate()
      await t.sleep(1_000)
      expect(await t.runOf(n).delete()).toBe(true)
    }

    it.each<[string, Case]>([
      ['a run keeps its place through its retries', { special: { 2: { does: 'falters' } } }],
      ['a run keeps its place when it continues as new', { special: { 2: { does: 'continues' } } }],
      ['a failure lets the next run go', { special: { 2: { does: 'fails' } } }],
      ['cancelling the holder lets the next run go', { act: (t) => t.runOf(0).cancel() }],
      ['erasing the holder lets the next run go', { act: (t) => erase(t, 0) }],
      ['cancelled waiters are skipped', { act: both((t, n) => t.runOf(n).cancel()), order: except(2, 12) }],
      ['erased waiters are skipped', { act: both(erase), order: except(2, 12) }],
      ['rejected starts are skipped', { special: { 2: { n: -1 }, 12: { n: -2 } }, order: except(2, 12) }],
      [
        'starts that find a run with their id take no place',
        {
          special: { 2: { id: 'k0' }, 12: { id: 'k11', options: { withSignal: { name: 'x' } } } },
          order: except(2, 12),
        },
      ],
      [
        'a dead letter that is sent again goes last',
        {
          special: { 12: { id: 'k11' } },
          async act(t) {
            await erase(t, 11)
            const [letter] = await Array.fromAsync(t.app.listDeadLetters(t.Sender))
            await t.app.resendDeadLetter(letter!.id)
            await t.sleep(1_000)
          },
          order: [...except(11, 12), 12],
        },
      ],
      [
        'a run that reuses an id goes last',
        {
          async act(t) {
            await t.runOf(12).terminate()
            await t.add({ n: 20, id: 'k12', options: { reuseId: 'ifEnded' } })
          },
          order: [...except(12), 20],
        },
      ],
      [
        'ended runs that start over go last, in the order of the calls',
        {
          async act(t) {
            for (const n of [2, 7, 12]) await t.runOf(n).cancel()
            for (const n of [12, 2, 7]) await t.runOf(n).restart()
          },
          order: [...except(2, 7, 12), 12, 2, 7],
        },
      ],
      [
        'the queue outlasts its sender',
        {
          async act(t) {
            await t.app.deleteEntity(t.Sender, 's')
            await t.app.eraseHistory(t.Sender, 's')
          },
        },
      ],
      [
        'the queue outlasts all hosts',
        {
          async act(t) {
            for (const host of t.hosts) host.crash()
            await t.sleep(300_000)
            for (const host of t.hosts) await host.restart()
          },
        },
      ],
    ])('%s', (_, { special, act, order = range(0, 20) }) => {
      const t = newApp()
      const body = async () => {
        await t.add({ n: 0, does: 'holds' })
        await t.burst(range(1, 20), special)
        await t.sleep(1_000)
        await act?.(t)
        await errorOf(t.runOf(0).signal('go'))
        await t.expectOrder(order)
      }
      return t.run(body, { limits: { inlineWaitersMax: 4 } })
    })

    it("an erased waiter's turn does not bring its id back", () => {
      const t = newApp()
      const body = async () => {
        await t.burst(range(0, 20), { 0: { does: 'holds' } })
        await t.sleep(1_000)
        await erase(t, 12)
        await t.runOf(0).signal('go')
        await t.expectOrder(except(12))
        const prefix = keys.shardRecord({ app: 'test', type: 'deliver', number: shardNumber(t.idOf(12), 4) })
        const rows = await Array.fromAsync(t.cluster.db.scan({ prefix }))
        expect(rows.length).toBeGreaterThan(0)
        expect(rows.filter(({ key }) => JSON.stringify(key).includes(`"${t.idOf(12)}"`))).toEqual([])
      }
      return t.run(body, { limits: { inlineWaitersMax: 4 } })
    })
  })

  describe('a stuck run', () => {
    it.each<[string, (t: OrderedApp) => Promise<unknown>]>([
      ['completed', (t) => t.runOf(2).complete('send')],
      ['cancelled', (t) => t.runOf(2).cancel()],
    ])('holds its key visibly, and no other, until it is %s', (_, repair) => {
      const t = newApp({ onFailure: 'wait' })
      return t.run(async () => {
        await t.burst(range(0, 10), { 2: { does: 'fails' } })
        await t.add({ n: 0, key: 'other' })
        await t.sleep(10_000)
        expect([t.orderOf(), t.orderOf('other')]).toEqual([[0, 1, 2], [0]])
        const { waitingFor } = await t.runOf(9).describe()
        const holders = await readLimitHolders(t.cluster.db, 'test', waitingFor!)
        expect(holders).toEqual([
          { workflow: 'deliver', id: t.idOf(2), status: 'stuck', failure: expect.stringContaining('refused') },
        ])
        await repair(t)
        await t.expectOrder(range(0, 10))
      })
    })

    it('keeps its place when it is retried or restarted', () => {
      const t = newApp({ onFailure: 'wait' })
      return t.run(async () => {
        await t.burst(range(0, 5), { 2: { does: 'fails' } })
        await t.sleep(1_000)
        await t.runOf(2).retry()
        await t.sleep(1_000)
        await t.runOf(2).restart({ force: true })
        await t.sleep(1_000)
        expect(t.done.map(({ n }) => n)).toEqual([0, 1, 2, 2, 2])
        await t.runOf(2).complete('send')
        await t.expectOrder(range(0, 5))
      })
    })
  })

  it('a completed run that is restarted goes last', () => {
    const t = newApp()
    return t.run(async () => {
      await t.burst(range(0, 5), { 1: { does: 'holds' } })
      await t.sleep(1_000)
      await t.runOf(0).restart({ force: true })
      await t.runOf(1).signal('go')
      await t.expectOrder([0, 1, 2, 3, 4, 0])
    })
  })

  it('a schedule starts runs, which wait for their turn', () => {
    const t = newApp()
    const minutely = schedule('minutely', { cron: '* * * * *', input: itemOf(1) }, t.deliver)
    const body = async () => {
      await t.add({ n: 0, does: 'holds' })
      await t.sleep(70_000)
      expect(t.orderOf()).toEqual([0])
      await t.runOf(0).signal('go')
      await t.expectOrder([0, 1])
      expect(await t.app.schedule(minutely).status()).toMatchObject({ started: 1, failed: 0 })
    }
    return t.run(body, { hosts: [[...t.modules, minutely]] })
  })

  it('the wait counts toward runTimeout, and runs that time out let the next go', () => {
    const t = newApp({ runTimeout: '5s' })
    return t.run(async () => {
      await t.burst(range(0, 3), { 0: { does: 'holds' }, 1: { does: 'holds' } })
      await t.sleep(4_000)
      await t.burst(range(3, 10))
      await t.until(() => t.orderOf().includes(9))
      expect(t.orderOf().filter((n) => n > 2)).toEqual(range(3, 10))
      expect(await t.runOf(1).describe()).toMatchObject({ status: 'failed' })
    })
  })

  describe('if the sender and the runs have separate hosts', () => {
    it('starts whose version has no host hold back their keys, and no other', () => {
      const t = newApp()
      const next = t.workflow('deliver', { version: 2 })
      const blockedKeys = range(0, 150).map((at) => `blocked ${at} `)
      const Both = entity(
        'sender',
        { shards: 4, initialState: () => ({}), events: {} },
        {
          commands: {
            add(ctx) {
              for (const key of blockedKeys) {
                ctx.send(next, t.idOf(0, key)).start(itemOf(0, key))
                ctx.send(t.deliver, t.idOf(1, key)).start(itemOf(1, key))
              }
              ctx.send(t.deliver, t.idOf(0)).start(itemOf(0))
            },
          },
        },
      )
      const body = async () => {
        await t.app.entity(Both, 's').add()
        await t.expectOrder([0])
        await t.sleep(3_000)
        expect(t.done).toHaveLength(1)
        await t.hosts[1]!.restart({ modules: [t.deliver, next] })
        for (const key of blockedKeys) await t.expectOrder([0, 1], key)
      }
      return t.run(body, { hosts: [[Both], [t.deliver]] })
    })

    it("a key that is full behind a stalled start refuses calls at once, and so holds up no other key's", () => {
      const t = newApp()
      const body = async () => {
        await suspend(t.cluster, t.deliver as never, t.idOf(0))
        await t.add(...range(0, 25).map((n) => ({ n })))
        await t.sleep(10_000)
        const refusal = errorOf(t.add({ n: 25 }))
        const other = t.add({ n: 0, key: 'other' })
        await t.expectOrder([0], 'other')
        expect(await refusal).toMatch(/^OVERLOADED/)
        await other
        await t.app.resumeEntity('deliver', t.idOf(0))
        await t.expectOrder(range(0, 25))
      }
      return t.run(body, { ...separately(t), limits: { outboxBytesTarget: 2_048 } })
    })
  })
})

describe('under an ordered limit, runs execute in the order of their starts', () => {
  const account = limit('account', { concurrency: 5, rate: { count: 20, per: '1s' }, perKey: true })
  const paced = limit('paced', { concurrency: 1, rate: { count: 10, per: '1s' }, ordered: true })

  it.each<[string, ConstructorParameters<typeof OrderedApp>[0], (n: number) => Partial<Start>]>([
    ['if the fairness key is the key', { limit: inOrder }, () => ({ options: { fairnessKey: 'ann' } })],
    ['beside a limit whose name sorts first', { limit: [account.key('a'), inOrder.key('k')] }, () => ({})],
    ['under a rate, and without keys', { limit: paced }, () => ({})],
  ])('%s', (_, options, startOf) => {
    const t = new OrderedApp(options)
    return t.run(async () => {
      await t.add(...range(0, 40).map((n) => ({ n, ...startOf(n) })))
      await t.expectOrder(range(0, 40))
    })
  })

  it('if a function and a graph share the limit', () => {
    const t = new OrderedApp()
    const record = task('record', (_, item: Item) => void t.done.push(item))
    const plan = graph('plan', { limit: ({ key }: Item) => inOrder.key(key) }, (w, item: Item) => w.run(record, item))
    const Mixer = entity(
      'mixer',
      { initialState: () => ({}), events: {} },
      {
        commands: {
          mix(ctx) {
            for (const n of range(0, 30)) ctx.send(n % 3 === 0 ? plan : t.deliver, `k${n}`).start(itemOf(n))
          },
        },
      },
    )
    const body = async () => {
      await t.app.entity(Mixer, 'm').mix()
      await t.expectOrder(range(0, 30))
    }
    return t.run(body, { hosts: [[...t.modules, record, plan, Mixer]] })
  })
})

describe('if the sender of runs under an ordered limit has a host of its own', () => {
  it('the newest runs wait for a sender that is down, for longer than the limiter keeps its log', () => {
    const t = new OrderedApp()
    return t.run(async () => {
      await t.add({ n: 0, key: 'warm' })
      await t.burst(range(0, 20))
      t.hosts[0]!.crash()
      await t.app.start(t.deliver, itemOf(100))
      await t.expectOrder([100])
      await t.sleep(300_000)
      await t.hosts[0]!.restart()
      await t.burst(range(20, 30))
      await t.expectOrder([100, ...range(0, 30)])
    }, separately(t))
  })

  it('discarding a start that cannot be delivered lets the later runs go', () => {
    const t = new OrderedApp()
    return t.run(async () => {
      await t.hosts[1]!.restart()
      await suspend(t.cluster, t.deliver as never, 'k1')
      await t.burst(range(0, 5))
      await t.sleep(3_000)
      expect(t.orderOf()).toEqual([0])
      const ofPlaces = t.app.discardWaitingMessages(t.Sender, 's', { to: LIMITER.type })
      expect(await errorOf(ofPlaces)).toMatch(/FAILED_PRECONDITION.*discard the starts/)
      expect(await t.app.discardWaitingMessages(t.Sender, 's', { to: 'deliver' })).toBe(1)
      await t.expectOrder([0, 2, 3, 4])
    }, separately(t))
  })

  it('a run whose consumer is deleted before it has asked for the place goes on after cancel and restart', () => {
    const t = new OrderedApp()
    const body = async () => {
      await suspend(t.cluster, t.deliver as never, 'k0')
      await t.app.entity(Source, 'x').put([0, 1])
      await t.sleep(3_000)
      await t.hosts[0]!.restart({ modules: [Source, t.Sender] })
      await t.sleep(60_000)
      expect(await t.app.consumer('feed').delete()).toBe(true)
      const { waitingFor } = await t.runOf(1).describe()
      expect(await readLimitHolders(t.cluster.db, 'test', waitingFor!)).toEqual([])
      await t.runOf(1).cancel()
      await t.runOf(1).restart()
      await t.expectOrder([1])
    }
    return t.run(body, { hosts: [[Source, t.Sender, feedOf(t)], [t.deliver]] })
  })

  it.each([
    ['another key', { limit: inOrder.key('old') }],
    ['no limit, like a stub', { limit: [] }],
  ])("no run is lost, and each has a warning, if the sender's definition has %s", (_, options) => {
    const t = new OrderedApp(options)
    const body = async () => {
      await t.burst(range(0, 10))
      await t.until(() => t.done.length === 10)
      expect(t.orderOf().sort()).toEqual(range(0, 10))
      expect(t.warnings.filter((line) => line.includes('may run out of order'))).not.toEqual([])
      expect(await t.runOf(9).history()).toContainEqual(expect.objectContaining({ type: 'orderLost' }))
    }
    return t.run(body, { hosts: [[t.Sender], [t.workflow('deliver')]] })
  })
})

describe('if a workflow that shares the limit has no host', () => {
  /** Run 0 holds the key. The sender then starts runs 1 to 8 of the other workflow, and run 9. */
  function withOther(
    body: (t: OrderedApp, host: (hasOther: boolean) => Promise<void>) => Promise<void>,
    isHosted = true,
  ) {
    const t = new OrderedApp()
    const other = t.workflow('other')
    const Mixer = entity(
      'mixer',
      { initialState: () => ({}), events: {} },
      {
        commands: {
          mix(ctx) {
            for (const n of range(1, 10)) ctx.send(n < 9 ? other : t.deliver, `k${n}`).start(itemOf(n))
          },
        },
      },
    )
    const modulesOf = (hasOther: boolean) => [...t.modules, Mixer, ...(hasOther ? [other] : [])]
    const scenario = async () => {
      await t.app.start(t.deliver, { ...itemOf(0), does: 'holds' }, { id: 'k0' })
      await t.app.entity(Mixer, 'm').mix()
      await t.sleep(1_000)
      await body(t, (hasOther) => t.hosts[0]!.restart({ modules: modulesOf(hasOther) }))
    }
    return t.run(scenario, { hosts: [modulesOf(isHosted)], limits: { inlineWaitersMax: 4 } })
  }

  it('its discarded starts do not block the key', () =>
    withOther(async (t) => {
      expect(await t.app.discardWaitingMessages('mixer', 'm', { to: 'other' })).toBe(8)
      await t.runOf(0).signal('go')
      await t.expectOrder([0, 9])
    }, false))

  it('its terminated runs do not block the key', () =>
    withOther(async (t, host) => {
      for (const n of range(1, 9).reverse()) await t.app.getRun('other', `k${n}`).terminate()
      await t.sleep(1_000)
      await host(false)
      await t.runOf(0).signal('go')
      await t.expectOrder([0, 9])
    }))

  it('its waiting runs keep their places', () =>
    withOther(async (t, host) => {
      await host(false)
      await t.runOf(0).signal('go')
      await t.sleep(30_000)
      await host(true)
      await t.expectOrder(range(0, 10))
    }))
})

describe('queued runs keep their order although the limit gets a higher concurrency', () => {
  const five = limit('in-order', { concurrency: 5, perKey: true })
  type Change = (t: OrderedApp, before: OrderedApp['deliver']) => Promise<unknown>

  it.each<[string, Change]>([
    ['from a start of an older version', (t, before) => t.app.start(before, itemOf(100))],
    ['from a host that exports it', (t, before) => t.hosts[0]!.restart({ modules: [...t.modules, before, five] })],
  ])('%s', (_, change) => {
    const t = new OrderedApp({ version: 2 })
    const before = t.workflow('deliver', { limit: ({ key }) => five.key(key) })
    const queued = () => t.orderOf().filter((n) => n < 100)
    const body = async () => {
      await t.burst(range(0, 10), { 0: { does: 'holds' } })
      await t.sleep(1_000)
      await change(t, before)
      await t.burst(range(10, 20))
      await t.sleep(5_000)
      expect(queued()).toEqual([0])
      await t.runOf(0).signal('go')
      await t.until(() => queued().length === 20)
      expect(queued()).toEqual(range(0, 20))
    }
    return t.run(body, { hosts: [[...t.modules, before]] })
  })
})

describe('a deploy that makes a limit ordered', () => {
  const unordered = limit('in-order', { concurrency: 1, perKey: true })

  it('serves the runs that were waiting first', () => {
    const t = new OrderedApp()
    const before = t.workflow('deliver', { limit: ({ key }) => unordered.key(key) })
    const body = async () => {
      await t.app.start(before, { ...itemOf(0), does: 'holds' }, { id: 'k0' })
      for (const n of range(1, 5)) {
        await t.app.start(before, itemOf(n))
        await t.sleep(100)
      }
      await t.hosts[0]!.restart({ modules: t.modules })
      await t.burst(range(5, 20))
      await t.runOf(0).signal('go')
      await t.expectOrder(range(0, 20))
    }
    return t.run(body, { hosts: [[before]] })
  })
})
