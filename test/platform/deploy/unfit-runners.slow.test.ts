// Runners that are too old for one app, or whose files were replaced, must not make things worse.
import { expect, it } from 'vitest'
import { deployKeys, type HomeRow } from '../../../src/common/base/app-keys.js'
import { APP_FORMAT, LIBRARY_VERSION } from '../../../src/common/base/library.js'
import { deploy, rollback, updateEnv } from '../../../src/platform/deploy/operations.js'
import { EMPTY_PLAN, EMPTY_SPEC } from '../../../src/platform/deploy/rows.js'
import { readAppRunners } from '../../../src/platform/deploy/waiting.js'
import { planRollback } from '../../../src/platform/runner/rollback.js'
import { errorOf, List } from '../../app/runtime/entities/fixtures.js'
import type { Machine, Program } from '../../sim/serverless/machine.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../../sim/serverless/platform.js'

const NEXT_RUNNER = { libraryVersion: '99.0.0' }
const program = (minHosts: number): Program => ({ settings: { ...SETTINGS, minHosts }, load: () => [List] })

/** Deploys release 2 with the next version, and then undoes the upgrade as the guide says. Returns that release. */
async function upgradeAndGoBack(platform: Platform, upgraded: Machine) {
  await platform.deploy(program(1))
  const newer = await deploy(platform.context(), { ...platform.bundle(program(1)), ...NEXT_RUNNER })
  await rollback(platform.context())
  await platform.addMachine({ libraryVersion: LIBRARY_VERSION })
  await upgraded.close()
  return newer
}

it('a rollback to a release that no runner can run is refused, and the app stays ready', () =>
  withRunner(async (platform, upgraded) => {
    await upgradeAndGoBack(platform, upgraded)
    expect(await errorOf(rollback(platform.context(), 2))).toMatch(/^FAILED_PRECONDITION: .*all runners .* are older/)
    expect((await platform.machines[0]!.started).whyNotReady(APP)).toBeNull()
  }, NEXT_RUNNER))

it('a rollback is not held up by one old runner', () =>
  withRunner(async (platform) => {
    for (const _ of [1, 2]) await deploy(platform.context(), { ...platform.bundle(program(1)), ...NEXT_RUNNER })
    await platform.addMachine()
    expect(await rollback(platform.context())).toMatchObject({ release: 1 })
  }, NEXT_RUNNER))

it('a crashing release is not rolled back to one that no runner can run', () =>
  withRunner(async (platform, upgraded) => {
    const { manifest } = await upgradeAndGoBack(platform, upgraded)
    const failure = { generation: 2, release: 3, error: 'boom', at: 0, rolledBackTo: null, obstacle: null }
    const plan = { ...EMPTY_PLAN, generation: 2, served: 1, healthyRelease: 2 }
    const runners = await readAppRunners(platform.context())
    const failed = { spec: EMPTY_SPEC, plan, failure, manifests: new Map([[2, manifest]]), runners }
    expect((await planRollback(platform.context(), failed)).failure).toMatchObject({
      rolledBackTo: null,
      obstacle: expect.stringContaining('are older'),
    })
  }, NEXT_RUNNER))

it('an app that forges its format does not take the second host from other apps', () =>
  withRunner(async (platform) => {
    await platform.addMachine()
    await platform.deploy(program(1), { app: 'blog' })
    const home = await platform.db.get<HomeRow>(deployKeys.home('blog'))
    await platform.db.put(deployKeys.home('blog'), { ...home, format: APP_FORMAT + 1 })
    await platform.sleep(2_000)
    for (const child of platform.children('blog')) child.kill('it was killed')
    await platform.sleep(10_000)
    await platform.deploy(program(1))
    await platform.sleep(20_000)
    expect([platform.children('blog').length, platform.children(APP).length]).toEqual([0, 2])
  }))

it('runners whose files were replaced stop no host to make room for one that they cannot start', () =>
  withRunner(async (platform) => {
    await platform.addMachine()
    await platform.deploy(program(2))
    await platform.sleep(10_000)
    for (const machine of platform.machines) machine.isReplaced = true
    await platform.sleep(5_000)
    await errorOf(updateEnv(platform.context(), { COLOR: { value: 'red' } }))
    await platform.sleep(20_000)
    expect(platform.children(APP)).toHaveLength(2)
  }))
