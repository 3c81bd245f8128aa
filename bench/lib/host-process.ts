import { fork } from 'node:child_process'
import { once } from 'node:events'
import type { Scope } from '../../jepsen-like-tests/runner/command.js'
import { type App, createApp } from '../../src/app/index.js'
import type { Holdfast } from '../../src/client/index.js'

/** Starts a host in a process of its own, and opens its app here as a caller. */
export async function startHost(
  db: Holdfast,
  scope: Scope,
  { name, runs, execArgv = [] }: { name: string; runs: 'betting' | 'flows' | 'flux'; execArgv?: string[] },
): Promise<{ app: App; pid: number }> {
  const endpoints = (await db.cluster.status()).nodes.map(({ address }) => address).join()
  const child = fork(new URL('./host-program.js', import.meta.url), [endpoints, name, runs], { execArgv })
  scope.defer('a host', () => child.kill('SIGKILL'))
  await once(child, 'message')
  const app = await createApp(db, { name, timeout: 60_000 })
  scope.defer('a caller', () => app.close())
  return { app, pid: child.pid! }
}
