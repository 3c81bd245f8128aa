// Follows docs/guides/staging.md with real nodes, runners and hosts, while production keeps running.
import { cpSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { connect, initCluster } from '../../../../src/client/index.js'
import { startNode } from '../../../../src/server/index.js'
import { CliProcess } from '../../../cli/cli-process.js'
import { CliHarness } from '../../../cli/harness.js'
import { ProjectFolder } from '../../../support/project-folder.js'

const source = (provider: string) => `
import { defineApp, workflow } from 'holdfast/app'
const call = (what) => fetch('${provider}/' + what + '/' + process.env.KEY.replace('-0123456789', '')).then((response) => response.text())
await call('load')
export const order = workflow('order', { shards: 1 }, async (ctx) => {
  const { runId } = ctx
  await ctx.waitForSignal('approved')
  await ctx.step('charge', () => call('charge-' + runId))
})
export default defineApp({ minHosts: 1, fetch: async () => new Response(await call('route')) })`

const project = new ProjectFolder()
const path = (name: string) => join(project.path, name)
const logger = { debug() {}, info() {}, warn() {}, error: console.error }
const calls: string[] = []
const provider = createServer((request, response) => {
  calls.push(request.url!)
  response.end()
})
const cleanups: (() => unknown)[] = [() => provider.close(), () => project.remove()]
let production: string
let staging: string
let stagingUrl: string

async function start(name: string, listen = '127.0.0.1:0', peerListen = '127.0.0.1:0') {
  const node = await startNode({ dataDir: path(name), listen, peerListen, logger })
  cleanups.unshift(() => node.stop())
  return node
}

async function startRunner(endpoint: string): Promise<string> {
  const argv = `runner --memory 4GiB --http shop=0 --secrets-key ${path('key')} -e ${endpoint}`.split(' ')
  const runner = new CliProcess(argv, { cwd: project.path })
  cleanups.unshift(() => runner.stop('SIGKILL'))
  return JSON.parse((await runner.until(/.*"msg":"ready".*/))[0]).http.shop
}

async function cli(line: string, { input = '', exit = 0 } = {}): Promise<string> {
  const result = await new CliHarness(connect).run(line.split(' '), input)
  if (result.exit !== exit) throw new Error(`${line} exited with ${result.exit}: ${result.err}`)
  return result.out
}

beforeAll(async () => {
  await new Promise<void>((resolve) => provider.listen(0, '127.0.0.1', resolve))
  const file = project.write('app.js', source(`http://127.0.0.1:${(provider.address() as AddressInfo).port}`))
  const node = await start('production')
  await initCluster(node.clientAddress)
  production = `-e ${node.clientAddress} --timeout 1m`
  await cli(`env create-key ${path('key')}`)
  await startRunner(node.clientAddress)
  await cli(`env set shop KEY --secret ${production}`, { input: 'live-0123456789' })
  await cli(`deploy ${file} --app shop --min-healthy-time 0 ${production}`)
  for (const id of ['a', 'b']) await cli(`workflow start order --id ${id} ${production}`)
  await node.stop()
  cpSync(path('production'), path('copy'), { recursive: true })
  await start('production', node.clientAddress, node.peerAddress)
  calls.length = 0
}, 120_000)

afterAll(async () => {
  for (const cleanup of cleanups) await cleanup()
})

it('a copied directory does not start until it is forked', async () => {
  await expect(start('copy')).rejects.toThrow('holdfast node fork')
})

it('the app of a fork is paused', async () => {
  await cli(`node fork --data-dir ${path('copy')} --name staging`)
  const { clientAddress } = await start('copy')
  staging = `-e ${clientAddress} --timeout 1m`
  stagingUrl = await startRunner(clientAddress)
  expect(await cli(`app status shop ${staging}`)).toMatch(/State: +paused\nReason: +it was copied/)
})

it('a repair reaches the copy, although its rows list the running host of production', async () => {
  await cli(`workflow terminate order/a ${staging}`)
  expect(await cli(`workflow list order --status terminated ${staging}`)).toMatch(/terminated +order\/a/)
  expect(await cli(`workflow list order --status running ${production}`)).toMatch(/running +order\/a/)
})

it('routes and steps do not run, and top-level code gets no production secret', async () => {
  await cli(`workflow signal order/b approved ${staging}`)
  expect((await fetch(stagingUrl)).status).toBe(503)
  expect(calls).toEqual(['/load/withheld-while-paused'])
})

it('a resume first shows what is due', async () => {
  expect(await cli(`app resume shop ${staging}`, { exit: 5 })).toMatch(/order +open runs +1\n.*the original: KEY/s)
})

it('the resumed copy does the remaining work with its own secret', async () => {
  await cli(`env set shop KEY --secret ${staging}`, { input: 'test-0123456789' })
  await cli(`app resume shop --yes ${staging}`)
  await cli(`workflow result order/b ${staging}`)
  expect((await fetch(stagingUrl)).status).toBe(200)
  expect(calls.slice(1).filter((call) => call !== '/load/test')).toEqual(['/charge-b/test', '/route/test'])
})
