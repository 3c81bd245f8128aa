import { once } from 'node:events'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { Agent, get } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { issueCertificates } from '../../../cli/admin/cert-folder.js'
import { readHosts } from '../../../src/app/runtime/storage/inspect/lists.js'
import { readAppStatus } from '../../../src/platform/deploy/status.js'
import { startRunnerService } from '../../../src/platform/runner/node/service.js'
import { TlsFixture } from '../../common/security/fixture.js'

const ADDRESSES = ['127.0.0.2', '127.0.0.3']
const HOST_PORTS = { first: 7100, last: 7399 }
const SOURCE = `
import { defineApp } from 'holdfast/app'
export default defineApp({
  idleTimeout: '3s',
  trustedProxies: ['192.0.2.1'],
  async fetch({ url }, { address }) {
    if (url.endsWith('/address')) return new Response(address)
    if (url.endsWith('/held')) await new Promise((resolve) => (globalThis.release = resolve))
    if (url.endsWith('/release')) globalThis.release()
    return new Response(String(globalThis.release !== undefined))
  },
})`

const fixture = new TlsFixture()
const readStatus = () => readAppStatus(fixture.root, 'app', Date.now())

async function certifyApp(machine: string, hosts: readonly string[]): Promise<void> {
  await issueCertificates(fixture.certs(), { subjects: [{ kind: 'host', name: 'app', hosts }], days: 1 })
  cpSync(fixture.certs('host-app'), join(await fixture.folder(), machine, 'app'), { recursive: true })
}

async function startRunner(address: string, memoryMb: number) {
  await certifyApp(address, [address])
  const runner = await startRunnerService(await fixture.as('host-runner'), {
    apps: null,
    appCerts: join(await fixture.folder(), address),
    listen: address,
    hostPorts: HOST_PORTS,
    http: new Map([['app', 0]]),
    metrics: { host: address, port: 0 },
    insecure: false,
    trustedProxies: new Map([
      ['app', ['127.0.0.0/8']],
      ['other', ['198.51.100.0/24']],
    ]),
    memoryMb,
    spares: 0,
    logger: fixture.hostLines,
  })
  fixture.onCleanup(() => runner.close(0))
  return { ...runner, url: runner.urls.get('app')!, readyUrl: runner.metricsUrl!.replace('metrics', 'readyz/app') }
}

/** Makes a request as a load balancer does, which has no certificate of its own, and verifies that of the server. */
async function request(url: string, agent: Agent | false = false, headers = {}) {
  const ca = readFileSync(fixture.certs('client/ca.crt'))
  const [response] = (await once(get(url, { ca, agent, headers }), 'response')) as [IncomingMessage]
  return { status: response.statusCode, body: await text(response), connection: response.headers.connection }
}

// Only Linux has more than one address on loopback by default. Each test continues where the one before it ended.
describe.runIf(process.platform === 'linux')('an app with one host and two runners', () => {
  let withHost: Awaited<ReturnType<typeof startRunner>>
  let withoutHost: typeof withHost

  beforeAll(async () => {
    await fixture.start(1, { runner: ['runner:*'] })
    await issueCertificates(fixture.certs(), {
      subjects: [{ kind: 'host', name: 'runner', hosts: ADDRESSES }],
      days: 1,
    })
    withHost = await startRunner(ADDRESSES[0]!, 1_024)
    withoutHost = await startRunner(ADDRESSES[1]!, 256)
    const file = join(await fixture.folder(), ADDRESSES[0]!, 'app.ts')
    writeFileSync(file, SOURCE)
    expect(await fixture.cli('user-root', `deploy ${file} --app app --min-healthy-time 0`)).toMatchObject({ exit: 0 })
  })
  afterAll(() => fixture.clear())

  /** Reads something after a request, which keeps the app awake. */
  const whileAwake = <T>(read: () => Promise<T>) => request(withHost.url).then(read)

  it('listens on the ports of --host-ports', async () => {
    const readAddresses = async () => [
      (await readStatus()).hosts[0]?.httpAddress,
      (await readHosts(fixture.root, ['app'], Date.now()))[0]?.address,
    ]
    const inRange = expect.stringMatching(/^127\.0\.0\.2:7[123]\d\d$/)
    await expect.poll(() => whileAwake(readAddresses)).toEqual([inRange, inRange])
  })

  it('with a certificate for each machine, only the one with the host is ready, and the status has the remedy', async () => {
    await expect.poll(() => whileAwake(() => request(withoutHost.readyUrl))).toMatchObject({ status: 503 })
    expect(await request(withHost.readyUrl)).toMatchObject({ status: 200, body: '{"ready":true}' })
    const reason = expect.stringContaining(`holdfast cert create certs --host app=${ADDRESSES.join()}`)
    await expect.poll(() => whileAwake(readStatus)).toMatchObject({ state: 'unreachable', reason })
  })

  it('with one certificate for all machines, both serve', async () => {
    for (const address of ADDRESSES) await certifyApp(address, ADDRESSES)
    await expect.poll(() => whileAwake(() => request(withoutHost.readyUrl))).toMatchObject({ status: 200 })
    expect(await request(withoutHost.url)).toMatchObject({ status: 200 })
  })

  it("believes the proxies of --trusted-proxies and the app's own, but not those of another app", async () => {
    const headers = { 'x-forwarded-for': '203.0.113.7, 198.51.100.9, 192.0.2.1' }
    expect(await request(`${withoutHost.url}/address`, false, headers)).toMatchObject({ body: '198.51.100.9' })
  })

  it('goes to sleep, and stays ready', async () => {
    await expect.poll(readStatus, { interval: 250 }).toMatchObject({ state: 'asleep' })
    expect(await request(withoutHost.readyUrl)).toMatchObject({ status: 200 })
  })

  it('loses no request when the runner without the host stops', async () => {
    const agent = new Agent({ keepAlive: true })
    onTestFinished(() => agent.destroy())
    const held = request(`${withoutHost.url}/held`, agent)
    await expect.poll(() => request(withoutHost.url, agent)).toMatchObject({ body: 'true' })
    const closed = withoutHost.close(600_000)
    expect(await request(withoutHost.readyUrl)).toMatchObject({
      status: 503,
      body: expect.stringContaining('stopping'),
    })
    // A client that ignores the health check is asked to reconnect, between two requests.
    let response = await request(withoutHost.url, agent)
    while (response.connection !== 'close') response = await request(withoutHost.url, agent)
    await request(`${withHost.url}/release`)
    expect(await held).toMatchObject({ status: 200, connection: 'close' })
    await closed
  })
})
