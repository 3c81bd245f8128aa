import { describe, expect, it, vi } from 'vitest'
import { entity, RejectedError } from '../../../../src/app/index.js'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import { EditWriter } from '../../../../src/app/model/entity/patch/edit-writer.js'
import { encode } from '../../../../src/app/model/entity/values/values.js'
import { readTail } from '../../../../src/app/runtime/base/log.js'
import { every } from '../../../../src/app/runtime/base/timing.js'
import { ViewFeed } from '../../../../src/app/runtime/owner/watch/view-feed.js'
import { HoldfastError } from '../../../../src/common/base/errors.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import { errorOf, List, listEntity, scenario, upTo } from './fixtures.js'

/** Defines an entity that holds one value. Its command `set`, its timer and its view all call `onRun`. */
function cellEntity(onRun = () => {}) {
  const Cell = entity(
    'cell',
    {
      shards: 1,
      initialState: () => ({ value: null as unknown }),
      events: { set: (s, value: unknown) => void Object.assign(s, { value }) },
    },
    {
      commands: {
        set(ctx, value: unknown) {
          onRun()
          ctx.emit('set', value)
        },
        tick: (ctx, delayMs: number | null) =>
          delayMs === null ? ctx.cancelTimer('tick') : ctx.setTimer('tick', delayMs),
        reject(_, code: string): void {
          throw new RejectedError(code)
        },
        provoke: (ctx, code: string): void => ctx.send(Cell, 'other').reject(code),
        tellList: (ctx) => ctx.send(List, 'a').add(1),
      },
      timers: {
        tick(ctx) {
          onRun()
          ctx.setTimer('tick', 10)
        },
      },
      views: {
        value(s) {
          onRun()
          return s.value
        },
      },
    },
  )
  return Cell
}

const Cell = cellEntity()

describe('a rejection does not bring down its shard', () => {
  it('if its details are nested as deep as arguments can be', () =>
    scenario({}, async ({ app }) => {
      const details = upTo(128).reduce<unknown>((inner) => [inner], 0)
      expect(await errorOf(app.entity(List, 'a').reject(details))).toMatch(/^COMMAND_FAILED: .*nested over 128/)
    }))

  it('if its code and the rejected message do not fit into one row', () =>
    scenario({ modules: [Cell] }, async ({ app, cluster, hosts }) => {
      await app.entity(Cell, 'a').provoke('x'.repeat(600_000))
      await cluster.clock.sleep(500)
      expect(hosts[0]!.logs).toEqual([expect.stringMatching(/^warn: the message .* was dead-lettered: .{1,2000}$/)])
    }))
})

describe('while the store is unreachable', () => {
  it('a timer that sets itself again does not pile up steps', () => {
    const onRun = vi.fn()
    return scenario({ modules: [cellEntity(onRun)] }, async ({ app, cluster, hosts }) => {
      await app.entity(Cell, 'a').tick(10)
      const heal = hosts[0]!.partition('nodes')
      await cluster.clock.sleep(1_000)
      expect(onRun).toHaveBeenCalledTimes(1)
      heal()
      await app.entity(Cell, 'a').tick(10)
      await cluster.clock.sleep(200)
      expect(onRun.mock.calls.length).toBeGreaterThan(3)
      await app.entity(Cell, 'a').tick(null)
    })
  })

  it('query results do not pile up', () => {
    const onRun = vi.fn()
    return scenario(
      { modules: [cellEntity(onRun)], limits: { hostBytesMax: 50_000 } },
      async ({ app, cluster, hosts }) => {
        await app.entity(Cell, 'a').set('x'.repeat(10_000))
        const heal = hosts[0]!.partition('nodes')
        const results = Promise.all(upTo(20).map(() => app.entity(Cell, 'a').query('value')))
        await cluster.clock.sleep(300)
        expect(onRun).toHaveBeenCalledTimes(1 + 5)
        heal()
        await results
      },
    )
  })
})

describe('slow commands leave their host time for pings', () => {
  it.each([1, 30])('in calls to %i entities', (count) => {
    const onRun = vi.fn()
    return scenario({ modules: [cellEntity(onRun)] }, async ({ app, hosts }) => {
      const setAll = () => Promise.all(upTo(30).map((n) => app.entity(Cell, `${n % count}`).set(n)))
      await setAll()
      const { process } = hosts[0] as SimHost
      const busyMsBetweenPings = [0]
      const stopPings = every(process.clock, 10, () => void busyMsBetweenPings.unshift(0))
      onRun.mockImplementation(() => {
        process.spend(50)
        busyMsBetweenPings[0]! += 50
      })
      await setAll()
      stopPings()
      expect(Math.max(...busyMsBetweenPings)).toBeLessThan(250)
    })
  })
})

describe("an entity's log", () => {
  it('gets snapshots even if every command is rolled back', () =>
    scenario(
      { modules: [listEntity({ shards: 1 })], limits: { snapshotAfterBytes: 500 } },
      async ({ app, cluster }) => {
        for (const _ of upTo(30)) await errorOf(app.entity(List, 'a').misbehave('rejects'))
        const { tail } = await readTail(cluster.db, { shard: { app: 'test', type: 'list', number: 0 }, id: 'a' })
        expect(tail!.commits.length).toBeLessThan(10)
      },
    ))

  it('is read again if it is trimmed between two pages', () =>
    scenario(
      { modules: [listEntity({ shards: 1, retention: '1s' })], limits: { timerIndexPeriodMs: 500 } },
      async ({ app, cluster }) => {
        const list = app.entity(List, 'a')
        for (const _ of upTo(30)) await list.add('x')
        const scan = cluster.db.scan.bind(cluster.db)
        let pages = 0
        async function* slowScan(options: Parameters<typeof scan>[0]) {
          for (const _ of upTo(++pages === 2 ? 3 : 0)) {
            await list.add('x'.repeat(50_000))
            await cluster.clock.sleep(2_000)
          }
          yield* scan(options)
        }
        const { tail } = await readTail({ scan: slowScan } as never, {
          shard: { app: 'test', type: 'list', number: 0 },
          id: 'a',
        })
        expect(tail!.revision).toBeGreaterThan(30)
      },
    ))

  it('is read again if its scan falls below the GC threshold', () =>
    scenario({ modules: [listEntity({ shards: 1 })] }, async ({ app, hosts }) => {
      await app.entity(List, 'a').add(1)
      const { db } = hosts[0]!
      const scan = db.scan.bind(db)
      let logScans = 0
      vi.spyOn(db, 'scan').mockImplementation((options) => {
        const isOfLog = (options?.start as readonly unknown[] | undefined)?.[1] === 'b'
        if (isOfLog && ++logScans === 1) throw new HoldfastError('COMPACTED', 'the scan has expired')
        return scan(options)
      })
      expect(await app.entity(List, 'b').add(1)).toBe(1)
      expect(logScans).toBe(2)
    }))

  it('is trimmed in batches as large as those that wrote it', () =>
    scenario(
      { modules: [listEntity({ retention: '1s' })], limits: { timerIndexPeriodMs: 500 } },
      async ({ app, cluster, hosts }) => {
        await Promise.all(upTo(400).map(() => app.entity(List, 'a').clear()))
        await app.entity(List, 'a').add('x'.repeat(5_000))
        const batch = vi.spyOn((hosts[0] as SimHost).db, 'batch')
        await cluster.clock.sleep(2_500)
        const deletes = batch.mock.calls.map(([operations]) => operations.filter((each) => 'delete' in each).length)
        expect(Math.max(...deletes)).toBeGreaterThan(400)
      },
    ))
})

describe('a caller knows the cluster time', () => {
  it('if it starts before the hosts', () =>
    scenario(
      { modules: [listEntity({ retention: '1s' })], limits: { snapshotAfterBytes: 1, timerIndexPeriodMs: 500 } },
      async (fixture) => {
        const { app, cluster, hosts } = fixture
        for (const n of upTo(6)) await Promise.all([app.entity(List, 'a').add(n), cluster.clock.sleep(1_000)])
        await hosts[0]!.close()
        const early = await cluster.app({ name: 'test' })
        const [length] = await Promise.all([early.entity(List, 'a').add(7), hosts[0]!.restart()])
        expect(length).toBe(7)
      },
    ))
})

describe('a message to an entity type without a host', () => {
  it('causes one warning, and is delivered once a host starts', () =>
    scenario({ modules: [Cell] }, async ({ app, cluster, hosts }) => {
      await app.entity(Cell, 'a').tellList()
      await cluster.clock.sleep(15_000)
      expect(hosts[0]!.logs).toEqual([expect.stringMatching(/^warn: .*cell\/a to list\/a.*start a process/)])
      await cluster.host({ name: 'test', modules: [List] })
      await cluster.clock.sleep(3_000)
      expect(await app.entity(List, 'a').query('items')).toEqual([1])
    }))
})

describe('a watcher', () => {
  it('of events gets the next event even if it starts while an earlier one is being committed', () =>
    scenario({ modules: [Cell] }, async ({ app, cluster }) => {
      const cell = app.entity(Cell, 'a')
      await cell.set('1')
      const earlier = cell.set('2')
      const revisions: number[] = []
      const read = async () => {
        for await (const { revision } of cell.watchEvents()) revisions.push(revision)
      }
      void read()
      await cluster.clock.sleep(1)
      await Promise.all([earlier, cell.set('3')])
      await cluster.clock.sleep(500)
      expect(revisions).toContain(3)
    }))

  it("that lags skips to the current value if its host's feeds exceed their memory budget", () =>
    scenario({ modules: [Cell], limits: { hostBytesMax: 50_000 } }, async ({ app, cluster }) => {
      const cell = app.entity(Cell, 'a')
      const values = cell.watch('value')[Symbol.asyncIterator]()
      await values.next()
      for (const n of upTo(8)) await cell.set(`${n}`.repeat(10_000))
      await cluster.clock.sleep(2_500)
      expect((await values.next()).value.revision).toBe(8)
    }))

  it('does not keep the buffers of the encoder in memory', () => {
    const feed = new ViewFeed('a', { view: 'value', caller: null, args: encode([]) }, appLimits)
    feed.record(1, () => ({ reply: 1 }))
    feed.maybePublish(1, new EditWriter())
    for (const { buffer } of [feed.encoded(), feed.invocation.args]) expect(buffer.byteLength).toBeLessThan(100)
  })
})
