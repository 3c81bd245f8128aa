// What deploys do during and after an upgrade from 0.2.0. `npm run jepsen -- upgrade-app` runs the real release.
import { expect, it } from 'vitest'
import * as appSdk from '../../../src/app/index.js'
import { keys, type ShardRecord } from '../../../src/app/model/entity/rows.js'
import * as storeSdk from '../../../src/client/index.js'
import * as tablesSdk from '../../../src/client/tables/index.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { deploy } from '../../../src/platform/deploy/operations.js'
import type { RunnerRow } from '../../../src/platform/deploy/rows.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, withRunner } from '../../sim/serverless/platform.js'

function program(version: number, settings = SETTINGS) {
  const model = { shards: 1, version, initialState: () => ({}), events: { touched() {} } }
  const cart = appSdk.entity('cart', model, { commands: { touch: (ctx) => ctx.emit('touched') } })
  return { settings, load: () => [cart] }
}

it.each([
  ['holdfast', storeSdk, 'ConditionFailedError HoldfastError connect errorCodes initCluster'],
  ['holdfast/tables', tablesSdk, 'UniqueViolationError table'],
  ['holdfast/app', appSdk, 'NonRetryableError RejectedError RetryAfter SkipBranch applyPatch cloneValue toMermaid'],
  ['holdfast/app', appSdk, 'check consumer createApp defineApp entity expose fn schedule task workflow'],
])("%s has the names that a release of 0.2.0 imports from the runner's copy", (_, sdk, names) => {
  expect(Object.keys(sdk)).toEqual(expect.arrayContaining(names.split(' ')))
})

it('refuses a deploy while a runner of 0.2.0 could be given its hosts', () =>
  withRunner(async (platform) => {
    await platform.addMachine({ name: 'old' })
    const { libraryVersion: _, ...row } = (await platform.db.get<RunnerRow>(deployKeys.runner('old')))!
    await platform.db.put(deployKeys.runner('old'), row)
    await expect(platform.deploy(program(1))).rejects.toThrow(/older than Holdfast [\d.]+: old; upgrade the runners/)
  }))

it('refuses a higher version until the hosts have converted the logs of 0.2.0', () =>
  withRunner(async (platform) => {
    await platform.deploy(program(1))
    await (await platform.addCaller()).entity('cart', 'a').touch!()
    await platform.untilAsleep(300_000)
    const key = keys.shardRecord([APP, 'cart', 0])
    const { hasDeltas: _, ...record } = (await platform.db.get<ShardRecord>(key))!
    await platform.db.put(key, record)
    const raise = () => platform.deploy(program(2), { raiseVersion: true })
    await expect(raise()).rejects.toThrow('still have events of Holdfast 0.2.0')

    await platform.deploy(program(1, { ...SETTINGS, minHosts: 1 }))
    await platform.sleep(180_000)
    expect(await raise()).toMatchObject({ release: 4 })
  }))

it('says that a release of 0.2.0 must be deployed again if its hosts crash', () =>
  withRunner(async (platform) => {
    const bundle = platform.bundle(program(1, { ...SETTINGS, minHosts: 1 }))
    await deploy(platform.context(), { ...bundle, libraryVersion: '0.2.0' })
    for (const child of platform.children()) child.kill('boom')
    await platform.until('it crashes', async () => (await platform.status()).state === 'crashing')
    expect((await platform.status()).reason).toMatch(/deployed with Holdfast 0\.2\.0\. .*deploy it again/)
  }))
