// After a machine has died, the other runners take over, and the app looks healthy although it has no spare any more.
import { expect, it } from 'vitest'
import { fn } from '../../../src/app/index.js'
import { readAppHealth } from '../../../src/platform/deploy/health.js'
import { readAppStatus } from '../../../src/platform/deploy/status.js'
import type { Machine } from '../../sim/serverless/machine.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../../sim/serverless/platform.js'

const PROGRAM = {
  settings: { ...SETTINGS, minHosts: 2, maxHosts: 2 },
  load: () => [fn('greet', { shards: 1 }, () => 'hi')],
}

type Disturbance = (platform: Platform, machine: Machine) => Promise<unknown>

function afterDisturbing(disturb: Disturbance, check: (platform: Platform) => Promise<void>): Promise<void> {
  return withRunner(async (platform) => {
    const machine = await platform.addMachine({ name: 'second' })
    await platform.deploy(PROGRAM)
    await platform.sleep(30_000)
    expect(machine.children.size).toBe(1)
    await disturb(platform, machine)
    await platform.sleep(20_000)
    await check(platform)
  })
}

async function problemsOf({ db, clock }: Platform) {
  return (await readAppHealth({ db, nowMs: clock.wallMs(), mayRead: async () => true }, APP)).problems
}

const crash: Disturbance = async (_, machine) => machine.crash()

const crashAndRestartAfter =
  (ms: number): Disturbance =>
  async (platform, machine) => {
    machine.crash()
    await platform.sleep(ms)
    await platform.addMachine()
  }

it.each<[string, Disturbance]>([
  ['has crashed', crash],
  ['is cut off', async (_, machine) => machine.partition()],
])('a runner that %s is reported by its name', (_, disturb) =>
  afterDisturbing(disturb, async (platform) => {
    const cause = expect.stringContaining('the runner second stopped answering')
    expect(await problemsOf(platform)).toMatchObject([{ kind: 'lostRunner', cause }])
  }),
)

it.each<[string, Disturbance]>([
  ['was shut down', (_, machine) => machine.close()],
  ['was restarted before it expired', crashAndRestartAfter(1_000)],
  ['was replaced later', crashAndRestartAfter(60_000)],
  [
    'was cut off, and has returned',
    async (platform, machine) => {
      const heal = machine.partition()
      await platform.sleep(20_000)
      heal()
    },
  ],
])('a runner that %s is not reported', (_, disturb) =>
  afterDisturbing(disturb, async (platform) => {
    expect(await problemsOf(platform)).toEqual([])
  }),
)

it('a lost runner is forgotten after a day', () =>
  afterDisturbing(crash, async ({ db, clock }) => {
    const lossAfter = async (hours: number) =>
      (await readAppStatus(db, APP, clock.wallMs() + hours * 3_600_000)).lostRunner
    expect([await lossAfter(23), await lossAfter(25)]).toMatchObject([{ name: 'second' }, null])
  }))
