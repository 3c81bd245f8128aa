// Real sockets to a deployed app, through a runner's port and through nginx in front of that.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { connect } from '../../../src/client/index.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { startRunnerService } from '../../../src/platform/runner/node/service.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { CliHarness } from '../../cli/harness.js'
import { root } from '../../conventions/project.js'
import { freeAddress } from '../../server/support.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { NGINX, startNginx } from './nginx.js'
import { authenticate, connectPage, FRIEND, LONG, openRaw, socketSuite } from './socket-suite.js'

const project = new ProjectFolder()
let cluster: LocalCluster
let runner: Awaited<ReturnType<typeof startRunnerService>>
let nginxAddress: string
const runnerUrl = () => runner.urls.get('shop')!

const source = (label: string, idleTimeout: string) => `
import { defineApp, entity, expose } from 'holdfast/app'
export const Cart = entity(
  'cart',
  { shards: 1, initialState: () => ({ count: 0 }), events: { added: (state, count) => (state.count += count) } },
  {
    schemas: { add: [{ '~standard': { validate: (value) => ({ value }) } }] },
    commands: { add: (ctx, { quantity }) => (ctx.emit('added', quantity), ctx.state.count), whoAmI: (ctx) => ctx.caller },
    views: { count: (state) => state.count, label: () => '${label}' },
  },
)
export const Room = entity(
  'room',
  { shards: 1, initialState: () => ({ log: [] }), events: { logged: (state, line) => void state.log.push(line) } },
  {
    commands: { open() {} },
    presence: { grace: '2s', onDisconnect: (ctx, caller) => ctx.emit('logged', caller + ' has left') },
    live: { initialState: () => ({ ticks: 0 }), tick: (_, world) => void world.ticks++, views: { ticks: (world) => world.ticks } },
  },
)
export default defineApp({
  expose: [expose(Room, { commands: ['open'], live: { views: ['ticks'] }, authorize: 'everybody' }), expose(Cart, { commands: ['add', 'whoAmI'], views: ['count', 'label'], authorize: 'everybody' })],
  authenticate: ${authenticate},
  fetch: ({ url }) => url.endsWith('/quiet') ? new Response(new ReadableStream(), { status: 201 }) : new Response(null, { status: 404 }),
  cors: { origins: ['${FRIEND}'], sockets: true },
  publicOrigins: ['http://${nginxAddress}'],
  idleTimeout: '${idleTimeout}',
})`

const cli = (line: string) => new CliHarness(connect).run([...line.split(' '), '-e', cluster.endpoints.join()])
const status = async () => (await cli('app status shop')).out

async function deploy(label: string, idleTimeout: string): Promise<void> {
  const file = project.write('app.ts', source(label, idleTimeout))
  expect(await cli(`deploy ${file} --app shop --min-healthy-time 0 --timeout 1m`)).toMatchObject({ exit: 0 })
}

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  nginxAddress = await freeAddress()
  const options = { apps: null, listen: '127.0.0.1', insecure: false, memoryMb: 2_048, spares: 0, logger: silentLogger }
  runner = await startRunnerService(cluster.db, { ...options, http: new Map([['shop', 0]]) })
  // As a number, this timeout would be a timestamp, so the deploy also shows that a long string reaches the runner.
  await deploy('first', '36500d')
})
afterAll(async () => {
  await runner.close(0)
  await cluster.stop()
  project.remove()
})

describe('through a runner', () => socketSuite('runner', runnerUrl))

it("passes on the status of a route's quiet stream before its first chunk", async () => {
  const response = await fetch(`${runnerUrl()}/quiet`, { signal: AbortSignal.timeout(30_000) })
  expect(response.status).toBe(201)
  await response.body!.cancel()
})

describe.skipIf(NGINX === undefined)('through nginx with the configuration in the guide', () => {
  let stop: () => Promise<void>

  beforeAll(async () => {
    const [, locations] = /```nginx\n(.*?)```/s.exec(readFileSync(join(root, 'docs/guides/http.md'), 'utf8'))!
    const plain = `location /plain/ { proxy_pass ${runnerUrl()}/; }`
    stop = await startNginx(
      `listen ${nginxAddress}; ${locations!.replaceAll('http://127.0.0.1:7800', runnerUrl())} ${plain}`,
    )
    await vi.waitFor(() => fetch(`http://${nginxAddress}`), LONG)
  })
  afterAll(() => stop())

  socketSuite('nginx', () => `http://${nginxAddress}`)

  it("says in the app's log that a plain proxy_pass is not enough", async () => {
    await expect(openRaw(`http://${nginxAddress}/plain`)).rejects.toThrow('400')
    await expect
      .poll(async () => (await cli('logs shop')).out, { ...LONG, interval: 200 })
      .toContain('a proxy has removed')
  })
})

/** Each test continues where the previous one ended. */
describe('a deployed app', () => {
  it('moves a page to the new release without a disconnect, and runs each of its commands once', async () => {
    const { client } = connectPage(runnerUrl())
    const cart = client.entity('cart', 'moving')
    let label: unknown
    cart.watch('label', (value) => {
      label = value
    })
    await vi.waitUntil(() => label === 'first', LONG)
    const statuses: string[] = []
    client.onStatus((status) => statuses.push(status))
    let isDone = false
    const adding = (async () => {
      for (let count = 1; !isDone; count++) {
        expect(await cart.add!({ quantity: 1 })).toBe(count)
        await sleep(20)
      }
    })()
    await deploy('second', '1s')
    await expect.poll(status, { ...LONG, interval: 200 }).not.toContain('host-1 ')
    isDone = true
    await adding
    expect([label, statuses]).toEqual(['second', []])
  })

  it('stays awake for an open socket without requests, and sleeps once it has closed', async () => {
    const { socket } = await openRaw(runnerUrl())
    onTestFinished(() => socket.terminate())
    // Each frame is a heartbeat, so together they take several times the idle timeout.
    let frames = 0
    socket.on('message', () => frames++)
    await vi.waitUntil(() => frames >= 2, LONG)
    expect([socket.readyState, await status()]).toEqual([socket.OPEN, expect.stringMatching(/State: +awake/)])
    socket.close()
    await expect.poll(status, { ...LONG, interval: 200 }).toMatch(/State: +asleep/)
  })

  it('ticks for a page, and does not sleep before the departure of its caller is stored', async () => {
    const { client } = connectPage(runnerUrl(), {}, { token: () => 'ann' })
    const room = client.entity('room', 'a')
    await room.open!()
    await new Promise((resolve) => room.live.watch('ticks', (ticks) => Number(ticks) >= 5 && resolve(ticks)))
    client.close()
    await expect.poll(status, { ...LONG, interval: 200 }).toMatch(/State: +asleep/)
    const result = await cli('entity get room/a --app shop --timeout 1m')
    expect(result.out, result.err).toContain('ann has left')
  })

  it('wakes for a socket', async () => {
    expect(await connectPage(runnerUrl(), {}, { token: () => 'ann' }).whoAmI()).toBe('ann')
  })

  it('asks its pages to move when its runner stops', async () => {
    const { client, sockets } = connectPage(runnerUrl())
    await new Promise((resolve) => client.entity('cart', 'a').watch('count', resolve, { onError() {} }))
    const frames: string[] = []
    sockets[0]!.on('message', (frame) => frames.push(String(frame)))
    await runner.close(LONG.timeout)
    expect(frames.join()).toContain('{"op":"move"}')
  })
})
