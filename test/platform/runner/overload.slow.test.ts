import { expect, it } from 'vitest'
import { defineModules, idsUpTo } from '../../app/runtime/load/fixtures.js'
import type { Program } from '../../sim/serverless/machine.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, withRunner } from '../../sim/serverless/platform.js'

const ITEMS = 1_000
const WORK_MS = 60

it('keeps a release that is deployed during a long batch, and stays ready', () =>
  withRunner(async (platform, machine) => {
    let billed = 0
    const program: Program = {
      settings: { ...SETTINGS, minHosts: 1, maxHosts: 1 },
      load({ child }) {
        const { Invoice } = defineModules(() => {
          child!.host!.process.spend(WORK_MS)
          billed++
        })
        return [Invoice]
      },
    }
    await platform.deploy(program)
    const app = await platform.addCaller()
    const dueMs = app.nowMs() + 3_000
    await Promise.all(idsUpTo(ITEMS).map((id) => app.entity('invoice', id).billAt!(dueMs)))
    await platform.until('the batch has begun', () => billed > 0)
    const runner = await machine.started
    const deployed = platform.deploy(program)
    while (billed < ITEMS) {
      expect(runner.whyNotReady(APP)).toBeNull()
      await platform.sleep(200)
    }
    await deployed
    expect(await platform.status()).toMatchObject({ state: 'awake', release: 2 })
    expect(platform.counts.hosts).toBe(2)
  }))
