import { fn, type Occurrence, schedule } from '../../../src/app/index.js'
import { readSchedules } from '../../../src/app/runtime/storage/inspect/schedules.js'
import { EPOCH_MS } from '../../../src/testing/simulator/world/process.js'
import { injectFaults } from './faults.js'
import { SETTINGS } from './model.js'
import { APP, type Platform } from './platform.js'

/** Three occurrences in a row, and then enough time for the app to go to sleep. */
const CRON = '0,2,4 */4 * * * *'
const PERIOD_MS = 240_000
const OFFSETS_MS = [0, 2_000, 4_000]

/**
 * Without any call, each occurrence gets exactly one run: late after an outage and faults, and on time in an app that
 * sleeps. A release without the schedule deletes it.
 */
export async function scheduledRuns(platform: Platform): Promise<void> {
  const { cluster, random } = platform
  const runs = new Map<string, number>()
  const tick = fn(
    'tick',
    { shards: 2 },
    (ctx, { scheduledAt }: Occurrence) => void runs.set(ctx.idempotencyKey, scheduledAt),
  )
  const burst = schedule('burst', { cron: CRON, catchUp: 'all', overlap: 'allow' }, tick)
  const sleepUntil = (atMs: number) => platform.sleep(Math.max(0, atMs - EPOCH_MS - cluster.nowMs))
  const checkBurst = (firstMs: number) => {
    const offsets = [...runs.values()].map((atMs) => atMs - firstMs).filter((offset) => offset >= 0)
    platform.check(
      offsets.sort((a, b) => a - b).join() === OFFSETS_MS.join(),
      `a schedule had runs for [${offsets}], not for [${OFFSETS_MS}]`,
    )
  }
  await platform.deploy({ settings: SETTINGS, load: () => [tick, burst] })
  const firstMs = Math.ceil((EPOCH_MS + cluster.nowMs + 5_000) / PERIOD_MS) * PERIOD_MS

  await sleepUntil(firstMs + random.pick([-3_000, random.between(0, 100)]))
  for (const machine of platform.machines) machine.crash()
  await sleepUntil(firstMs + 5_000)
  await platform.addMachine()
  await injectFaults(platform, () => EPOCH_MS + cluster.nowMs < firstMs + 15_000)
  await sleepUntil(firstMs + 90_000)
  await platform.untilAsleep()
  checkBurst(firstMs)

  await sleepUntil(firstMs + PERIOD_MS + 10_000)
  checkBurst(firstMs + PERIOD_MS)
  const [status] = await readSchedules(platform.db, APP)
  platform.check(
    status!.started === runs.size && status!.skipped + status!.failed === 0,
    `${runs.size} runs were counted as ${JSON.stringify(status)}`,
  )

  await platform.deploy({ settings: SETTINGS, load: () => [tick] })
  platform.check((await readSchedules(platform.db, APP)).length === 0, 'a schedule has outlived its release')
}
