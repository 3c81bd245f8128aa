// What deploys do during and after an upgrade from 0.2.0. `npm run jepsen -- upgrade-app` runs the real release.
import { expect, it } from 'vitest'
import * as appSdk from '../../../src/app/index.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { deploy } from '../../../src/platform/deploy/operations.js'
import type { RunnerRow } from '../../../src/platform/deploy/rows.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { withRunner } from '../../sim/serverless/platform.js'

function program(version: number, settings = SETTINGS) {
  const model = { shards: 1, version, initialState: () => ({}), events: { touched() {} } }
  const cart = appSdk.entity('cart', model, { commands: { touch: (ctx) => ctx.emit('touched') } })
  return { settings, load: () => [cart] }
}

it('refuses a deploy while a runner of 0.2.0 could be given its hosts', () =>
  withRunner(async (platform) => {
    await platform.addMachine({ name: 'old' })
    const { libraryVersion: _, ...row } = (await platform.db.get<RunnerRow>(deployKeys.runner('old')))!
    await platform.db.put(deployKeys.runner('old'), row)
    await expect(platform.deploy(program(1))).rejects.toThrow(/older than Holdfast [\d.]+: old; upgrade the runners/)
  }))

it('says that a release of 0.2.0 must be deployed again if its hosts crash', () =>
  withRunner(async (platform) => {
    const bundle = platform.bundle(program(1, { ...SETTINGS, minHosts: 1 }))
    await deploy(platform.context(), { ...bundle, libraryVersion: '0.2.0' })
    for (const child of platform.children()) child.kill('boom')
    await platform.until('it crashes', async () => (await platform.status()).state === 'crashing')
    expect((await platform.status()).reason).toMatch(/deployed with Holdfast 0\.2\.0\. .*deploy it again/)
  }))
