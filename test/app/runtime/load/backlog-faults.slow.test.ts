// Hosts with tiny windows forget most of their queues, while they crash, pause and disagree about the time.
// HOLDFAST_SEED=1000 starts the seeds there.
import { expect, it, onTestFinished, vi } from 'vitest'
import { task, workflow } from '../../../../src/app/index.js'
import { LaneBacklog } from '../../../../src/app/runtime/drivers/runs/lane-backlog.js'
import { toLeveledLogger } from '../../../../src/common/base/logger.js'
import { silentLogger } from '../../../../src/common/base/ports.js'
import { type SimulatedCluster, type SimulatedHost, simulate } from '../../../../src/testing/index.js'
import { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import { sampleSeeds } from '../../../support/cases.js'
import { upTo } from '../entities/fixtures.js'

const FIRST_SEED = Number(process.env.HOLDFAST_SEED ?? 1)
const SEEDS = upTo(10).map((n) => FIRST_SEED + n - 1)
const ROUNDS = 4
const RUNS_PER_ROUND = 12

function shopOf({ clock }: SimulatedCluster, random: SeededRandom) {
  const charged = new Set<string>()
  const refunded = new Set<string>()
  const charge = task('charge', { concurrencyPerHost: 1 }, async (ctx) => {
    charged.add(ctx.runId)
    await clock.sleep(random.between(0, 600))
  })
  const mail = task('mail', { concurrencyPerHost: 1 }, () => clock.sleep(random.between(0, 200)))
  const refund = task('refund', (ctx, outcome: { status: string }) => {
    // A step that has 'failed' is known to have had no effect.
    if (outcome.status !== 'failed') refunded.add(ctx.runId)
  })
  const order = workflow('order', { shards: 2, concurrencyPerHost: 2 }, async (ctx) => {
    await Promise.all([ctx.run(charge).compensate((undo) => undo.run(refund)), ctx.run(mail), ctx.run(mail)])
  })
  return { order, modules: [order, charge, mail, refund], charged, refunded }
}

async function injectFault(host: SimulatedHost, { clock }: SimulatedCluster, random: SeededRandom): Promise<void> {
  const fault = random.pick(['crash', 'crash', 'pause', 'none'])
  if (fault === 'crash') {
    host.crash()
    await clock.sleep(random.between(0, 800))
    await host.restart()
  } else if (fault === 'pause') {
    host.pause()
    await clock.sleep(random.between(0, 3_000))
    host.resume()
  }
  host.skewClock(random.between(0, 1_500))
}

it.each(sampleSeeds(SEEDS))(
  'every forgotten run ends, and every cancelled charge is refunded (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed)
    const cluster = simulate({ seed, nodes: 1, logger: toLeveledLogger(silentLogger) })
    const { order, modules, charged, refunded } = shopOf(cluster, random.fork('tasks'))
    const limits = {
      pendingTasksMax: random.pick([1, 1, 20]),
      bufferedIndexEntriesMax: random.pick([0, 3, 128]),
      recentCallsMs: 150,
    }
    const fairnessKeys = random.pick([1, 3, 100])
    const forget = vi.spyOn(LaneBacklog.prototype, 'forget')
    onTestFinished(() => forget.mockRestore())

    const run = async () => {
      const addHost = () =>
        cluster.host({ name: 'test', modules, limits, checkReplay: false, taskLivenessTimeout: '2s' })
      const hosts = [await addHost(), await addHost()]
      const app = await cluster.app({ name: 'test', timeout: '1m' })
      const ids: string[] = []
      const start = async () => {
        const fairnessKey = `key${random.between(1, fairnessKeys)}`
        const { id } = await app.start(order, undefined, { fairnessKey, priority: random.pick([2, 3] as const) })
        ids.push(id)
      }
      for (const _ of upTo(ROUNDS)) {
        await Promise.all(upTo(RUNS_PER_ROUND).map(start))
        await cluster.clock.sleep(random.between(300, 1_000))
        const cancellations = upTo(3).map(() => app.getRun(order, random.pick(ids)).cancel())
        await Promise.allSettled([...cancellations, injectFault(random.pick(hosts), cluster, random)])
      }

      // Counting loads no run, which would hide one that its owner has lost.
      const counts = () => app.listRuns({ workflow: order }).counts()
      const untilMs = app.nowMs() + 60_000
      const drain = async () => {
        while ((await counts()).running > 0 && app.nowMs() < untilMs) await cluster.clock.sleep('1s')
      }
      await drain()
      // A paused host may finish a charge after its refund. Such a run, and no other, waits for an operator's retry.
      for (const { id } of await Array.fromAsync(app.listRuns({ workflow: order, status: 'stuck' }))) {
        const stuck = app.getRun(order, id)
        expect((await stuck.describe()).stuckOn?.error).toContain('charge succeeded after it had been given up')
        refunded.delete(id)
        await stuck.retry('refund')
      }
      await drain()
      const { completed, cancelled } = await counts()
      expect(completed + cancelled).toBe(ids.length)
      for await (const { id } of app.listRuns({ workflow: order, status: 'cancelled' }))
        if (charged.has(id)) expect(refunded).toContain(id)
    }
    await cluster.run(run, { timeout: '10m' })
    await cluster.verify()
    expect(forget).toHaveBeenCalled()
  },
)
