import { describe, expect, it } from 'vitest'
import { task } from '../../../src/app/index.js'
import { deploy, rollback, setStopped } from '../../../src/platform/deploy/operations.js'
import { intercept } from '../../sim/serverless/machine.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { type Platform, withRunner } from '../../sim/serverless/platform.js'

const program = (migrateMs: number) => ({ settings: SETTINGS, load: () => [task('a', () => {})], migrateMs })
const running = ({ machines }: Platform) => machines.reduce((sum, { migrations }) => sum + migrations.running, 0)

/** Starts a deploy, and waits until its hook runs. `freeze` suspends the deployer, by default for ever. */
async function startMigration(platform: Platform, migrateMs: number) {
  let frozen: Promise<void> | undefined
  const context = { ...platform.context(), db: intercept(platform.db, () => frozen), timeoutMs: 20_000 }
  const outcome = deploy(context, platform.bundle(program(migrateMs)), { migrateTimeout: 90_000 }).then(
    () => 'activated',
    String,
  )
  await platform.until('the hook runs', () => running(platform) === 1)
  const freeze = (until = new Promise<void>(() => {})) => {
    frozen = until
  }
  return { outcome, freeze }
}

describe('a migrate hook', () => {
  it('runs once while its app sleeps or is stopped, and not for a rollback', () =>
    withRunner(async (platform, { migrations }) => {
      await platform.deploy(program(1_000))
      const { outcome } = await startMigration(platform, 50_000)
      await platform.untilAsleep()
      await setStopped(platform.context(), true)
      expect([running(platform), await outcome]).toEqual([1, 'activated'])
      await rollback(platform.context())
      expect(migrations).toEqual({ started: 2, running: 0 })
    }))

  it('is stopped after its timeout', () =>
    withRunner(async (platform) => {
      const { outcome } = await startMigration(platform, Number.POSITIVE_INFINITY)
      expect(await outcome).toContain('deploy with a longer --migrate-timeout')
      await platform.until('the hook is stopped', () => running(platform) === 0, 2_000)
    }))

  it('is stopped if its deployer falls silent', () =>
    withRunner(async (platform) => {
      const { outcome, freeze } = await startMigration(platform, Number.POSITIVE_INFINITY)
      freeze(platform.sleep(40_000))
      await platform.until('the hook is stopped', () => running(platform) === 0, 35_000)
      expect(await outcome).toContain('the deploy sent no heartbeat for 30 s')
    }))

  it('of a killed deploy is not run by a runner that starts later', () =>
    withRunner(async (platform, first) => {
      const { freeze } = await startMigration(platform, 10_000)
      freeze()
      first.crash()
      await platform.sleep(35_000)
      const second = await platform.addMachine()
      await platform.sleep(10_000)
      expect(second.migrations.started).toBe(0)
    }))

  it('moves with the scaler when runners join', () =>
    withRunner(async (platform, first) => {
      const { outcome } = await startMigration(platform, 40_000)
      while (!platform.machines.some((each) => each !== first && each.migrations.started > 0)) {
        await platform.addMachine()
        await platform.sleep(500)
      }
      await platform.sleep(5_000)
      expect([running(platform), await outcome]).toEqual([1, 'activated'])
    }))

  it('starts again on another runner if its own dies', () =>
    withRunner(async (platform, first) => {
      const { outcome } = await startMigration(platform, 5_000)
      first.crash()
      const second = await platform.addMachine()
      expect([await outcome, second.migrations.started]).toEqual(['activated', 1])
    }))

  it('is stopped by a runner that is cut off, which does not fail the deploy', () =>
    withRunner(async (platform, machine) => {
      const { outcome } = await startMigration(platform, 40_000)
      const heal = machine.partition()
      await platform.until('the hook is stopped', () => running(platform) === 0, 35_000)
      heal()
      expect([await outcome, machine.migrations.started]).toEqual(['activated', 2])
    }))
})
