// How deploys treat the runners and releases of earlier versions.
import { expect, it } from 'vitest'
import * as appSdk from '../../../src/app/index.js'
import type { Holdfast } from '../../../src/client/index.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { rollback } from '../../../src/platform/deploy/operations.js'
import type { RunnerRow } from '../../../src/platform/deploy/rows.js'
import { Model, SETTINGS } from '../../sim/serverless/model.js'
import { APP, withRunner } from '../../sim/serverless/platform.js'

function program() {
  const model = { shards: 1, initialState: () => ({}), events: { touched() {} } }
  const cart = appSdk.entity('cart', model, { commands: { touch: (ctx) => ctx.emit('touched') } })
  return { settings: SETTINGS, load: () => [cart] }
}

async function setLibraryVersion(db: Holdfast, release: number, libraryVersion: string): Promise<void> {
  const key = deployKeys.manifest(APP, release)
  const { manifest } = (await db.get<{ manifest: object }>(key))!
  await db.put(key, { manifest: { ...manifest, libraryVersion } })
}

it('refuses a deploy while a runner of an earlier minor version could be given its hosts', () =>
  withRunner(async (platform) => {
    await platform.addMachine({ name: 'old' })
    const row = (await platform.db.get<RunnerRow>(deployKeys.runner('old')))!
    await platform.db.put(deployKeys.runner('old'), { ...row, libraryVersion: '0.7.0' })
    await expect(platform.deploy(program())).rejects.toThrow(/older than Holdfast \S+: old; upgrade the runners/)
  }))

it('refuses a rollback to a release from before 0.7.0', () =>
  withRunner(async (platform) => {
    await platform.deploy(program())
    await setLibraryVersion(platform.db, 1, '0.6')
    await platform.deploy(program())
    await expect(rollback(platform.context())).rejects.toThrow(/Holdfast 0\.6, .*deploy it again/)
  }))

it('says how to finish the runs whose task is only in a release that the upgraded runner cannot load', () =>
  withRunner(async (platform) => {
    const model = new Model(platform.cluster)
    const [first, second] = [model.program(), model.program({ taskVersion: 2 })]
    let isUpgraded = false
    await platform.deploy({
      ...first,
      load(runtime) {
        if (isUpgraded) throw new Error('expose needs authorize')
        return first.load(runtime)
      },
    })
    const run = await (await platform.addCaller()).start('approval')
    await platform.deploy(second)
    isUpgraded = true
    await run.signal('go')
    await platform.until('the old release crashes', async () => (await platform.status()).state === 'crashing')
    const { reason } = await platform.status()
    expect(reason).toMatch(/release 1 .*open runs need approve@1.*export/)
    expect(reason).not.toContain('rollback')

    const oldTask = appSdk.task('approve', { version: 1 }, () => 1)
    await platform.deploy({ ...second, load: (runtime) => [...second.load(runtime), oldTask] })
    expect(await run.result()).toBe(1)
  }))
