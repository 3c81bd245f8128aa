import { once } from 'node:events'
import { Agent, request } from 'node:http'
import { text as readText } from 'node:stream/consumers'
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type App, createApp, workflow } from '../../src/app/index.js'
import { connect, type Holdfast } from '../../src/client/index.js'
import { checkReplay, startLocalCluster } from '../../src/testing/index.js'
import { ProjectFolder } from '../support/project-folder.js'
import { CliProcess } from './cli-process.js'
import { CliHarness } from './harness.js'

/** The response to /stream stays open until the key `finish` exists. */
const source = (label: string, defect = '') => `
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'holdfast'
import { defineApp, fn, fromNodeHandler } from 'holdfast/app'
${defect}
const db = await connect()
export const label = fn('label', { shards: 4 }, () => '${label}')
export default defineApp({
  minHosts: 2,
  maxHosts: 2,
  onStop: () => sleep(100).then(() => db.put('flushed ${label}', true)),
  fetch: fromNodeHandler(async ({ url }, response) => {
    response.write('${label}')
    while (url === '/stream' && !(await db.get('finish'))) await sleep(100)
    response.end()
  }),
})`

const project = new ProjectFolder()
const runners: CliProcess[] = []
let cluster: Awaited<ReturnType<typeof startLocalCluster>>
let db: Holdfast
let shop: App
let url: string

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  db = await connect({ endpoints: cluster.endpoints, timeout: '1m' })
  shop = await createApp(db, { name: 'shop', timeout: '1m' })
  const options = { cwd: project.path, env: { HOLDFAST_ENDPOINTS: cluster.endpoints.join() } }
  for (const _ of [1, 2]) runners.push(new CliProcess('runner --memory 4GiB --http shop=0'.split(' '), options))
  const [first] = await Promise.all(runners.map((runner) => runner.until(/.*"msg":"ready".*/)))
  url = JSON.parse(first![0]).http.shop
})

afterAll(async () => {
  await Promise.all(runners.map((runner) => runner.stop('SIGKILL')))
  await shop?.close()
  await db?.close()
  await cluster?.stop()
  project.remove()
})

async function cli(line: string) {
  const argv = [...line.split(' '), '-e', cluster.endpoints.join(), '--timeout', '2m']
  const { exit, out, err } = await new CliHarness(connect).run(argv)
  return { exit, out, err }
}

const deploy = (text: string, flags = ' --min-healthy-time 0') =>
  cli(`deploy ${project.write('app.ts', text)} --app shop${flags}`)
const calls = [() => shop.invoke('label'), async () => (await fetch(url, { method: 'POST' })).text()]

async function answers(): Promise<unknown[]> {
  const all = await Promise.all(calls.flatMap((call) => Array.from({ length: 10 }, call)))
  return [...new Set(all)]
}

/**
 * Sends all its requests over one connection, which is thus never idle. Any HTTP server may close an idle connection just
 * as a client picks it from its pool.
 */
async function post(agent: Agent): Promise<void> {
  // The CLI runs in this process. If it has blocked the event loop, the agent must first see what has happened meanwhile.
  await setImmediate()
  const [response] = await once(request(url, { method: 'POST', agent }).end(), 'response')
  expect(await readText(response)).toMatch(/^v\d$/)
}

/** Invokes the function and sends HTTP requests during `action`, and expects all of them to succeed. */
async function underLoad(action: () => Promise<void>): Promise<void> {
  const failures: unknown[] = []
  let isDone = false
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  const loops = [() => shop.invoke('label'), () => post(agent)].map(async (call) => {
    for (; !isDone; await sleep(50)) await call().catch((error) => failures.push(error.cause ?? error))
  })
  await action().finally(() => {
    isDone = true
    return Promise.all(loops)
  })
  expect(failures).toEqual([])
}

/** Each test continues where the previous one ended. */
describe('an app on two runners', () => {
  it('finishes a streamed response after a deploy has returned, and then runs onStop', async () => {
    expect(await deploy(source('v1'))).toMatchObject({ exit: 0 })
    const stream = await fetch(`${url}/stream`)
    expect(await deploy(source('v2'))).toMatchObject({ exit: 0 })
    expect(await answers()).toEqual(['v2'])
    await db.put('finish', true)
    expect(await stream.text()).toBe('v1')
    await expect.poll(() => db.get('flushed v1')).toBe(true)
  })

  it('loses no request to a release that crashes after it has started, and rolls it back', () =>
    underLoad(async () => {
      const { exit, err } = await deploy(source('v3', "setTimeout(() => { throw new Error('late') }, 1500)"), '')
      expect(err).toMatch(/release 3 of shop crashed, and was rolled back to release 2.*Error: late/s)
      expect(exit).not.toBe(0)
      expect(await answers()).toEqual(['v2'])
      expect((await cli('app status shop')).out).toMatch(/Release: +2\nState: +awake\n.*\nWarning: +release 3 of shop/)
    }))

  it('runs no old code after a deploy and a rollback while one runner is paused', async () => {
    const spread = /^host-\d+ +(\S+) +\S+ +2 +ready.*\nhost-\d+ +(?!\1)\S+ +\S+ +2 +ready/m
    await expect.poll(async () => (await cli('app status shop')).out, { interval: 200 }).toMatch(spread)
    await underLoad(async () => {
      process.kill(runners[1]!.pid, 'SIGSTOP')
      expect(await deploy(source('v4'))).toMatchObject({ exit: 0, err: '' })
      expect(await answers()).toEqual(['v4'])
      expect(await cli('rollback shop')).toMatchObject({ exit: 0, out: expect.stringContaining('release 2 of shop') })
      process.kill(runners[1]!.pid, 'SIGCONT')
      expect(await answers()).toEqual(['v2'])
    })
  })

  it('takes another deploy after one was interrupted while it waited for its canary', async () => {
    const file = project.write('app.ts', source('v5'))
    const argv = ['deploy', file, '--app', 'shop', '--min-healthy-time', '1h', '-e', cluster.endpoints.join()]
    const waiting = new CliProcess(argv, { cwd: project.path })
    await expect.poll(async () => (await cli('app status shop')).out, { interval: 200 }).toMatch(/Release: +5/)
    await waiting.stop('SIGINT')
    expect(await deploy(source('v6'))).toMatchObject({ exit: 0 })
    expect(await answers()).toEqual(['v6'])
  })

  it('refuses a release that would break an open run, whose journal shows the same in a test', async () => {
    const withStep = (name: string, defect = '') =>
      source(
        name,
        `import { workflow } from 'holdfast/app'
        export const order = workflow('order', { shards: 1 }, async (ctx) => {
          ${defect}
          await ctx.step('${name}', () => 1n)
          return '${name} ' + (await ctx.waitForSignal('go'))
        })`,
      )
    expect(await deploy(withStep('charge'))).toMatchObject({ exit: 0 })
    const run = await shop.start('order', undefined, { id: 'o-1' })
    await expect.poll(async () => (await run.journal()).turns).toHaveLength(2)

    expect(await deploy(withStep('charge', 'process.exit(3)'))).toMatchObject({
      exit: 5,
      err: expect.stringMatching(/the open runs could not be replayed: .*--allow-divergence/s),
    })

    const difference = /order\/o-1: .*has the inline step charge, but the code asks for the inline step pay/
    expect(await deploy(withStep('pay'))).toMatchObject({ exit: 5, err: expect.stringMatching(difference) })
    const changed = workflow('order', (ctx) => ctx.step('pay', () => 1n))
    await expect(checkReplay(changed, (await cli('workflow journal order/o-1')).out)).rejects.toThrow(difference)

    expect(await deploy(withStep('pay'), ' --min-healthy-time 0 --allow-divergence')).toMatchObject({
      exit: 0,
      out: expect.stringContaining('replayed 1 of 1 open runs'),
      err: expect.stringMatching(difference),
    })
    expect(await cli('workflow restart order/o-1 charge --force')).toMatchObject({ exit: 0 })
    await run.signal('go', 'now')
    expect(await run.result()).toBe('pay now')
  })
})
