import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { TlsFixture } from '../common/security/fixture.js'
import { loadCopy } from './programs/load-copy.js'
import { Project, projects } from './projects.js'

interface Runtime {
  readonly name: string
  readonly command: string
  /** The npm package that installs the runtime, unless the machine has it already. */
  readonly npmPackage?: string
}

const APPS_RESULT = { count: 3, result: 42 }

/** Runs programs/smoke.ts in the project that has only the SDK. */
export function runtimesSuite(tested: readonly Runtime[]): void {
  let cluster: LocalCluster
  let runtimes: Project

  beforeAll(async () => {
    cluster = await startLocalCluster({ nodes: 1 })
    runtimes = new Project()
    const packages = tested.flatMap(({ npmPackage }) => npmPackage ?? [])
    if (packages.length > 0) await runtimes.run(`npm init -y; npm install ${packages.join(' ')}`)
  })

  afterAll(async () => {
    runtimes.remove()
    await cluster.stop()
  })

  it('says which package the metrics option needs', async () => {
    const { createApp, task } = await loadCopy(projects.sdkOnly.path)
    const options = { name: 'metered', tasks: [task('step', () => {})], metrics: '127.0.0.1:0' }
    await expect(createApp(cluster.db, options)).rejects.toThrow('npm install prom-client')
  })

  describe.each(tested)('under $name', ({ name, command }) => {
    const secure = new TlsFixture()
    const smoke = async (args: string, variables: NodeJS.ProcessEnv = {}) => {
      const env = { PATH: runtimes.env.PATH, HOLDFAST_ENDPOINTS: cluster.endpoints.join(), ...variables }
      return JSON.parse(await projects.sdkOnly.run(`exec ${command} smoke.js ${args}`, env))
    }
    const withTls = (endpoint: string) => ({ HOLDFAST_ENDPOINTS: endpoint, HOLDFAST_CERTS: secure.certs('host-app') })

    beforeAll(() => secure.start(1, {}))
    afterAll(() => secure.clear())

    it.concurrent.each([
      ['uses the store, also after idling', 'store', [[['pen', 3]], 900_000]],
      ['uses a table', 'tables', { id: 7, email: 'ann@example.com' }],
      ['hosts and calls an entity, a workflow and a consumer, also after idling', 'apps', APPS_RESULT],
      ['serves HTTP', 'http', 5],
      ['runs an isolated task', 'isolation', 49],
    ])('%s', async (_, part, expected) => {
      expect(await smoke(`${part} ${name}-${part}`)).toEqual(expected)
    })

    it.concurrent.each([
      ['command', 'blockedCommand', 'an input to the command hang of counter/a is quarantined'],
      ['task', 'blockedTask', 'blocked the event loop'],
    ])('has a watchdog that ends an endless %s', async (_, part, message) => {
      await expect(smoke(`${part} ${name}-${part}`)).rejects.toMatchObject({ stderr: expect.stringContaining(message) })
    })

    it.concurrent(name === 'bun' ? 'refuses to host a workflow function' : 'hosts a workflow function', async () => {
      const outcome = await smoke(`functions ${name}-functions`).catch(({ stderr }) => stderr)
      expect(outcome).toEqual(name === 'bun' ? expect.stringContaining('host it under Node or Deno') : 21)
    })

    it.concurrent('hosts and calls with TLS', async () => {
      expect(await smoke('apps app', withTls(secure.endpoints[0]!))).toEqual(APPS_RESULT)
    })

    it.concurrent('refuses a node whose certificate is for another host name', async () => {
      const endpoint = secure.endpoints[0]!.replace('127.0.0.1', 'localhost')
      const stderr = expect.stringMatching(/certificate.*localhost/)
      await expect(smoke('store app 8s', withTls(endpoint))).rejects.toMatchObject({ stderr })
    })
  })
}
