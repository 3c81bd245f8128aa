import { cp, mkdtemp, rm } from 'node:fs/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import * as sdk from '../../../src/app/index.js'
import { connect, type Holdfast } from '../../../src/client/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { upTo } from '../runtime/entities/fixtures.js'

let cluster: LocalCluster
beforeAll(async () => {
  cluster = await startLocalCluster()
})
afterAll(() => cluster.stop())

type Options = Partial<sdk.CreateAppOptions> & { readonly db?: Holdfast; readonly copy?: typeof sdk }

/** Does what the user's module does each time it is evaluated. Its code answers with `edition`. */
async function evaluate(name: string, edition: number, { db = cluster.db, copy = sdk, ...options }: Options = {}) {
  const model = { shards: 8, initialState: () => ({}), events: {} }
  const Page = copy.entity('page', model, { commands: { edition: () => edition } })
  const render = copy.fn('render', () => edition)
  const logger = { debug() {}, info() {}, warn: vi.fn(), error() {} }
  const settings = { name, modules: [Page, render], timeout: '1m', watchdogTimeout: 0, logger } as const
  const expose =
    options.http === undefined ? undefined : [copy.expose(Page, { commands: ['edition'], authorize: 'everybody' })]
  const app = await copy.createApp(db, { ...settings, ...(expose && { expose }), ...options })
  onTestFinished(() => app.close())
  return Object.assign(app, { logger })
}

/** Returns the editions that answer 60 calls and 5 runs. */
async function editionsSeenBy(app: sdk.App): Promise<unknown[]> {
  const calls = upTo(60).map((id) => app.entity('page', String(id)).edition!())
  const runs = upTo(5).map(() => app.invoke('render'))
  return [...new Set(await Promise.all([...calls, ...runs]))]
}

async function newClient(open = connect): Promise<Holdfast> {
  const db = await open({ endpoints: cluster.endpoints, timeout: '1m' })
  onTestFinished(() => db.close())
  return db
}

describe('a second createApp in one process', () => {
  it('takes over all calls, also those through earlier apps, and says so', async () => {
    const first = await evaluate('same', 1)
    expect(await editionsSeenBy(first)).toEqual([1])
    const apps = [first, await evaluate('same', 2), await evaluate('same', 3, { db: await newClient() })]
    for (const app of apps) expect(await editionsSeenBy(app)).toEqual([3])
    expect(apps.map(({ host }) => host !== null)).toEqual([false, false, true])
    expect(JSON.stringify(apps[2]!.logger.warn.mock.calls)).toContain('replaces an earlier host')
  })

  it('closes the apps that it has replaced when it is closed', async () => {
    const first = await evaluate('closing', 1)
    await evaluate('closing', 2)
    const last = await evaluate('closing', 3)
    await last.close()
    await expect(first.entity('page', 'a').edition!()).rejects.toThrow('the app is closed')
  })

  it('takes over from another copy of the package', async () => {
    const folder = await mkdtemp(fileURLToPath(new URL('../../../src-copy-', import.meta.url)))
    onTestFinished(() => rm(folder, { recursive: true }))
    await cp(new URL('../../../src', import.meta.url), folder, { recursive: true })
    const load = (path: string) => import(pathToFileURL(`${folder}/${path}/index.js`).href)
    const first = await evaluate('copied', 1)
    await evaluate('copied', 2, { copy: await load('app'), db: await newClient((await load('client')).connect) })
    expect(await editionsSeenBy(first)).toEqual([2])
  })

  it('takes over from a host whose client was closed', async () => {
    const db = await newClient()
    await editionsSeenBy(await evaluate('closed', 1, { db }))
    await db.close()
    expect(await editionsSeenBy(await evaluate('closed', 2))).toEqual([2])
  })

  it('wins if it is the last of several that overlap', async () => {
    const apps = await Promise.all(upTo(3).map((edition) => evaluate('racing', edition)))
    expect(await editionsSeenBy(apps[0]!)).toEqual([3])
  })

  it('can listen on the same port', async () => {
    const { url } = await evaluate('port', 1, { http: '127.0.0.1:0' })
    await evaluate('port', 2, { http: new URL(url!).host })
    const request = { method: 'POST', body: '[]', headers: { 'content-type': 'application/json' } }
    expect(await (await fetch(`${url}/page/a/edition`, request)).text()).toContain('2')
  })

  it.each<[string, Options]>([
    ['has replaceHost: false', { replaceHost: false }],
    ['only makes calls', { modules: [] }],
    ['hosts other definitions', { modules: [sdk.fn('other', () => 0)] }],
    ['belongs to another app', { name: 'another' }],
  ])('leaves the first host running if it %s', async (_, options) => {
    const first = await evaluate('kept', 1)
    await evaluate('kept', 2, options)
    expect(first.host).not.toBeNull()
  })

  it('leaves the host of another cluster running', async () => {
    const other = await startLocalCluster({ nodes: 1 })
    onTestFinished(() => other.stop())
    const first = await evaluate('twice', 1)
    await evaluate('twice', 2, { db: other.db })
    expect(first.host).not.toBeNull()
  })
})
