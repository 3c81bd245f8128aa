/** A bulk cancel or terminate never starts a run that it is going to stop, whatever that run waits for. */
import { describe, expect, it } from 'vitest'
import { type App, fn, limit, type RunList, type Workflow, workflow } from '../../../../src/app/index.js'
import { pauseApp, resumeApp } from '../../../../src/platform/deploy/pause.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import { errorOf, type Fixture, scenario, upTo } from '../entities/fixtures.js'

/** Stopping so many takes long enough for a freed permit to reach a waiter, and for that run to begin. */
const WAITERS = 520
const URGENT = 6
const shards = 8

type Work = (ctx: { readonly signal: AbortSignal }, id: string) => Promise<void>
type Job = Workflow<string, void>

const three = limit('three', { concurrency: 3 })
const six = limit('six', { concurrency: 6 })
const inOrder = limit('in-order', { concurrency: 1, ordered: true })
// Limits are acquired in the order of their names.
const [first, second, third] = [
  limit('a', { concurrency: 1_000 }),
  limit('b', { concurrency: 3 }),
  limit('c', { concurrency: 3 }),
]

/** Urgent runs hold `third`, further ones hold `second` and wait for `third`, and the rest hold `first` and wait for `second`. */
function chainedLimitsOf(id: string) {
  if (id === 'blocker-4') return [first]
  if (id.startsWith('old')) return [first, second]
  return /^urgent-[123]$/.test(id) ? [third] : [second, third]
}

function withStep(work: Work, options: object, stepOptions: object = {}): Job {
  return workflow('job', { shards, ...options }, (ctx, id: string) =>
    ctx.step('work', stepOptions, (step) => work(step, id)),
  )
}

/** The first urgent runs hold `three` while they sleep. All others hold `first`, and their step waits for `three`. */
function behindSleepers(work: Work): Job {
  const isSleeper = (id: string) => /^(blocker|urgent)-[12]$/.test(id)
  const limitOf = (id: string) => (isSleeper(id) ? three : first)
  return workflow('job', { shards, limit: limitOf }, async (ctx, id: string) => {
    if (!isSleeper(id)) return ctx.step('work', { limit: three }, (step) => work(step, id))
    await ctx.sleep('nap', id.startsWith('blocker') ? '2500ms' : '1h')
  })
}

const WAITS = {
  "a run's limit": (work) => withStep(work, { limit: three }),
  'an ordered limit': (work) => withStep(work, { limit: inOrder }),
  "the workflow's queue": (work) => withStep(work, { shards: 1, queue: () => 'all' }),
  "a task's limit": (work) => fn('job', { shards, limit: three }, work),
  "an inline step's limit": (work) => withStep(work, {}, { limit: three }),
  "a step's limit, under a run's limit": (work) => withStep(work, { limit: six }, { limit: three }),
  "a step's limit that sleeping runs hold": behindSleepers,
  'one of several limits': (work) => withStep(work, { limit: chainedLimitsOf }),
  'a slot of a function': (work) => withStep(work, { concurrencyPerHost: 2 }),
  'a slot of a task': (work) => fn('job', { shards, concurrencyPerHost: 2 }, work),
  'a limit, and then a slot': (work) => fn('job', { shards, limit: six, concurrencyPerHost: 2 }, work),
} satisfies Record<string, (work: Work) => Job>

type Wait = keyof typeof WAITS

interface Backlog extends Fixture {
  /** The runs whose work has begun since the backlog was complete. */
  readonly began: string[]
  /** Returns how many runs are open, after giving them the time to end. */
  countOpen(): Promise<number>
}

/** Queues old runs behind newer and more urgent ones, which a list has first. Their work lasts until it is aborted. */
function withBacklog(wait: Wait, body: (backlog: Backlog) => Promise<void>): Promise<void> {
  const began: string[] = []
  const seen = new Set<string>()
  let unblock = () => {}
  const unblocked = new Promise<void>((resolve) => {
    unblock = resolve
  })
  const job = WAITS[wait](async ({ signal }, id) => {
    if (id.startsWith('blocker')) return unblocked
    // A takeover may repeat work that has begun.
    if (!seen.has(id)) began.push(id)
    seen.add(id)
    await new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
  })
  return scenario({ modules: [job], hosts: 2 }, async (fixture) => {
    const { app, cluster } = fixture
    const start = async (kind: string, count: number, priority: 1 | 5) => {
      await Promise.all(upTo(count).map((n) => app.start(job, `${kind}-${n}`, { id: `${kind}-${n}`, priority })))
      await cluster.clock.sleep('1s')
    }
    await cluster.clock.sleep('5s')
    await start('blocker', 4, 1)
    await start('old', WAITERS, 5)
    await start('urgent', URGENT, 1)
    unblock()
    await cluster.clock.sleep('2s')
    const executing = began.splice(0)
    expect(executing.length).toBeGreaterThan(0)
    expect(executing.length).toBeLessThanOrEqual(URGENT)
    const countOpen = async () => {
      await cluster.clock.sleep('5s')
      const { running, stuck } = await app.listRuns({ workflow: job }).counts()
      return running + stuck
    }
    await body({ ...fixture, began, countOpen })
  })
}

const openRuns = (app: App, limit?: number): RunList => app.listRuns({ workflow: 'job', status: 'running', limit })

describe.each(['cancel', 'terminate'] as const)('a bulk %s', (verb) => {
  it.each(Object.keys(WAITS) as Wait[])('starts no run that waits for %s', (wait) =>
    withBacklog(wait, async ({ app, began, countOpen }) => {
      expect(await openRuns(app)[verb]()).toBe(WAITERS + URGENT)
      expect(await countOpen()).toBe(0)
      expect(began).toEqual([])
    }),
  )

  describe.each<Wait>(['one of several limits', 'a limit, and then a slot'])('of runs that wait for %s', (wait) => {
    it('starts none of the runs that its limit selects', () =>
      withBacklog(wait, async ({ app, began, countOpen }) => {
        const selected = (await Array.fromAsync(openRuns(app, WAITERS))).map(({ id }) => id)
        expect(await openRuns(app, WAITERS)[verb]()).toBe(WAITERS)
        expect(await countOpen()).toBe(URGENT)
        expect(began.filter((id) => selected.includes(id))).toEqual([])
      }))

    it('starts none if it is interrupted and repeated', () =>
      withBacklog(wait, async ({ app, cluster, began, countOpen }) => {
        const operator = await cluster.host({ name: 'test', modules: [] })
        void errorOf(openRuns(operator)[verb]())
        while ((await openRuns(app).counts()).running === WAITERS + URGENT) await cluster.clock.sleep(1)
        operator.crash()
        const remaining = await countOpen()
        expect(remaining).toBeGreaterThan(0)
        expect(await openRuns(app)[verb]()).toBe(remaining)
        expect(await countOpen()).toBe(0)
        expect(began).toEqual([])
      }))
  })
})

it.each<Wait>(["a run's limit", "a task's limit", 'a slot of a task'])(
  'after the hosts were down, a bulk cancel under a pause starts no run that waits for %s',
  (wait) =>
    withBacklog(wait, async ({ app, cluster, hosts, began, countOpen }) => {
      const context = { db: cluster.db, clock: (app as SimHost).process.clock, app: 'test' }
      for (const host of hosts) host.crash()
      await cluster.clock.sleep('1m')
      await pauseApp(context)
      await hosts[0]!.restart()
      expect(await openRuns(app).cancel()).toBe(WAITERS + URGENT)
      await resumeApp(context)
      await cluster.clock.sleep('1m')
      expect(await countOpen()).toBe(0)
      expect(began).toEqual([])
    }),
)

it('a bulk terminate leaves the holders while runs that may wait for them cannot be reached', () =>
  withBacklog("a run's limit", async ({ app, cluster, hosts, began, countOpen }) => {
    const operator = await cluster.app({ name: 'test', timeout: '200ms' })
    hosts[0]!.pause()
    expect(await errorOf(openRuns(operator).terminate())).toMatch(/may remain/)
    hosts[0]!.resume()
    expect(await countOpen()).toBeGreaterThan(0)
    expect(began).toEqual([])
    await openRuns(app).terminate()
    expect(await countOpen()).toBe(0)
  }))

it('a bulk terminate ends runs that wait for each other', () => {
  const work: Work = ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', () => resolve()))
  const [left, right] = [limit('left', { concurrency: 1 }), limit('right', { concurrency: 1 })]
  const job = workflow('job', { shards }, async (ctx, isLeft: boolean) => {
    const [own, other] = isLeft ? [left, right] : [right, left]
    const holding = ctx.step('hold', { limit: own }, (step) => work(step, ''))
    await ctx.sleep('until both hold', '1s')
    await Promise.all([holding, ctx.step('wait', { limit: other }, () => {})])
  })
  return scenario({ modules: [job] }, async ({ app, cluster }) => {
    await Promise.all([app.start(job, true), app.start(job, false)])
    await cluster.clock.sleep('2s')
    expect(await openRuns(app).terminate()).toBe(2)
  })
})
