import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import type { Scope } from '../../jepsen-like-tests/runner/command.js'
import { type App, createApp } from '../../src/app/index.js'
import type { Holdfast } from '../../src/client/index.js'

/**
 * Starts a host process that serves a module of bench/lib/apps. Returns the process, its name as a host, and an app
 * through which this process can call it.
 */
export async function startHost(
  db: Holdfast,
  scope: Scope,
  {
    name,
    module,
  }: {
    name: string
    module:
      | 'auctions'
      | 'betting'
      | 'workflows'
      | 'flux'
      | 'metering'
      | 'serverless'
      | 'subscriptions'
      | 'subscriptions-renamed'
  },
): Promise<{ app: App; pid: number; child: ChildProcess; host: string }> {
  const endpoints = (await db.cluster.status()).nodes.map(({ address }) => address).join()
  const child = fork(new URL('./apps/host-main.js', import.meta.url), [endpoints, name, module], { execArgv: [] })
  scope.defer('a host', () => child.kill('SIGKILL'))
  const [host] = await once(child, 'message')
  const app = await createApp(db, { name, timeout: 60_000 })
  scope.defer('the app client', () => app.close())
  return { app, pid: child.pid!, child, host }
}
