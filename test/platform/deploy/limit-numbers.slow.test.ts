/** A run on another release never overrides the numbers that the active release gives a limit (decision 0090). */
import { describe, expect, it } from 'vitest'
import { type App, entity, graph, type Limit, limit, task, workflow } from '../../../src/app/index.js'
import { rollback } from '../../../src/platform/deploy/operations.js'
import { Calls, limitsOf } from '../../app/runtime/limits/fixtures.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../../sim/serverless/platform.js'

const WORK_MS = 10_000
const ACTIVE_RUNS = ['active 1', 'active 2', 'active 3', 'active 4']

interface Release {
  readonly version: number
  /** No release exports it, so only requests tell its limiter the numbers. */
  readonly pool: Limit
  work(label: string): Promise<string>
}

/** A way in which work asks for a permit. Its workflow is `job`, whose input is the id of the run. */
interface Way {
  define(release: Release): object[]
  /** Called while the run's release is active. */
  prepare(app: App, id: string, job: object): Promise<unknown>
  /** Makes the run ask for its permit. */
  ask(app: App, id: string, job: object): Promise<unknown>
}

const startByName = (app: App, id: string) => app.start('job', id, { id })
const startByDefinition = (app: App, id: string, job: object) => app.start(job as never, id as never, { id })
const afterSignal = { prepare: startByName, ask: (app: App, id: string) => app.getRun('job', id).signal('go') }

const inlineStep: Way = {
  ...afterSignal,
  define: ({ version, pool, work }) => [
    workflow('job', { version, shards: 1 }, async (ctx, id: string) => {
      await ctx.waitForSignal('go')
      await ctx.step('work', { limit: pool }, () => work(id))
    }),
  ],
}

const taskWithLimit: Way = {
  ...afterSignal,
  define({ version, pool, work }) {
    const worker = task('work', (_, id: string) => work(id))
    const job = workflow('job', { version, shards: 1 }, async (ctx, id: string) => {
      await ctx.waitForSignal('go')
      await ctx.run(worker.withLimit(pool), id)
    })
    return [job, worker]
  },
}

const limitFunction: Way = {
  define: ({ version, pool, work }) => [
    workflow('job', { version, shards: 1, limit: () => pool }, (ctx, id: string) => ctx.step('work', () => work(id))),
  ],
  prepare: async () => {},
  ask: startByDefinition,
}

const graphStep: Way = {
  ...afterSignal,
  define({ pool, work }) {
    const worker = task('work', (_, id: string) => work(id))
    const job = graph('job', { shards: 1 }, (w, id: string) =>
      w.after(w.waitForSignal('go')).run(worker.withLimit(pool), id),
    )
    return [job, worker]
  },
}

const callersGraphStep: Way = { ...graphStep, prepare: startByDefinition }

/** All releases have the same version, so the active one replays the step that another has asked for. */
function retriedStep(): Way {
  const retried = new Set<string>()
  return {
    define: ({ pool, work }) => [
      workflow('job', { shards: 1 }, (ctx, id: string) =>
        ctx.step('work', { limit: pool, maxAttempts: 1 }, () =>
          retried.has(id) ? work(id) : Promise.reject(new Error('down')),
        ),
      ),
    ],
    prepare: startByName,
    ask(app, id) {
      retried.add(id)
      return app.getRun('job', id).retry()
    },
  }
}

function callsOn(platform: Platform): Calls {
  const calls = new Calls()
  calls.cluster = { clock: { nowMs: () => platform.cluster.nowMs, sleep: (ms: number) => platform.sleep(ms) } } as never
  return calls
}

const releaseOf = (...definitions: object[]) => ({ settings: { ...SETTINGS, minHosts: 1 }, load: () => definitions })

/** Deploys releases of one way, and records their work. */
class Scenario {
  readonly calls: Calls
  readonly #jobs = new Map<string, object>()
  readonly #platform: Platform
  readonly #app: App
  readonly #way: Way
  #version = 0

  constructor(platform: Platform, app: App, way: Way) {
    this.#platform = platform
    this.#app = app
    this.#way = way
    this.calls = callsOn(platform)
  }

  async deploy(concurrency: number, runs: readonly string[]): Promise<void> {
    this.#version++
    const work = (label: string) => this.calls.record({ label, ms: WORK_MS })
    const definitions = this.#way.define({ version: this.#version, pool: limit('pool', { concurrency }), work })
    await this.#platform.deploy(releaseOf(...definitions), { minHealthyTime: 0 })
    await this.#untilOldHostsHaveLeft()
    for (const id of runs) {
      this.#jobs.set(id, definitions[0]!)
      await this.#way.prepare(this.#app, id, definitions[0]!)
    }
    await this.#platform.sleep(1_000)
  }

  async rollback(): Promise<void> {
    await rollback(this.#platform.context())
    await this.#untilOldHostsHaveLeft()
  }

  async ask(runs: readonly string[]): Promise<void> {
    for (const id of runs) await this.#way.ask(this.#app, id, this.#jobs.get(id)!)
    await this.#platform.sleep(WORK_MS / 2)
  }

  /** Waits for all runs, and returns the most work of the active release that has run at once. */
  async activePeak(): Promise<number> {
    for (const id of this.#jobs.keys()) await this.#app.getRun('job', id).result({ timeout: '5m' })
    return this.calls.peak('active')
  }

  #untilOldHostsHaveLeft(): Promise<void> {
    return this.#platform.until('one host runs', () => this.#platform.children().length === 1)
  }
}

function withWay(way: Way, body: (scenario: Scenario) => Promise<void>): Promise<void> {
  return withRunner(async (platform) => body(new Scenario(platform, await platform.addCaller(), way)))
}

/** The runs of these ways go on after their release has been rolled back. */
const STORED_WAYS: [string, () => Way][] = [
  ['a step of a graph', () => graphStep],
  ['a step of a graph that its caller has built', () => callersGraphStep],
  ['an inline step that is retried', retriedStep],
]
const WAYS: [string, () => Way][] = [
  ['an inline step', () => inlineStep],
  ['a task with withLimit', () => taskWithLimit],
  ['a run whose function chooses its limit', () => limitFunction],
  ...STORED_WAYS,
]

describe('after a deploy', () => {
  it.each(WAYS)('the earlier release does not raise a limit by %s', (_, way) =>
    withWay(way(), async (scenario) => {
      await scenario.deploy(20, ['other'])
      await scenario.deploy(2, ACTIVE_RUNS)
      await scenario.ask(ACTIVE_RUNS)
      await scenario.ask(['other'])
      expect(await scenario.activePeak()).toBe(2)
    }),
  )

  it.each(WAYS)('the active release raises an idle limit that the earlier one has taken up by %s', (_, way) =>
    withWay(way(), async (scenario) => {
      await scenario.deploy(1, ['other'])
      await scenario.deploy(20, ACTIVE_RUNS)
      await scenario.ask(['other'])
      await scenario.ask(ACTIVE_RUNS)
      expect(await scenario.activePeak()).toBe(ACTIVE_RUNS.length)
    }),
  )

  it('the new numbers hold for the backlog from before it', () =>
    withWay(graphStep, async (scenario) => {
      const backlog = ACTIVE_RUNS.map((id) => `${id} of the backlog`)
      await scenario.deploy(1, backlog)
      await scenario.ask(backlog)
      await scenario.deploy(20, ['other'])
      await scenario.ask(['other'])
      expect(await scenario.activePeak()).toBeGreaterThan(1)
    }))
})

describe.each([
  ['last', [ACTIVE_RUNS, ['other']]],
  ['first', [['other'], ACTIVE_RUNS]],
])('a release that was rolled back, and asks %s,', (_, order) => {
  it.each(STORED_WAYS)('does not raise a limit by %s', (_, way) =>
    withWay(way(), async (scenario) => {
      await scenario.deploy(2, ACTIVE_RUNS)
      await scenario.deploy(20, ['other'])
      await scenario.rollback()
      for (const runs of order) await scenario.ask(runs)
      expect(await scenario.activePeak()).toBe(2)
    }),
  )
})

describe('while hosts of both releases run', () => {
  const KEYS = [...'abcdefghijklmnop']

  function codeOf(calls: Calls, version: number, concurrency: number) {
    const pool = limit('pool', { concurrency, perKey: true })
    const job = workflow('job', { version }, async (ctx, key: string) => {
      const work = () => calls.record({ label: `${version} ${key}`, ms: WORK_MS })
      await Promise.all([1, 2, 3].map((at) => ctx.step(`work ${at}`, { limit: pool.key(key) }, work)))
    })
    return { job, pool }
  }

  it.each([
    ['exports the limit', true],
    ['goes on asking for it', false],
  ])('the new numbers hold on an old host that %s', (_, isExported) =>
    withRunner(async (platform) => {
      const calls = callsOn(platform)
      const [before, after] = [codeOf(calls, 1, 20), codeOf(calls, 2, 2)]
      await platform.deploy(releaseOf(before.job, ...(isExported ? [before.pool] : [])), { minHealthyTime: 0 })
      const app = await platform.addCaller()
      const deployed = platform.deploy(releaseOf(after.job), { minHealthyTime: 60_000 })
      await platform.sleep(10_000)
      const runs = await Promise.all(KEYS.map((key) => app.start(after.job, key)))
      await platform.sleep(2_000)
      await Promise.all(KEYS.map((key) => app.start(before.job, key)))
      await Promise.all(runs.map((run) => run.result({ timeout: '5m' })))
      expect(platform.children().map(({ launch }) => launch.release)).toEqual([1, 2])
      expect(KEYS.map((key) => calls.peak(`2 ${key}`))).toEqual(KEYS.map(() => 2))
      await deployed
    }),
  )
})

describe('an ordered start from an entity', () => {
  function codeOf(count: number) {
    const queue = limit('queue', { concurrency: 1, rate: { count, per: '1h' }, ordered: true })
    const job = workflow('job', { shards: 1, limit: () => queue }, (ctx) => ctx.waitForSignal('go'))
    const sender = entity(
      'sender',
      { shards: 1, initialState: () => ({}), events: {} },
      { commands: { start: (ctx, id: string) => ctx.send(job, id).start() } },
    )
    return releaseOf(job, sender)
  }

  it('replaces the numbers of the earlier release', () =>
    withRunner(async (platform) => {
      await platform.deploy(codeOf(20), { minHealthyTime: 0 })
      const app = await platform.addCaller()
      await app.start('job')
      await platform.deploy(codeOf(2), { minHealthyTime: 0 })
      await app.entity('sender', 'a').start!('new')
      await platform.sleep(5_000)
      expect(await limitsOf(platform.db, APP)).toMatchObject([{ rate: { count: 2 }, waiting: 1 }])
    }))
})

it('lets the newest request win within one release', () =>
  withRunner(async (platform) => {
    const chosen = (concurrency: number) => limit('pool', { concurrency })
    const job = workflow('job', { shards: 1, limit: chosen }, (ctx) => ctx.waitForSignal('go'))
    await platform.deploy(releaseOf(job), { minHealthyTime: 0 })
    const app = await platform.addCaller()
    for (const concurrency of [3, 20, 5]) {
      await app.start('job', concurrency)
      await platform.sleep(1_000)
    }
    expect(await limitsOf(platform.db, APP)).toMatchObject([{ concurrency: 5 }])
  }))
