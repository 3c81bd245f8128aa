import { describe, expect, it } from 'vitest'
import { type App, graph, type Run, type TaskContext, type TaskOptions, task } from '../../../../src/app/index.js'
import type { SimulatedAppOptions, SimulatedCluster, SimulatedHost } from '../../../../src/testing/index.js'
import { scenario, upTo } from '../entities/fixtures.js'

const declared = (version: number) => task('nap', { version }, (_, _ms: number) => '')
const naps = graph('naps', { shards: 4 }, (w, { ms, version = 1 }: { ms: number; version?: number }) =>
  w.run(declared(version), ms),
)

interface Fixture {
  readonly cluster: SimulatedCluster
  readonly app: App
  readonly hosts: readonly SimulatedHost[]
  readonly calls: { readonly worker: string; readonly atMs: number; readonly context: TaskContext }[]
  /** Starts a host that has only the task, which sleeps and then returns `name`. */
  worker(name: string, options?: TaskOptions): Promise<SimulatedHost>
}

function withWorkers(
  options: { hosts?: number } & Pick<SimulatedAppOptions, 'limits'>,
  body: (fixture: Fixture) => Promise<void>,
) {
  return scenario({ modules: [naps], ...options }, (fixture) => {
    const { cluster } = fixture
    const calls: Fixture['calls'] = []
    const worker: Fixture['worker'] = async (name, settings = {}) => {
      const nap = task('nap', settings, async (context, ms: number) => {
        calls.push({ worker: name, atMs: cluster.clock.nowMs(), context })
        await cluster.clock.sleep(ms)
        return name
      })
      const host = await cluster.host({ name: 'test', modules: [nap] })
      await cluster.clock.sleep(500)
      return host
    }
    return body({ ...fixture, calls, worker })
  })
}

const steps = async (run: Run) => (await run.history()).map(({ type }) => type).join(' ')

describe('a task', () => {
  it.each([
    ['crash', 100, 'started reassigned completed'],
    ['pause', 30_500, 'started reassigned completed'],
    ['close', 8_200, 'started interrupted reassigned completed'],
  ] as const)(
    'restarts elsewhere after a %s of its worker within %i ms, with the same idempotency key',
    (fault, withinMs, history) =>
      withWorkers({}, async ({ app, calls, cluster, worker }) => {
        const first = await worker('first', { maxAttempts: 1 })
        const run = await app.start(naps, { ms: 10_000 })
        await worker('second', { maxAttempts: 1 })
        const faultMs = cluster.clock.nowMs()
        await first[fault]()
        expect(await run.result({ timeout: '1m' })).toBe('second')
        expect(calls[1]!.atMs - faultMs).toBeLessThan(withinMs)
        expect(calls[1]!.context.idempotencyKey).toBe(calls[0]!.context.idempotencyKey)
        expect(await steps(run)).toBe(history)
      }),
  )

  it('survives a restart of the owner of its run, and can be aborted by the new owner', () =>
    withWorkers({}, async ({ app, calls, cluster, hosts, worker }) => {
      await worker('first')
      const [kept, terminated] = [await app.start(naps, { ms: 4_000 }), await app.start(naps, { ms: 4_000 })]
      await worker('second')
      await hosts[0]!.restart()
      await cluster.clock.sleep(1_000)
      await terminated.terminate()
      expect(await kept.result()).toBe('first')
      await cluster.clock.sleep(500)
      expect(calls.map(({ context }) => context.signal.aborted)).toEqual([false, true])
      expect([await steps(kept), await steps(terminated)]).toEqual([
        'started completed',
        'started terminated discarded',
      ])
    }))

  it('makes its run stuck until a worker has the required version', () =>
    withWorkers({}, async ({ app, cluster, worker }) => {
      await worker('new', { version: 2 })
      const old = await app.start(naps, { ms: 1 })
      expect(await (await app.start(naps, { ms: 1, version: 2 })).result()).toBe('new')
      await cluster.clock.sleep(11_000)
      expect(await app.listRuns({ workflow: naps }).counts()).toMatchObject({ stuck: 1, requiredTasks: { 'nap@1': 1 } })
      expect((await old.describe()).steps[0]!.error).toMatch(/no worker for task nap@1/)
      await worker('old')
      expect(await old.result()).toBe('old')
    }))

  it('is not dispatched by an owner that was paused while the run was terminated', () =>
    withWorkers({}, async ({ app, calls, cluster, hosts, worker }) => {
      const run = await app.start(naps, { ms: 1 })
      hosts[0]!.pause()
      await cluster.host({ name: 'test', modules: [naps] })
      await run.terminate()
      await worker('late')
      hosts[0]!.resume()
      await cluster.clock.sleep(3_000)
      expect(calls).toEqual([])
    }))
})

describe('a worker', () => {
  it('enforces concurrency across owners, and does not let a busy fairness key starve a small one', () =>
    withWorkers({ hosts: 2 }, async ({ app, calls, hosts, worker }) => {
      const start = (fairnessKey: string, count: number) =>
        Promise.all(upTo(count).map(() => app.start(naps, { ms: 200 }, { fairnessKey })))
      await worker('only', { concurrencyPerHost: 4 })
      await start('large', 600)
      for (const isTakenOver of [false, true]) {
        const small = await start('small', 10)
        const before = calls.length
        if (isTakenOver) hosts[0]!.crash()
        await Promise.all(small.map((run) => run.result()))
        expect(calls.length - before).toBeLessThan(45)
      }
      expect(Math.min(...calls.slice(4).map(({ atMs }, at) => atMs - calls[at]!.atMs))).toBeGreaterThanOrEqual(199)
    }))
})
