import { describe, expect, it } from 'vitest'
import { fn } from '../../../src/app/index.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import { Permissions } from '../../../src/common/access/permissions.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import type { Plan } from '../../../src/platform/deploy/rows.js'
import { readSpec } from '../../../src/platform/deploy/spec.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../../sim/serverless/platform.js'

const settings = { ...SETTINGS, idleTimeoutMs: 30_000 }
const PROGRAM = { settings, load: () => [fn('greet', { shards: 1 }, () => 'hi')] }

describe('a runner of all apps', () => {
  async function readableRows({ db }: Platform, permission: string): Promise<string> {
    const { entries } = await db.scanPage({ prefix: deployKeys.runner().slice(0, 1) })
    return JSON.stringify(entries.filter(({ key }) => new Permissions([permission]).allowsKey('read', encodeKey(key))))
  }

  it.each([
    ['inspect:wiki/*', false],
    ['runner:wiki', false],
    ['inspect:shop/*', true],
  ])("shows the details of the shop's hosts to %s: %s", (permission, isShown) =>
    withRunner(async (platform) => {
      await platform.deploy(PROGRAM)
      const [host] = (await platform.status()).hosts
      expect(host!.load).not.toBeNull()
      expect((await readableRows(platform, permission)).includes(host!.httpAddress!)).toBe(isShown)
    }),
  )

  it.each(['sleep', 'crash', 'close'] as const)('leaves no row of an app behind after a %s', (end) =>
    withRunner(async (platform, machine) => {
      await platform.deploy(PROGRAM)
      await platform.addMachine({ memoryMb: 1 })
      await (end === 'sleep' ? platform.untilAsleep(60_000) : machine[end]())
      await platform.sleep(10_000)
      expect(await readableRows(platform, 'admin')).not.toContain('appHeartbeats')
    }),
  )
})

describe('a forged plan', () => {
  async function forge(platform: Platform, change: Partial<Plan>): Promise<void> {
    await platform.db.put(deployKeys.plan(APP), { ...platform.plans.get(APP), ...change })
    await platform.sleep(10_000)
  }

  it.each([
    ['rolls back to a release that has been active', { release: 2, rolledBackTo: 1 }, [1, 2]],
    ['does not activate a refused release', { release: 2, rolledBackTo: 3 }, [2, 1]],
    ['does not add a refused release to the history', { release: 3, rolledBackTo: 2 }, [2, 1]],
  ])('%s', (_, claim, history) =>
    withRunner(async (platform) => {
      await platform.deploy(PROGRAM)
      await platform.deploy(PROGRAM)
      const resharded = { settings, load: () => [fn('greet', { shards: 2 }, () => 'hi')] }
      await expect(platform.deploy(resharded)).rejects.toThrow('shards')
      const { generation } = await readSpec(platform.context())
      await forge(platform, { failure: { ...claim, generation, error: '', at: 0, obstacle: null } })
      expect(await readSpec(platform.context())).toMatchObject({ release: history[0], history })
    }),
  )

  it.each(['generation', 'served', 'lastHostId'])('with a future `%s` does not affect later deploys', (field) =>
    withRunner(async (platform) => {
      await platform.deploy(PROGRAM)
      await forge(platform, { [field]: Number.MAX_SAFE_INTEGER })
      await platform.deploy(PROGRAM)
      expect(platform.plans.get(APP)).toMatchObject({ healthyRelease: 2 })
    }),
  )
})
