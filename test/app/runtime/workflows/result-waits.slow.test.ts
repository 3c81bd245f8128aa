import { expect, it } from 'vitest'
import { type App, workflow } from '../../../../src/app/index.js'
import { type SimulatedCluster, simulate } from '../../../../src/testing/index.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import type { SimulatedAppOptions } from '../../../../src/testing/simulator/hosts/types.js'

const slow = workflow('slow', async (ctx) => {
  ctx.onUpdate('ask', async () => {
    await ctx.sleep('think', '25s')
    return 'done'
  })
  await ctx.sleep('work', '30s')
  return 'done'
})
const impatient = workflow('impatient', (ctx) =>
  ctx.step('wait', { timeout: '1s', maxAttempts: 1 }, ({ app }) => app.invoke(slow)),
)

function withApp(
  body: (world: { cluster: SimulatedCluster; host: SimHost; app: App }) => Promise<void>,
  options: Partial<SimulatedAppOptions> = {},
) {
  const cluster = simulate({ seed: 1, nodes: 1 })
  const run = async () => {
    const host = (await cluster.host({ name: 'test', modules: [slow, impatient] })) as SimHost
    await body({ cluster, host, app: await cluster.app({ name: 'test', ...options }) })
  }
  return cluster.run(run, { timeout: '5m' })
}

const WAITS = Object.entries<(app: App, options?: { signal: AbortSignal }) => Promise<unknown>>({
  result: async (app, options) => (await app.start(slow, undefined, { id: 'a' })).result(options),
  invoke: (app, options) => app.invoke(slow, undefined, { id: 'a', ...options }),
  update: async (app, options) => (await app.start('slow', undefined, { id: 'a' })).update('ask', null, options),
})

it.each(WAITS)("%s waits longer than the app's timeout", (_, wait) =>
  withApp(async ({ app }) => expect(await wait(app)).toBe('done')),
)

it.each(WAITS)('%s ends with its signal, also at the owner, and the run goes on', (_, wait) =>
  withApp(async ({ app, host, cluster }) => {
    const controller = new AbortController()
    const reason = new Error('enough')
    cluster.clock.setTimer(1_000, () => controller.abort(reason))
    await expect(wait(app, { signal: controller.signal })).rejects.toBe(reason)
    await cluster.clock.sleep(100)
    expect(host.sampleLoad().watchers).toBe(0)
    expect(await app.getRun(slow, 'a').result()).toBe('done')
  }),
)

it.each(WAITS)('%s ends when its app closes', (_, wait) =>
  withApp(async ({ app, cluster }) => {
    cluster.clock.setTimer(1_000, () => void app.close())
    await expect(wait(app)).rejects.toThrow(/the app was closed/)
  }),
)

it('starts no run if the signal of invoke has been aborted', () =>
  withApp(async ({ app }) => {
    await expect(app.invoke(slow, undefined, { id: 'a', signal: AbortSignal.abort('no') })).rejects.toBe('no')
    await expect(app.getRun(slow, 'a').describe()).rejects.toMatchObject({ code: 'NOT_FOUND' })
  }))

it('ends the wait of a step that has timed out', () =>
  withApp(async ({ app, host, cluster }) => {
    await expect(app.invoke(impatient)).rejects.toMatchObject({ code: 'STUCK' })
    await cluster.clock.sleep(100)
    expect(host.sampleLoad().watchers).toBe(0)
  }))

it('refuses a wait beyond the limit of a process, until another has ended', () =>
  withApp(
    async ({ app }) => {
      const run = await app.start(slow)
      const admitted = [run.result(), run.result()]
      await expect(run.result()).rejects.toMatchObject({ code: 'OVERLOADED' })
      await Promise.all(admitted)
      expect(await run.result()).toBe('done')
    },
    { limits: { watchersMax: 2 } },
  ))
