// Presence for a page that Vite has built, with React in strict mode, as real tabs come and go.
import { realpathSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'vite'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { entity, expose, type RunningApp } from '../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { root } from '../../conventions/project.js'
import { CHROMIUM } from '../../support/chromium.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { openApp } from './fixtures.js'
import { type RawTab, startRawChromium } from './raw-chromium.js'
import { authenticate, connectPage, LONG } from './socket-suite.js'

const GRACE_MS = 3_000

const Room = entity(
  'room',
  {
    shards: 1,
    initialState: () => ({ log: [] as { line: string; atMs: number }[] }),
    events: { logged: (state, entry: { line: string; atMs: number }) => void state.log.push(entry) },
  },
  {
    commands: { note: (ctx, line: string) => ctx.emit('logged', { line, atMs: ctx.nowMs }) },
    views: { log: (state) => state.log },
    presence: {
      grace: GRACE_MS,
      onConnect: (ctx, name) => ctx.emit('logged', { line: `${name} came`, atMs: ctx.nowMs }),
      onDisconnect: (ctx, name) => ctx.emit('logged', { line: `${name} left`, atMs: ctx.nowMs }),
    },
  },
)

const PAGE = `
import { connect } from 'holdfast/browser'
import { useView } from 'holdfast/react'
import { createElement, StrictMode, useEffect } from 'react'
import { createRoot } from 'react-dom/client'

const client = connect('/', { token: () => location.search.slice(1) })
window.events = []
for (const type of ['freeze', 'resume']) document.addEventListener(type, () => events.push(type))

function Log() {
  const { value = [] } = useView(client.entity('room', 'main'), 'log')
  useEffect(() => void events.push('mount'), [])
  return value.map(({ line }) => line).join()
}
createRoot(document.querySelector('output')).render(createElement(StrictMode, null, createElement(Log)))`

// Each test continues where the one before it ended.
describe.skipIf(CHROMIUM === undefined)('presence in Chromium', () => {
  let project: ProjectFolder
  let cluster: LocalCluster
  let app: RunningApp
  let browser: ReturnType<typeof startRawChromium>
  let hidden: RawTab
  let frozen: RawTab

  const room = () => app.entity(Room, 'main')
  const linesOf = async (name: string) =>
    (await room().query('log')).map(({ line }) => line).filter((line) => line.startsWith(name))

  const untilShown = (tab: RawTab, text: string) =>
    vi.waitFor(async () => expect(await tab.evaluate('document.body?.innerText')).toContain(text), LONG)
  const setState = (tab: RawTab, state: 'frozen' | 'active') => tab.send('Page.setWebLifecycleState', { state })

  async function openTab(name: string): Promise<RawTab> {
    const tab = await browser.openTab(`${app.url}/?${name}`)
    await untilShown(tab, `${name} came`)
    return tab
  }

  /** Waits until a visitor has come and left. Anybody whose watch ended before has then left too. */
  async function outlastGrace(visitor: string): Promise<void> {
    const { client } = connectPage(app.url!, {}, { token: () => visitor })
    client.entity('room', 'main').watch('log', () => {})
    await expect.poll(() => linesOf(visitor), LONG).toHaveLength(1)
    client.close()
    await expect.poll(() => linesOf(visitor), LONG).toHaveLength(2)
  }

  beforeAll(async () => {
    project = new ProjectFolder()
    project.link('node_modules/holdfast', root)
    for (const name of ['react', 'react-dom'])
      project.link(`node_modules/${name}`, realpathSync(join(root, 'node_modules', name)))
    project.write('page.js', PAGE)
    project.write('index.html', '<output></output><script type="module" src="./page.js"></script>')
    // Strict mode mounts twice only in React's development build.
    const define = { 'process.env.NODE_ENV': '"development"' }
    await build({ root: project.path, configFile: false, logLevel: 'silent', define })
    cluster = await startLocalCluster({ nodes: 1 })
    app = await openApp(cluster, {
      entities: [Room],
      expose: [expose(Room, { views: ['log'], authorize: 'everybody' })],
      http: '127.0.0.1:0',
      assets: join(project.path, 'dist'),
      authenticate,
    })
    await room().note('opened')
    browser = startRawChromium(join(project.path, 'profile'))
    // The last two tests need a long time to pass for these tabs.
    hidden = await openTab('hidden')
    frozen = await openTab('frozen')
    await setState(frozen, 'frozen')
  })
  afterAll(async () => {
    await browser?.stop()
    await app.close()
    await cluster.stop()
    project.remove()
  })

  it('keeps a caller through the double mount of strict mode, and through a reload', async () => {
    const ann = await openTab('ann')
    await ann.send('Page.reload')
    await outlastGrace('first')
    await untilShown(ann, 'first left')
    expect(await ann.evaluate("performance.getEntriesByType('navigation')[0].type")).toBe('reload')
    expect(await ann.evaluate('events')).toEqual(['mount', 'mount'])
    expect(await linesOf('ann')).toEqual(['ann came'])
  })

  it('lets a closed tab leave after the grace period, without waiting for its lease', async () => {
    const bob = await openTab('bob')
    await room().note('closing')
    await bob.send('Page.close')
    await expect.poll(() => linesOf('bob'), LONG).toEqual(['bob came', 'bob left'])
    const log = await room().query('log')
    const [closing, left] = ['closing', 'bob left'].map((text) => log.find(({ line }) => line === text))
    expect(left!.atMs - closing!.atMs).toBeGreaterThanOrEqual(GRACE_MS)
    expect(left!.atMs - closing!.atMs).toBeLessThan(GRACE_MS + 7_000)
  })

  it('keeps a tab that is frozen for longer than the grace period', async () => {
    const cy = await openTab('cy')
    await setState(cy, 'frozen')
    await outlastGrace('second')
    await setState(cy, 'active')
    await untilShown(cy, 'second left')
    expect(await cy.evaluate('events.slice(2)')).toEqual(['freeze', 'resume'])
    expect(await linesOf('cy')).toEqual(['cy came'])
  })

  it('lets a tab that stays frozen leave like a dead one, and come back when it resumes', async () => {
    await expect.poll(() => linesOf('frozen'), LONG).toEqual(['frozen came', 'frozen left'])
    await setState(frozen, 'active')
    await expect.poll(() => linesOf('frozen'), LONG).toEqual(['frozen came', 'frozen left', 'frozen came'])
  })

  it('has kept a hidden tab all that time', async () => {
    await untilShown(hidden, 'frozen left')
    expect(await hidden.evaluate('document.visibilityState')).toBe('hidden')
    expect(await linesOf('hidden')).toEqual(['hidden came'])
  })
})
