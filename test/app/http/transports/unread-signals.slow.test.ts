// What becomes of the unread signals from each transport, and how operators see them.
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { z } from 'zod'
import { createApp, expose, type RunningApp, workflow } from '../../../../src/app/index.js'
import { connect } from '../../../../src/client/index.js'
import { type RunningConsole, startConsole } from '../../../../src/platform/console/console.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { CliHarness } from '../../../cli/harness.js'
import { WAIT } from '../../../support/wait.js'
import { openApp } from '../fixtures.js'
import { cliDriver, consoleDriver, type Driver, httpDriver, socketDriver } from './drivers.js'

/** A tab that opens with nothing ignores its tips. Any other takes them. */
const tab = workflow(
  'tab',
  { shards: 1, input: z.int(), signals: { tip: z.int(), close: z.boolean() }, published: { total: z.int() } },
  async (ctx, opening) => {
    let total = opening
    ctx.publish('total', () => total)
    if (opening > 0) ctx.onSignal('tip', (cents) => (total += cents))
    await ctx.waitForSignal('close')
  },
)
const exposure = expose(tab, {
  operations: ['start'],
  signals: ['tip', 'close'],
  published: ['total'],
  reuseId: 'ifEnded',
  authorize: 'everybody',
  authorizeId: () => true,
})

let cluster: LocalCluster
let app: RunningApp
let webConsole: RunningConsole
const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, {
    modules: [tab],
    expose: [exposure],
    http: '127.0.0.1:0',
    authenticate: ({ headers }: Request) => headers.get('authorization')?.slice('Bearer '.length) ?? null,
  })
  webConsole = await startConsole({ db: cluster.db, open: (name) => createApp(cluster.db, { name }) }, '127.0.0.1:0')
})
afterAll(async () => {
  webConsole.close()
  await app.close()
  await cluster.stop()
})

/** Ends a tab of Ann's that has ignored a tip of 5 with a start, and a tip of 7 without one. */
async function endWithUnreadTips(driverOf: (id: string) => Driver): Promise<string> {
  const id = crypto.randomUUID()
  const driver = driverOf(id)
  await driver.start(0)
  await driver.start(100, { name: 'tip', data: 5 })
  await driver.signal('tip', 7)
  await expect(httpDriver(app.url!, id, 'bob').start(200, { name: 'tip', data: 9 })).rejects.toThrow()
  await driver.signal('close', true)
  await vi.waitFor(async () => expect(await app.getRun(tab, id).query('total')).toBe(105), WAIT)
  return id
}

it.each<[string, (id: string) => Driver]>([
  ['HTTP', (id) => httpDriver(app.url!, id)],
  ['a socket', (id) => socketDriver(app.url!, id)],
  ['the CLI', (id) => cliDriver(cli, id)],
  ['the console', (id) => consoleDriver(webConsole.url, id)],
])('a start from %s passes its signal on to a successor, which only the same owner can use', async (_, driverOf) => {
  const id = await endWithUnreadTips(driverOf)
  expect(await httpDriver(app.url!, id).query('total')).toBe(105)
  await expect(httpDriver(app.url!, id, 'bob').query('total')).rejects.toThrow(/PERMISSION_DENIED|NOT_FOUND/)
  expect((await app.getRun(tab, id).describe()).discardedSignals).toMatchObject({ total: 1, last: [{ value: 7 }] })
})

describe('a signal that an earlier run has left unread is shown by', () => {
  let id: string
  beforeAll(async () => {
    id = await endWithUnreadTips((each) => httpDriver(app.url!, each))
  })

  it('the CLI', async () => {
    const { out } = await cli.run(['workflow', 'describe', `tab/${id}`])
    expect(out).toContain('discarded signal (unread by an earlier run): tip 7')
  })

  it('the console', async () => {
    const page = await (await fetch(`${webConsole.url}/workflows/shop/tab/run?id=${id}`)).text()
    expect(page.replaceAll(/(<[^>]*>|\s)+/g, ' ')).toMatch(/Discarded signals .* tip 7 .*unread by an earlier run/)
  })
})
