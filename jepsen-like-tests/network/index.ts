import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { promisify } from 'node:util'
import type { Nemesis } from '../nemeses/types.js'
import { NamespaceNetwork, whyNoNamespaces } from './namespaces.js'
import { ProxyNetwork } from './proxies.js'
import type { Network, NetworkOptions } from './types.js'

/** Set in a process that runs in its own network namespace. Nodes would mistake a HOLDFAST_ variable for a setting. */
const IN_NAMESPACE_ENV = 'JEPSEN_NAMESPACE'

/**
 * Re-executes this program in a new network namespace, and resolves to its exit code. Resolves to null if the caller
 * should do the work itself, because it is already in that namespace or the machine does not support namespaces.
 */
export async function reexecInNamespace(): Promise<number | null> {
  if (process.env[IN_NAMESPACE_ENV] !== undefined) {
    // The parent holds the other end of stdin, so this process exits when the parent does.
    await promisify(execFile)('ip', ['link', 'set', 'lo', 'up'])
    process.stdin.on('end', () => process.kill(process.pid, 'SIGTERM')).resume()
    return null
  }
  const reason = await whyNoNamespaces()
  if (reason !== null) {
    console.log(`no network namespaces: ${reason}; nodes are behind proxies`)
    return null
  }
  const command = ['--net', process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const child = spawn('unshare', command, {
    stdio: ['pipe', 'inherit', 'inherit'],
    env: { ...process.env, [IN_NAMESPACE_ENV]: '1' },
  })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => child.kill(signal))
  const [code] = (await once(child, 'exit')) as [number | null]
  return code ?? 1
}

/** Uses namespaces if they are available, and proxies otherwise, or if a nemesis needs proxies and none needs single packets. */
export function createNetwork(options: NetworkOptions, nemeses: readonly Nemesis[]): Promise<Network> {
  const wants = (medium: Nemesis['requiredNetwork']): boolean =>
    nemeses.some((nemesis) => nemesis.requiredNetwork === medium)
  const wantsProxies = wants('proxies') && !wants('packets')
  return process.env[IN_NAMESPACE_ENV] === undefined || wantsProxies
    ? ProxyNetwork.create(options)
    : NamespaceNetwork.create(options)
}
