// A host keeps only the front of a long queue of tasks in memory. Users must not notice where the rest is.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { fn, graph, type RunOptions, task, workflow } from '../../../../src/app/index.js'
import type { HeartbeatRow } from '../../../../src/app/model/entity/rows.js'
import { Dispatcher } from '../../../../src/app/runtime/drivers/runs/dispatcher.js'
import { RunsDriver } from '../../../../src/app/runtime/drivers/runs/driver.js'
import { loadRows, SAVED_RELEASES } from '../../../support/saved-rows.js'
import { errorOf, take, upTo } from '../entities/fixtures.js'
import { PRODUCTION, type Scenario, withHost } from '../workflows/fixtures.js'
import { mailingOf, SAVED_RUNS, savedBacklogOf } from './saved-backlog.js'

/** With one shard, the windows of a lane then take 8 attempts in all, and 2 of one fairness key. */
const PENDING_MAX = 32
const LANE_WINDOWS = 8
const OPTIONS = { ...PRODUCTION, limits: { pendingTasksMax: PENDING_MAX } }
/** Long enough for a host to evict the runs that only wait. */
const EVICTED = '6s'

/** A provider that is down until `recover`, and then takes 100 ms for each call. */
class Provider {
  readonly calls: string[] = []
  #clock: Scenario['cluster']['clock'] | null = null
  readonly #waiting: (() => void)[] = []

  async call(name: string): Promise<void> {
    if (this.#clock === null) await new Promise<void>((resolve) => this.#waiting.push(resolve))
    this.calls.push(name)
    await this.#clock?.sleep(100)
  }

  recover({ cluster }: Scenario): void {
    this.#clock = cluster.clock
    for (const resolve of this.#waiting) resolve()
  }

  /** Makes the calls of a host that has crashed hang for ever. */
  dropCalls(): void {
    this.#waiting.length = 0
  }
}

interface Backlog extends Scenario {
  readonly provider: Provider
  /** Starts runs that are named `KEY-N`, with that fairness key, and returns their names in order. */
  start(fairnessKey: string, numbers: readonly number[], options?: RunOptions): Promise<string[]>
  takeOver(): Promise<void>
  /** Waits until the provider has had this many calls. */
  served(count: number): Promise<void>
}

function withBacklog(body: (backlog: Backlog) => Promise<void>): Promise<void> {
  const provider = new Provider()
  const send = fn('send', { shards: 1, concurrencyPerHost: 1, timeout: '1h' }, (ctx) => provider.call(ctx.runId))
  const run = (scenario: Scenario) => {
    const { app, cluster, hosts } = scenario
    return body({
      ...scenario,
      provider,
      async start(fairnessKey, numbers, options) {
        const names = numbers.map((n) => `${fairnessKey}-${String(n).padStart(4, '0')}`)
        for (const id of names) await app.start(send, undefined, { id, fairnessKey, ...options })
        return names
      },
      async takeOver() {
        provider.dropCalls()
        await hosts[0]!.restart()
        await cluster.clock.sleep(EVICTED)
      },
      async served(count) {
        const untilMs = app.nowMs() + 200 * count
        while (provider.calls.length < count && app.nowMs() < untilMs) await cluster.clock.sleep(100)
        expect(provider.calls).toHaveLength(count)
      },
    })
  }
  return withHost([send], run, OPTIONS)
}

/** Returns a function that counts the attempts that hosts have in memory. */
function countAttempts(): () => number {
  const opened = vi.spyOn(Dispatcher.prototype, 'onOpened')
  const closed = vi.spyOn(Dispatcher.prototype, 'close')
  onTestFinished(() => {
    opened.mockRestore()
    closed.mockRestore()
  })
  return () => opened.mock.calls.length - closed.mock.calls.length
}

/** Returns the ids of the runs that are loaded from now on. */
function recordLoads(): () => string[] {
  const spy = vi.spyOn(RunsDriver.prototype, 'onChange')
  spy.mockClear()
  onTestFinished(() => spy.mockRestore())
  return () => spy.mock.calls.filter(([, change]) => change === 'loaded').map(([{ key }]) => key.id)
}

const SHAPES: [name: string, keyOf: (n: number) => string][] = [
  ['one fairness key', () => 'all'],
  ['a few fairness keys', (n) => `tenant${n % 5}`],
  ['more fairness keys than windows', (n) => `tenant${n % (2 * LANE_WINDOWS)}`],
  ['a fairness key for each run', (n) => `user${n}`],
]

describe.each(SHAPES)('a backlog with %s', (_, keyOf) => {
  const startAll = async ({ start }: Backlog, count: number) =>
    (await Promise.all(upTo(count).map((n) => start(keyOf(n), [n])))).flat()

  it('leaves the memory, and each of its runs executes once', () =>
    withBacklog(async (backlog) => {
      const attempts = countAttempts()
      const names = await startAll(backlog, 100)
      await backlog.cluster.clock.sleep(EVICTED)
      expect(attempts()).toBeLessThanOrEqual(PENDING_MAX + LANE_WINDOWS + 1)
      backlog.provider.recover(backlog)
      await backlog.served(100)
      expect(backlog.provider.calls.toSorted()).toEqual(names.toSorted())
    }))

  it('is worked off by a new owner, which loads only its front', () =>
    withBacklog(async (backlog) => {
      const names = await startAll(backlog, 60)
      const loads = recordLoads()
      await backlog.takeOver()
      expect(new Set(loads()).size).toBeLessThanOrEqual(2 * LANE_WINDOWS)
      backlog.provider.recover(backlog)
      await backlog.served(60)
      expect(backlog.provider.calls.toSorted()).toEqual(names.toSorted())
    }))
})

describe.each([
  ['its first owner', false],
  ['a new owner', true],
])('under %s,', (_, isTakenOver) => {
  it('new runs go behind the waiting ones of their fairness key', () =>
    withBacklog(async (backlog) => {
      const { start, provider, cluster } = backlog
      const names = await start('all', upTo(60))
      await (isTakenOver ? backlog.takeOver() : cluster.clock.sleep(EVICTED))
      provider.recover(backlog)
      for (const n of upTo(30)) {
        names.push(...(await start('all', [60 + n])))
        await cluster.clock.sleep(250)
      }
      await backlog.served(names.length)
      expect(provider.calls).toEqual(names)
    }))

  it.each([LANE_WINDOWS / 2, 2 * LANE_WINDOWS])('a small tenant waits for about one turn of %i large ones', (tenants) =>
    withBacklog(async (backlog) => {
      const { start, provider, cluster } = backlog
      for (const n of upTo(tenants)) await start(`large${n}`, upTo(96 / tenants))
      const [small] = await start('small', [0])
      await (isTakenOver ? backlog.takeOver() : cluster.clock.sleep(EVICTED))
      provider.recover(backlog)
      await backlog.served(97)
      expect(provider.calls.indexOf(small!)).toBeLessThanOrEqual(tenants + 1)
    }),
  )

  it('an urgent run overtakes the backlog', () =>
    withBacklog(async (backlog) => {
      const { start, provider, cluster } = backlog
      await start('all', upTo(100))
      const [urgent] = await start('all', [101], { priority: 1 })
      await (isTakenOver ? backlog.takeOver() : cluster.clock.sleep(EVICTED))
      provider.recover(backlog)
      await backlog.served(101)
      expect(provider.calls.indexOf(urgent!)).toBeLessThanOrEqual(1)
    }))

  it('a run at the back can be cancelled at once', () =>
    withBacklog(async (backlog) => {
      const names = await backlog.start('all', upTo(100))
      await (isTakenOver ? backlog.takeOver() : backlog.cluster.clock.sleep(EVICTED))
      const last = backlog.app.getRun('send', names[99]!)
      await last.cancel()
      expect(await errorOf(last.result({ timeout: '1s' }))).toMatch(/^CANCELLED/)
    }))

  it('the scaler is told the whole backlog', () =>
    withBacklog(async (backlog) => {
      await backlog.start('all', upTo(150))
      await (isTakenOver ? backlog.takeOver() : backlog.cluster.clock.sleep(EVICTED))
      const heartbeats = await take(
        9,
        backlog.cluster.db.scan<HeartbeatRow>({ prefix: [['$app', 'test'], 'heartbeats'] }),
      )
      expect(heartbeats.map(({ value }) => value.queued)).toContainEqual({ 'send@1': 149 })
    }))

  it('a forgotten step has an unknown outcome only if it may have started', () => {
    const undone: string[] = []
    const refund = task('refund', (_, outcome: { status: string }) => void undone.push(outcome.status))
    const charge = task('charge', { concurrencyPerHost: 1, timeout: '1h' }, (_, _n: number) => new Promise(() => {}))
    const order = graph('order', { shards: 1 }, (w, n: number) => w.compensate(w.run(charge, n)).run(refund))
    const run = async ({ app, cluster, hosts }: Scenario) => {
      for (const n of upTo(100)) await app.start(order, n, { id: `${n}` })
      if (isTakenOver) await hosts[0]!.restart()
      await cluster.clock.sleep(EVICTED)
      const last = app.getRun(order, '100')
      await last.cancel()
      await errorOf(last.result({ timeout: '5s' }))
      expect(undone).toEqual([isTakenOver ? 'unknown' : 'failed'])
    }
    return withHost([order, charge, refund], run, OPTIONS)
  })
})

it('a run that fans out keeps only a window of its steps in memory', () => {
  const provider = new Provider()
  const send = task('send', { concurrencyPerHost: 1, timeout: '1h' }, (_, name: string) => provider.call(name))
  const mailing = workflow('mailing', { shards: 1 }, async (ctx) => {
    await Promise.all(upTo(50).map((n) => ctx.run(send, `${ctx.runId}-${n}`)))
  })
  const attempts = countAttempts()
  const run = async (scenario: Scenario) => {
    const runs = await Promise.all(upTo(4).map(() => scenario.app.start(mailing)))
    await scenario.cluster.clock.sleep(EVICTED)
    expect(attempts()).toBeLessThanOrEqual(PENDING_MAX + 50)
    provider.recover(scenario)
    await Promise.all(runs.map((each) => each.result({ timeout: '1m' })))
    expect(provider.calls).toHaveLength(200)
  }
  return withHost([mailing, send], run, OPTIONS)
})

it('a run with more different tasks than the index lists finishes under a new owner', () => {
  const provider = new Provider()
  const tasks = upTo(40).map((n) => task(`task${n}`, { timeout: '1h' }, () => provider.call(`${n}`)))
  const wide = workflow('wide', { shards: 1 }, async (ctx) => {
    await Promise.all(tasks.map((each) => ctx.run(each)))
  })
  const run = async (scenario: Scenario) => {
    await scenario.app.start(wide)
    await scenario.cluster.clock.sleep('1s')
    provider.dropCalls()
    await scenario.hosts[0]!.restart()
    provider.recover(scenario)
    await scenario.cluster.clock.sleep(EVICTED)
    expect(await scenario.app.listRuns({ workflow: wide }).counts()).toMatchObject({ completed: 1 })
  }
  return withHost([wide, ...tasks], run, { ...PRODUCTION, limits: { pendingTasksMax: 3 } })
})

it.each(SAVED_RELEASES)('a backlog that %s has left stays out of memory, and is worked off', (release) => {
  const provider = new Provider()
  const { mailing, send } = mailingOf((n) => provider.call(`${n}`))
  const attempts = countAttempts()
  const run = async (scenario: Scenario) => {
    const { clock } = scenario.cluster
    await loadRows(scenario.cluster, savedBacklogOf(release))
    await scenario.addHost([mailing])
    await clock.sleep(EVICTED)
    expect(attempts()).toBeLessThan(SAVED_RUNS / 2)

    provider.recover(scenario)
    await scenario.addHost([send])
    await clock.sleep('70s')
    expect(provider.calls.map((n) => Number(n) + 1).sort((a, b) => a - b)).toEqual(upTo(SAVED_RUNS))
  }
  return withHost([], run, { ...PRODUCTION, limits: { pendingTasksMax: 3 } })
})
