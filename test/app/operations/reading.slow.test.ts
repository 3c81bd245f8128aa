import { expect, it } from 'vitest'
import { type App, task, workflow } from '../../../src/app/index.js'
import { readOperationsOf } from '../../../src/app/runtime/host/app.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { withRunner } from '../../sim/serverless/platform.js'
import { Cart } from '../http/fixtures.js'
import { scenario, upTo } from '../runtime/entities/fixtures.js'
import { modules, Till } from './shop.js'

async function commandsOf(app: App) {
  const hosts = await readOperationsOf(app)
  return hosts.flatMap((host) => ('operations' in host ? host.operations : [])).filter(({ kind }) => kind === 'command')
}

it('a caller reads the counts and durations of each self-managed host', () =>
  scenario({ modules, hosts: 2 }, async ({ app }) => {
    const till = app.entity(Till, 'a')
    for (const _ of upTo(3)) await till.order('')
    await till.order('command:throw').catch(() => {})
    expect(await readOperationsOf(app)).toMatchObject([
      { operations: expect.any(Array) },
      { operations: expect.any(Array) },
    ])
    const commands = await commandsOf(app)
    expect(commands).toMatchObject([{ type: 'till', name: 'order', outcomes: { ok: 3, failed: 1 } }])
    // No time passes within a handler in the simulator.
    expect(commands[0]!.buckets[0]).toBe(4)
  }))

it('a host names the attempt of each task and function that has been running for longest', () => {
  const hang = () => new Promise<void>(() => {})
  const charge = task('charge', hang)
  const pay = workflow('pay', { shards: 1 }, async (ctx) => {
    await ctx.step('quick', () => 1)
    await Promise.all([ctx.run(charge), ctx.step('send receipt', hang)])
  })
  return scenario({ modules: [charge, pay], hosts: 1 }, async ({ app, cluster: { clock } }) => {
    for (const id of ['first', 'second']) {
      await app.start(pay, undefined, { id })
      await clock.sleep(10_000)
    }
    const [host] = await readOperationsOf(app)
    const first = { workflow: 'pay', runId: 'first', elapsedMs: expect.closeTo(20_000, -3.5) }
    expect(host).toHaveProperty('longestRunning', [
      { ...first, task: 'pay()@1', step: 'send receipt' },
      { ...first, task: 'charge@1' },
    ])
  })
})

it('a host that does not answer is reported beside the others', () =>
  scenario({ modules, hosts: 2 }, async ({ app, hosts: [stalled] }) => {
    stalled!.pause()
    const hosts = await readOperationsOf(app)
    stalled!.resume()
    expect(hosts.filter((host) => 'error' in host)).toMatchObject([
      { host: stalled!.host, error: { code: 'UNAVAILABLE' } },
    ])
    expect(hosts).toHaveLength(2)
  }))

it('reading neither keeps a deployed app awake nor wakes it', () =>
  withRunner(async (platform) => {
    await platform.deploy({ settings: SETTINGS, load: () => [Cart] })
    const app = await platform.addCaller()
    await app.entity(Cart, 'a').credit()
    expect(await commandsOf(app)).toMatchObject([{ name: 'credit', outcomes: { ok: 1 } }])
    await platform.until('the app sleeps', async () => (await readOperationsOf(app)).length === 0, 120_000)
    await platform.untilAsleep()
    expect(await readOperationsOf(app)).toEqual([])
    await platform.sleep(5_000)
    expect(platform.children()).toEqual([])
  }))
