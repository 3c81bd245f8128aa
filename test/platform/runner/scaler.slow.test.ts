import { expect, it } from 'vitest'
import { fn } from '../../../src/app/index.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, withRunner } from '../../sim/serverless/platform.js'

const program = { settings: SETTINGS, load: () => [fn('greet', { shards: 1 }, () => 'hi')] }

it('a scaler plans no second host while the first one is starting', () =>
  withRunner(async (platform) => {
    const deployed = platform.deploy(program)
    await platform.until('a host is planned', () => platform.plans.get(APP)?.hosts.length)
    await platform.sleep(200)
    expect(platform.plans.get(APP)?.lastHostId).toBe(1)
    await deployed
  }))

it('a scaler does not overwrite a plan that another has written meanwhile', () =>
  withRunner(async (platform, machine) => {
    await platform.deploy(program)
    await platform.untilAsleep()
    machine.beforeCall = (method, operations) => {
      if (method !== 'batch' || !JSON.stringify(operations).includes('lastHostId')) return undefined
      machine.beforeCall = () => {}
      return platform.db.put(deployKeys.plan(APP), { ...platform.plans.get(APP), lastHostId: 10 })
    }
    const app = await platform.addCaller()
    await app.invoke('greet', null)
    expect(platform.plans.get(APP)?.hosts).toMatchObject([{ id: 11 }])
  }))
