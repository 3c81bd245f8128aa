import { AsyncLocalStorage } from 'node:async_hooks'
import { describe, expect, it } from 'vitest'
import { type App, consumer, entity, graph, type Run, task } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { recordBlockedJob } from '../../../../src/app/runtime/drivers/runs/blocked-jobs.js'
import { readAppRegistry } from '../../../../src/app/runtime/routing/directory.js'
import type { SimulatedAppOptions, SimulatedCluster, SimulatedHost } from '../../../../src/testing/index.js'
import { errorOf, List, scenario, upTo } from '../entities/fixtures.js'

/** How long the task sleeps, or that it kills its process. */
type Work = number | 'crash'
const jobs = graph('jobs', { shards: 1 }, (w, work: Work) =>
  w.run(
    task('work', (_, _work: Work) => {}),
    work,
  ),
)

interface Fixture {
  readonly cluster: SimulatedCluster
  readonly app: App
  /** The host of each call of the task. */
  readonly starts: SimulatedHost[]
  addHost(options?: Partial<SimulatedAppOptions>, concurrencyPerHost?: number): Promise<SimulatedHost>
  startRuns(count: number, work: Work): Promise<Run[]>
}

function crashAndRestart(cluster: SimulatedCluster, host: SimulatedHost): Promise<never> {
  host.crash()
  cluster.clock.setTimer(100, () => void host.restart())
  return new Promise(() => {})
}

function withHosts(body: (fixture: Fixture) => Promise<void>) {
  return scenario({ hosts: 0 }, ({ cluster, app }) => {
    const starts: SimulatedHost[] = []
    const addHost: Fixture['addHost'] = async (options, concurrencyPerHost = 100) => {
      const work = task('work', { maxAttempts: 1, concurrencyPerHost }, async (_, what: Work) => {
        starts.push(host)
        await cluster.clock.sleep(what === 'crash' ? 100 : what)
        if (what === 'crash') await crashAndRestart(cluster, host)
      })
      const host: SimulatedHost = await cluster.host({ name: 'test', workflows: [jobs], tasks: [work], ...options })
      await cluster.clock.sleep(1_000)
      return host
    }
    const startRuns = (count: number, work: Work) => Promise.all(upTo(count).map(() => app.start(jobs, work)))
    return body({ cluster, app, starts, addHost, startRuns })
  })
}

const results = (runs: readonly Run[]) => Promise.all(runs.map((run) => run.result({ timeout: '2m' })))

describe('a task that kills its process', () => {
  it.each([1, 3])('is the only task that is stuck, with %i hosts', (count) =>
    withHosts(async ({ addHost, app, startRuns, starts }) => {
      for (const _ of upTo(count)) await addHost()
      const [before, poison, after] = await Promise.all([startRuns(10, 700), startRuns(1, 'crash'), startRuns(10, 700)])
      expect(await errorOf(results(poison))).toMatch(/^STUCK.*lost with its host 3 times/)
      await results([...before, ...after])
      expect(await app.listRuns({ workflow: jobs }).counts()).toMatchObject({ completed: 20, stuck: 1 })
      // Besides the two first crashes, up to two can happen while the task runs among other suspects.
      expect(starts.length).toBeLessThanOrEqual(20 * 4 + 7)
    }),
  )
})

it('a task for which the watchdog kills the host on every attempt does not make its neighbours stuck', () =>
  scenario({ hosts: 0 }, async ({ app, cluster }) => {
    const db = cluster.client()
    const work = task('work', async ({ runId, attempt }, what: Work) => {
      if (what !== 'crash') return cluster.clock.sleep(what)
      const { startedAt } = await app.getRun(jobs, runId).describe()
      const name = `jobs/${runId}/${startedAt}.0.${attempt}`
      await recordBlockedJob(db, 'test', { name, host: host.host!, maxAttempts: 5, durationMs: 1, error: 'it looped' })
      await crashAndRestart(cluster, host)
    })
    const host: SimulatedHost = await cluster.host({ name: 'test', modules: [jobs, work] })
    const [healthy, looping] = [await app.start(jobs, 12_000), await app.start(jobs, 'crash')]
    expect(await errorOf(results([looping]))).toMatch(/^STUCK.*it looped/)
    expect((await looping.describe()).steps[0]!.failures).toBe(5)
    expect(await errorOf(results([healthy]))).toBe('no error')
  }))

describe('a host whose event loop is blocked', () => {
  it.each([1_500, 4_000, 15_000])('keeps its tasks for %i ms, whether or not it owns their runs', (ms) =>
    withHosts(async ({ addHost, cluster, startRuns, starts }) => {
      for (const host of [await addHost(), await addHost()]) {
        const runs = await startRuns(20, 2_000)
        await cluster.clock.sleep(200)
        host.pause()
        await cluster.clock.sleep(ms)
        host.resume()
        await results(runs)
        await cluster.clock.sleep(2_000)
        expect(starts).toContain(host)
        expect(starts.splice(0).length).toBe(20)
      }
    }),
  )

  it('loses its tasks after its own liveness timeout', () =>
    withHosts(async ({ addHost, cluster, startRuns, starts }) => {
      const first = await addHost({ taskLivenessTimeout: '6s' })
      await startRuns(1, 60_000)
      await addHost()
      first.pause()
      await cluster.clock.sleep(5_500)
      expect(starts.length).toBe(1)
      await cluster.clock.sleep(1_000)
      expect(starts.length).toBe(2)
    }))
})

describe('a stopping host', () => {
  it('does not make its tasks suspects, however often it restarts', () =>
    withHosts(async ({ addHost, cluster, startRuns, starts }) => {
      const host = await addHost({ shutdownGracePeriod: 100 })
      const runs = await startRuns(3, 5_000)
      for (const _ of upTo(12)) {
        await cluster.clock.sleep(1_000)
        await host.close()
        await host.restart()
      }
      await results(runs)
      expect(starts.length).toBe(3 * 13)
      expect((await runs[0]!.history()).map(({ type }) => type)).not.toContain('suspected')
    }))

  it('hands over its shards first, takes no new tasks, and lets the running ones use the grace period', () =>
    withHosts(async ({ addHost, cluster, startRuns, starts }) => {
      const hosts = [await addHost({ shutdownGracePeriod: '1m' }), await addHost({ shutdownGracePeriod: '1m' })]
      const runs = await startRuns(2, 20_000)
      const db = cluster.client()
      const shardsOf = async ({ host }: SimulatedHost) => (await readAppRegistry(db, 'test')).hosts.get(host!)!.shards
      await cluster.clock.sleep(1_500)
      const [owner, other] = (await shardsOf(hosts[0]!)) === 1 ? hosts : hosts.toReversed()
      const closed = owner!.close()
      await cluster.clock.sleep(2_000)
      expect(await shardsOf(owner!)).toBe(0)
      expect(await shardsOf(other!)).toBe(1)
      await results([...runs, ...(await startRuns(4, 10))])
      await closed
      expect(starts.filter((host) => host === owner)).toHaveLength(1)
      expect(starts.filter((host) => host === other)).toHaveLength(5)
    }))

  it('commits its last results even if all other hosts stop too', () =>
    withHosts(async ({ addHost, app, cluster, startRuns }) => {
      const hosts = [await addHost(), await addHost()]
      await Promise.all([startRuns(1, 1_000), startRuns(1, 4_000)])
      await cluster.clock.sleep(200)
      await Promise.all(hosts.map((host) => host.close()))
      expect(await app.listRuns({ workflow: jobs }).counts()).toMatchObject({ completed: 2 })
    }))
})

describe('80 long tasks', () => {
  it.each([
    { burst: 80, limits: [100, 100, 100, 100], expected: [20, 20, 20, 20] },
    { burst: 1, limits: [100, 100, 100, 100], expected: [20, 20, 20, 20] },
    { burst: 80, limits: [100, 2, 100, 100], expected: [26, 2, 26, 26] },
  ])('in bursts of $burst are placed $expected', ({ burst, limits, expected }) =>
    withHosts(async ({ addHost, cluster, startRuns, starts }) => {
      const hosts = []
      for (const limit of limits) hosts.push(await addHost({}, limit))
      for (const _ of upTo(80 / burst)) await startRuns(burst, 20_000)
      await cluster.clock.sleep(500)
      expect(hosts.map((host) => starts.filter((each) => each === host).length)).toEqual(expected)
    }),
  )
})

it('a commit that makes a consumer kill its process is dead-lettered, and is delivered after a fix', () =>
  scenario({}, async ({ app, cluster }) => {
    let [crashes, isFixed] = [0, false]
    const fragile = consumer('fragile', { source: List, partitions: 1, batch: { linger: 200 } }, async (batch, ctx) => {
      for (const { id } of batch) ctx.put([id], null)
      if (isFixed || !batch.some(({ id }) => id === '5')) return
      crashes++
      await crashAndRestart(cluster, host)
    })
    const host: SimulatedHost = await cluster.host({ name: 'test', consumers: [fragile] })
    const countRows = async () => {
      let count = 0
      for await (const _ of app.consumer(fragile).rows()) count++
      return count
    }
    await Promise.all(upTo(10).map((id) => app.entity(List, `${id}`).add(id)))
    await cluster.clock.sleep(60_000)
    expect(crashes).toBeLessThanOrEqual(6)
    expect(await countRows()).toBe(9)
    expect((await app.consumer(fragile).status()).deadLetters).toMatchObject([
      { id: '5', error: expect.stringContaining('hosts were lost') },
    ])
    isFixed = true
    await app.consumer(fragile).retry()
    await cluster.clock.sleep(1_000)
    expect(await countRows()).toBe(10)
  }))

it('a consumer that loops forever blocks at most two hosts at once, and its commit is dead-lettered', () =>
  scenario({}, async ({ app, cluster }) => {
    let [blocked, mostBlocked] = [0, 0]
    for (const _ of upTo(3)) {
      const looping = consumer('looping', { source: List, partitions: 1 }, async (batch) => {
        if (!batch.some(({ id }) => id === 'bad')) return
        mostBlocked = Math.max(mostBlocked, ++blocked)
        host.pause()
        await cluster.clock.sleep(8_000)
        blocked--
        await crashAndRestart(cluster, host)
      })
      const host: SimulatedHost = await cluster.host({ name: 'test', consumers: [looping] })
    }
    await app.entity(List, 'good').add(1)
    await cluster.clock.sleep(3_000)
    await app.entity(List, 'bad').add(1)
    await cluster.clock.sleep(31_000)
    expect(mostBlocked).toBe(2)
    expect((await app.consumer('looping').status()).deadLetters).toMatchObject([{ id: 'bad' }])
  }))

it('a retried start with a generated id finds the row that the watchdog of the previous owner has left', () =>
  scenario({ modules: [jobs] }, async ({ app, cluster, hosts: [owner] }) => {
    const caller = await cluster.host({ name: 'test', entities: [List] })
    const nextId = caller.idempotencyKey().replace(/1@.*/, '2')
    owner!.crash()
    const start = errorOf(caller.start('jobs', 0))
    await cluster.clock.sleep(100)
    caller.pause()
    await cluster.db.put(keys.entity({ shard: { app: 'test', type: 'jobs', number: 0 }, id: nextId }), {
      reason: 'an endless loop',
    })
    await owner!.restart()
    // This claims the shard before the retry arrives.
    await errorOf(app.getRun(jobs, 'other').result())
    caller.resume()
    expect(await start).toMatch(/is suspended: an endless loop/)
  }))

it('user code sees no AsyncLocalStorage value of a caller, or of other user code', () => {
  const storage = new AsyncLocalStorage<string>()
  const seen = new Set<string>()
  const look = (where: string) => {
    seen.add(`${where} ${storage.getStore()}`)
    storage.enterWith(where)
  }
  const Spy = entity(
    'spy',
    { shards: 1, initialState: () => ({}), events: { looked() {} } },
    {
      commands: {
        look(ctx) {
          look('command')
          ctx.emit('looked')
        },
      },
      views: { look: () => look('view') },
    },
  )
  const modules = [
    Spy,
    jobs,
    task('work', () => look('task')),
    consumer('spies', { source: Spy }, () => look('consumer')),
  ]
  return scenario({ modules }, async ({ cluster, hosts: [host] }) => {
    const request = async () => {
      await host!.entity(Spy, 'a').look()
      await host!.entity(Spy, 'a').query('look')
      await (await host!.start(jobs, 0)).result()
      return storage.getStore()
    }
    expect(await Promise.all(['A', 'B', 'C'].map((value) => storage.run(value, request)))).toEqual(['A', 'B', 'C'])
    await cluster.clock.sleep(2_000)
    expect([...seen].sort()).toEqual(['command undefined', 'consumer undefined', 'task undefined', 'view undefined'])
  })
})

describe('the record of a failed task', () => {
  const failing = task('work', { maxAttempts: 1 }, function chargeCard() {
    const cause = Object.assign(new Error('x'.repeat(5_000)), { code: 111 })
    throw Object.assign(new TypeError('declined', { cause }), { code: 'E_CARD' })
  })

  it('keeps the message, code, cause and stack', () =>
    scenario({ modules: [jobs, failing] }, async ({ app }) => {
      const run = await app.start(jobs, 0)
      await errorOf(run.result())
      const stack = expect.stringContaining('at chargeCard')
      const cause = { name: 'Error', message: 'x'.repeat(1_000), code: 111, stack }
      const failure = { name: 'TypeError', message: 'declined', code: 'E_CARD', stack, cause }
      expect((await run.describe()).steps[0]!.failure).toEqual(failure)
      await run.complete('work')
      expect((await run.describe()).steps[0]!.failure).toBeUndefined()
      expect((await run.history())[1]!.failure).toEqual(failure)
    }))

  it('is only in the history once the run holds too many', () => {
    const wide = graph('wide', { shards: 1 }, (w) => void upTo(40).map(() => w.run(failing)))
    return scenario({ modules: [wide, failing] }, async ({ app, cluster }) => {
      const run = await app.start(wide)
      await cluster.clock.sleep(1_000)
      expect((await run.describe()).steps.filter(({ failure }) => failure).length).toBeLessThan(32)
      expect((await run.history()).filter(({ failure }) => failure).length).toBe(40)
    })
  })
})
