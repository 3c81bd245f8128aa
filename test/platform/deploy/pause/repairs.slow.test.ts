import { describe, expect, it } from 'vitest'
import { type App, workflow } from '../../../../src/app/index.js'
import { readTail } from '../../../../src/app/runtime/base/log.js'
import { entityRestorerOf } from '../../../../src/app/runtime/host/app.js'
import { pauseApp, resumeApp } from '../../../../src/platform/deploy/pause.js'
import { APP } from '../../../sim/serverless/platform.js'
import { DUE_MS, WORK } from './shop.js'
import { Site } from './site.js'

function withPausedShop(body: (app: App, site: Site) => Promise<void>): Promise<void> {
  const site = new Site({ seed: 1, nodes: 1 })
  return site.run(async () => {
    await site.openShop('self-hosted')
    await pauseApp(site.context())
    site.killApp()
    await site.sleep(DUE_MS)
    await site.startHosting('self-hosted')
    const app = await site.addCaller()
    await app.entity('cart', 'b').checkOut!()
    await body(app, site)
  })
}

async function deleteParent(app: App): Promise<void> {
  await app.getRun('parent', 'a').terminate()
  await app.getRun('parent', 'a').delete()
}

async function deleteAndRestoreCart(app: App, { db }: Site): Promise<unknown> {
  const { tail } = await readTail(db, { shard: { app: APP, type: 'cart', number: 0 }, id: 'a' })
  await app.deleteEntity('cart', 'a')
  return entityRestorerOf(app)({ type: 'cart', id: 'a' }, tail!, {
    overwrite: false,
    includeErased: false,
    dueTimers: 'fire',
    dryRun: false,
  })
}

const REPAIRS: [repair: string, prevented: string, apply: (app: App) => Promise<unknown>][] = [
  ['terminating a parent', 'child', (app) => app.getRun('parent', 'a').terminate()],
  ['deleting a parent', 'child', deleteParent],
  ['cancelling a parent', 'child', (app) => app.getRun('parent', 'a').cancel()],
  ['terminating all runs', 'run', (app) => app.listRuns({ workflow: 'run', status: 'running' }).terminate()],
  ['cancelling a run', 'run', (app) => app.getRun('run', 'a').cancel()],
  ['cancelling a graph', 'task', (app) => app.getRun('order', 'a').cancel()],
  ['pausing a schedule', 'schedule', (app) => app.schedule('reports').pause()],
  ['deleting a schedule', 'schedule', (app) => app.schedule('reports').delete()],
  ['deleting an entity', 'timer', (app) => app.deleteEntity('cart', 'a')],
  ['discarding messages', 'message', (app) => app.discardWaitingMessages('cart', 'b', { to: 'ledger' })],
]

const REQUESTS: [request: string, send: (app: App, site: Site) => Promise<unknown>, answer: unknown][] = [
  ['entity get', (app) => app.entity('cart', 'a').stateAt(), expect.objectContaining({ state: { items: 1 } })],
  ['entity query', (app) => app.entity('cart', 'a').query('items'), 1],
  ['entity call', (app) => app.entity('cart', 'a').add!(), undefined],
  ['entity rebuild', (app) => app.rebuildEntity('cart', 'a'), expect.objectContaining({ state: { items: 1 } })],
  ['entity restore', deleteAndRestoreCart, expect.objectContaining({ status: 'restored' })],
  ['entity erase-history', (app) => app.eraseHistory('room', 'a'), undefined],
  [
    'an erasure behind a consumer',
    (app) => app.eraseHistory('cart', 'a').catch(String),
    expect.stringMatching(/mailer.*is paused/),
  ],
  ['an index scan', async (app) => (await app.index('cart', 'bySize').scanPage()).rows.map(({ id }) => id), ['b', 'a']],
  ['entity resume', (app) => app.resumeEntity('cart', 'a'), undefined],
  ['workflow describe', (app) => app.getRun('run', 'a').describe(), expect.objectContaining({ status: 'running' })],
  ['workflow start', async (app) => (await app.start('order', undefined, { id: 'b' })).id, 'b'],
  ['workflow signal', (app) => app.getRun('run', 'a').signal('note', 1), undefined],
  ['schedule trigger', (app) => app.schedule('reports').trigger(), expect.objectContaining({ workflow: 'report' })],
  ['consumer retry', (app) => app.consumer('mailer').retry(), undefined],
  ['consumer acknowledge', (app) => app.consumer('mailer').acknowledgeMissed(), undefined],
]

describe('in a paused app', () => {
  it.each(REPAIRS)('%s keeps the %s from acting after the resume', (_, prevented, apply) =>
    withPausedShop(async (app, site) => {
      await apply(app)
      await site.sleep(1_000)
      expect(site.provider.work).toEqual([])
      await resumeApp(site.context())
      await site.sleep(30_000)
      expect(site.provider.work).toEqual(WORK.filter((work) => work !== prevented))
    }),
  )

  it.each(REQUESTS)('%s is answered, and starts no work', (_, send, answer) =>
    withPausedShop(async (app, site) => {
      expect(await send(app, site)).toEqual(answer)
      await site.sleep(3_000)
      expect(site.provider.work).toEqual([])
    }),
  )
})

describe('pausing a running app', () => {
  it('stops the work of all its hosts before it returns', () => {
    const site = new Site({ seed: 1, nodes: 1 })
    return site.run(async () => {
      await site.startHosting('self-hosted')
      await site.openShop('self-hosted')
      await pauseApp(site.context())
      site.provider.calls.length = 0
      await site.sleep(2 * DUE_MS)
      expect(site.provider.work).toEqual([])
    })
  })

  it('lets the running step finish, and neither starts the next nor repeats one', () => {
    const site = new Site({ seed: 1, nodes: 1 })
    const started: string[] = []
    const slow = workflow('slow', { shards: 1 }, async (ctx) => {
      for (const name of ['first', 'second']) await ctx.step(name, () => work(name))
    })
    const work = (name: string) => {
      started.push(name)
      return site.sleep(5_000)
    }
    return site.run(async () => {
      const app = await site.hosts.add('host', { name: APP, modules: [slow] })
      const run = await app.start(slow)
      expect(await pauseApp(site.context())).toEqual({ runningTasks: 1 })
      await site.sleep(120_000)
      expect(started).toEqual(['first'])
      await resumeApp(site.context())
      await run.result({ timeout: '30s' })
      expect(started).toEqual(['first', 'second'])
    })
  })
})
