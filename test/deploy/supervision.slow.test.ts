/** What a supervisor such as Kubernetes relies on: signals, exits, probes, and commands that may run too early. */
import { readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { restoreNode } from '../../src/server/offline/restore.js'
import { CliProcess, holdfast, runHoldfast } from '../cli/cli-process.js'
import { TlsFixture } from '../common/security/fixture.js'
import { freeAddress, ServerFixture, type TestNode } from '../server/support.js'
import { canUsePidNamespace, PID_NAMESPACE_PREFIX } from '../support/pid-namespace.js'

const HOST = fileURLToPath(new URL('./supervised-host.js', import.meta.url))

/** Starts a program that ends with the test. */
function start(argv: readonly string[], { program = holdfast, isPid1 = false } = {}): CliProcess {
  const started = new CliProcess(argv, { launcher: isPid1 ? PID_NAMESPACE_PREFIX : [] }, program)
  onTestFinished(async () => void (await started.stop('SIGKILL')))
  return started
}

async function urlsOf(host: CliProcess): Promise<{ url: string; probes: string }> {
  const [, url, probes] = await host.until(/serving (\S+) (\S+)\n/)
  return { url: url!, probes: probes! }
}

/** Signals the child of `unshare`, as a container runtime does. */
function terminatePid1({ pid }: CliProcess): void {
  process.kill(Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'), 10), 'SIGTERM')
}

async function probe(url: string): Promise<[number, string | undefined]> {
  const response = await fetch(url)
  const { reason } = (await response.json()) as { reason?: string }
  return [response.status, reason]
}

describe('with a running cluster', () => {
  const fixture = new ServerFixture()
  let node: TestNode
  beforeAll(async () => {
    node = (await fixture.cluster(1))[0]!
  })
  afterAll(() => fixture.clear())

  it('on SIGTERM, a host fails /readyz first, and serves on while load balancers notice', async () => {
    const host = start([node.client], { program: HOST })
    const { url, probes } = await urlsOf(host)
    expect(await probe(`${probes}/readyz/own`)).toEqual([200, undefined])
    host.child.kill('SIGTERM')
    await expect.poll(() => probe(`${probes}/readyz`)).toEqual([503, 'the host is stopping'])
    expect(await probe(`${probes}/livez`)).toEqual([200, undefined])
    expect(await (await fetch(url)).text()).toBe('served')
    expect(await host.ended).toMatchObject({ code: 143 })
  })

  describe.skipIf(!canUsePidNamespace)('as PID 1 (needs root)', () => {
    it('a host dies of a command that never returns', async () => {
      const host = start([node.client], { program: HOST, isPid1: true })
      await fetch(`${(await urlsOf(host)).url}/spin`).catch(() => {})
      expect(await host.ended).toMatchObject({ signal: 'SIGTRAP' })
      expect(host.err).toContain('so its host was killed')
    })

    it('a host exits on a SIGTERM during its start', async () => {
      const host = start([node.client, '--sigterm'], { program: HOST, isPid1: true })
      expect([(await host.ended).code, host.out]).toEqual([143, ''])
    })

    it.each([
      ['console --listen 127.0.0.1:0', /The console is at/, 0],
      ['runner --spares 0', /"ready"/, 0],
      ['watch --prefix a --snapshot', /./, 143],
    ])('SIGTERM ends holdfast %s', async (line, started, code) => {
      await (await fixture.connect([node])).put('a', 1)
      const command = start([...line.split(' '), '-e', node.client], { isPid1: true })
      await command.until(started)
      terminatePid1(command)
      expect(await command.ended).toMatchObject({ code })
    })

    it('SIGTERM ends a command that waits for the nodes', async () => {
      const init = start(['init', '-e', await freeAddress(), '--timeout', '10m'], { isPid1: true })
      await expect.poll(() => init.err).toContain('waiting')
      terminatePid1(init)
      expect(await init.ended).toMatchObject({ code: 143 })
    })
  })
})

it('after a restore, services exit, a host fails its probes, and a restart cures them', async () => {
  const fixture = new ServerFixture()
  onTestFinished(() => fixture.clear())
  const node = (await fixture.cluster(1))[0]!
  const location = join(await fixture.folder(), 'backups')
  const cli = (line: string) => start([...line.split(' '), '-e', node.client])
  const host = start([node.client], { program: HOST })
  const services = [
    cli('runner --spares 0'),
    cli('console --listen 127.0.0.1:0'),
    cli(`backup create ${location} --backup-key none --interval 1s`),
  ]
  const { probes } = await urlsOf(host)
  await Promise.all(services.map((each) => each.until(/"ready"|The console is at|full backup/)))

  await node.stop({ drain: false })
  await expect.poll(() => probe(`${probes}/readyz`)).toEqual([503, 'the store does not answer'])
  // A restart would not help in an outage.
  expect(await probe(`${probes}/livez`)).toEqual([200, undefined])
  expect(services.map(({ child }) => child.exitCode)).toEqual([null, null, null])
  await rm(node.directory, { recursive: true })
  await restoreNode({ location, backupKey: 'none', dataDir: node.directory, peers: [node.peer] })
  await node.start({ join: [] })

  for (const service of services)
    expect([(await service.ended).code, service.err]).toEqual([5, expect.stringContaining('WRONG_CLUSTER')])
  const replaced = [503, 'the cluster was replaced, so restart this process']
  await expect.poll(() => probe(`${probes}/livez`)).toEqual(replaced)
  expect(await probe(`${probes}/readyz`)).toEqual(replaced)
  await expect.poll(() => host.err).toContain('the cluster was replaced')

  const [, runnerProbes] = await cli('runner --spares 0 --metrics 127.0.0.1:0').until(/"(http:[^"]+)\/metrics"/)
  const hostProbes = (await urlsOf(start([node.client], { program: HOST }))).probes
  for (const url of [runnerProbes, hostProbes].flatMap((base) => [`${base}/livez`, `${base}/readyz`]))
    await expect.poll(() => probe(url)).toEqual([200, undefined])
})

it('a setup script may begin before the nodes and the runners have started', async () => {
  const fixture = new TlsFixture()
  onTestFinished(() => fixture.clear())
  await fixture.certify({})
  const nodes = [await fixture.node(), await fixture.node()]
  for (const node of nodes) node.join = nodes.map(({ peer }) => peer)
  const startNode = (node: TestNode) => node.start({ certs: fixture.certs('node-all') })
  const asRoot = ['--certs', fixture.certs('user-root'), '--timeout', '2m']
  const connection = ['-e', ['pod-0.invalid:7400', ...fixture.endpoints].join(), ...asRoot]
  const cli = (line: string) => start([...line.split(' '), ...connection])

  const init = cli('init')
  const early = cli('role put shop host:shop')
  await expect.poll(() => init.err).toMatch(/^waiting up to 2m for the nodes to start: .*pod-0.invalid.*ECONNREFUSED/)
  await startNode(nodes[0]!)
  await expect.poll(() => early.err).toContain('waiting up to 2m for a node of an initialized cluster')
  await startNode(nodes[1]!)
  expect([(await init.ended).code, init.out]).toEqual([0, expect.stringContaining('with 2 nodes')])
  expect((await early.ended).code, early.err).toBe(0)
  expect(await runHoldfast('init', ...connection)).toEqual({
    code: 0,
    out: init.out,
    err: 'the cluster already existed\n',
  })

  const key = join(await fixture.folder(), 'secrets.key')
  await runHoldfast('env', 'create-key', key)
  const argv = [...'env set shop API_KEY --secret'.split(' '), ...connection]
  const setSecret = new CliProcess(argv, { stdio: 'pipe' })
  onTestFinished(async () => void (await setSecret.stop('SIGKILL')))
  setSecret.child.stdin!.end('a secret that is long enough')
  await expect.poll(() => setSecret.err).toContain('waiting up to 2m for a runner')
  cli(`runner --spares 0 --secrets-key ${key} --app-certs ${fixture.certs()}`)
  expect([(await setSecret.ended).code, setSecret.out]).toEqual([0, 'set API_KEY for shop\n'])
})
