import { afterAll, it, vi } from 'vitest'
import { api } from '../../../../../docs/snippets/workflows/recipes.js'
import type { App, TaskContext } from '../../../../../src/app/index.js'
import { type SimulatedCluster, type SimulatedHost, simulate } from '../../../../../src/testing/index.js'

interface World {
  readonly cluster: SimulatedCluster
  readonly app: App
  readonly hosts: readonly SimulatedHost[]
  /** The requests that `api` has received, and `abort NAME` for those that were aborted. */
  readonly requests: readonly string[]
  /** How many seconds a request takes. The default is none. */
  readonly seconds: Record<string, number>
  /** What a request returns. The default is its own text. */
  readonly replies: Record<string, string>
  /** Starts another host. */
  host(...modules: object[]): Promise<SimulatedHost>
  pass(seconds: number): Promise<void>
  /** Lets a second pass, and then crashes and restarts the first host. */
  crash(): Promise<void>
}

/** Returns the body of a step that makes a request. */
export function post(request: string): (context: TaskContext) => Promise<string> {
  return ({ signal }) => api.post(request, { signal })
}

/** Returns a replacement for `it`. Its tests share one cluster, and each has an app of its own. */
export function onSharedCluster(): (title: string, body: (world: World) => Promise<void>) => void {
  const cluster = simulate({ seed: 1, nodes: 1 })
  let apps = 0
  afterAll(() => cluster.verify())

  async function run(body: (world: World) => Promise<void>): Promise<void> {
    apps++
    const name = `app-${apps}`
    const hosts: SimulatedHost[] = []
    const app = await cluster.app({ name })
    const pass = (seconds: number) => cluster.clock.sleep(1_000 * seconds)
    const crash = () => pass(1).then(() => hosts[0]!.restart())
    const host = async (...modules: object[]) => {
      const started = await cluster.host({ name, modules })
      hosts.push(started)
      return started
    }
    try {
      await body({ cluster, app, hosts, host, pass, crash, ...fakeApi(cluster) })
    } finally {
      await Promise.all([app, ...hosts].map((each) => each.close()))
    }
  }

  return (title, body) => it(title, () => cluster.run(() => run(body), { timeout: '10m' }))
}

function fakeApi({ clock }: SimulatedCluster): Pick<World, 'requests' | 'seconds' | 'replies'> {
  const requests: string[] = []
  const seconds: World['seconds'] = {}
  const replies: World['replies'] = {}
  vi.spyOn(api, 'post').mockImplementation(async (request, options) => {
    requests.push(request)
    await new Promise<void>((resolve) => {
      clock.setTimer(1_000 * (seconds[request] ?? 0), resolve)
      options?.signal.addEventListener('abort', () => resolve())
    })
    if (options?.signal.aborted) requests.push(`abort ${request}`)
    options?.signal.throwIfAborted()
    return replies[request] ?? request
  })
  return { requests, seconds, replies }
}
