import { createReadStream, existsSync } from 'node:fs'
import type { Command } from 'commander'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { fetchPage, recoveriesWithoutKeys, statusWithoutKeys } from '../debug/cluster.js'
import { LOG_LINES_MAX, readLog } from '../debug/log-lines.js'
import { certificateReport, filesReport, identityReport, machineReport } from '../debug/machine.js'
import { addressList, type ClusterOptions, credentialsOf, endpointsOf, splitAddress } from '../input/arguments.js'
import { CONFIG_FILE, HTTP_PORT_OFFSET, readStartSettings } from '../node/start-config.js'
import { inputOf, writeLine } from '../output/terminal.js'

const TIMEOUT_MS = 5_000

interface DebugOptions extends ClusterOptions {
  readonly dataDir?: string
  readonly config?: string
  readonly http?: readonly string[]
  readonly log?: readonly string[]
}

export function debugCommand(context: Context): Command {
  return clusterCommand('debug', {
    details: `
Prints JSON with versions, settings, file names and sizes, logs, and health probes. With the "monitor"
permission it adds the status, placement and metrics, and with "admin" past recoveries. Anything that
cannot be collected is listed with the reason under "missing", and the exit code is still 0.

The report contains no keys, values, range bounds, audit records, passwords, hashes, tokens or
private keys. It does contain addresses, paths, and the names of users and apps in error messages,
so read it before you send it.`,
    examples: [
      'holdfast debug > report.json',
      'holdfast debug --data-dir /var/lib/holdfast --log node-1.log node-2.log > report.json',
      'journalctl -u holdfast | holdfast debug --config /etc/holdfast/holdfast.yaml --log - > report.json',
    ],
    json: false,
    timeoutMs: TIMEOUT_MS,
  })
    .option('--log <file...>', `include the last ${LOG_LINES_MAX} lines of these node logs; - is standard input`)
    .option('--config <file>', `configuration file of a node on this machine (default: ${CONFIG_FILE}, if it exists)`)
    .option('--data-dir <folder>', "that node's data directory, which may be in use (default: from its settings)")
    .option(
      '--http <host:port,…>',
      `monitoring addresses (default: each node's client port + ${HTTP_PORT_OFFSET}, which is reachable only locally unless the node sets --http)`,
      addressList,
    )
    .action(async (options: DebugOptions) => {
      await writeLine(context.terminal, JSON.stringify(await collect(context, options), null, 2))
    })
}

/** Runs `get`. If it fails, records the reason under `name` and returns undefined. */
type Attempt = <Part>(name: string, get: () => Promise<Part>) => Promise<Part | undefined>

async function collect(context: Context, options: DebugOptions) {
  const { terminal } = context
  const { env } = terminal
  const missing: Record<string, string> = {}
  const attempt: Attempt = (name, get) =>
    get().catch((error: Error) => {
      missing[name] = error.message
      terminal.note(`skipping ${name}: ${error.message}\n`)
      return undefined
    })
  const at = new Date().toISOString()
  const file = options.config ?? (existsSync(CONFIG_FILE) ? CONFIG_FILE : null)
  const settings = await attempt('settings', () =>
    readStartSettings({ file, env, flags: {} }).catch(() => {
      // The original error is dropped because it may quote the file, which could contain secrets.
      throw new Error('the settings are missing or invalid; run `holdfast start` to see why')
    }),
  )
  const data = options.dataDir ?? settings?.['data-dir']
  const certs = options.certs ?? settings?.certs
  // On a node's machine, the node's own settings say how to connect to it.
  const localAddress = env.HOLDFAST_ENDPOINTS ? undefined : (settings?.advertise ?? settings?.listen)
  const endpoints = options.endpoints ?? (localAddress === undefined ? endpointsOf(options, env) : [localAddress])
  const connection = { ...options, endpoints, ...(certs !== undefined && { certs }) }
  const cluster = await clusterReport(context, connection, attempt)
  const logs: Record<string, unknown> = {}
  for (const path of options.log ?? []) {
    logs[path] = await attempt(`the log ${path}`, () =>
      readLog(path === '-' ? inputOf(terminal) : createReadStream(path)),
    )
  }
  return {
    at,
    missing,
    machine: machineReport(env),
    settings,
    certificates: certs && (await attempt('certificates', () => certificateReport(certs))),
    identity: data && (await attempt('identity', () => identityReport(data))),
    directory: data && (await attempt('directory', () => filesReport(data))),
    ...cluster,
    logs,
  }
}

async function clusterReport(
  context: Context,
  options: DebugOptions & { endpoints: readonly string[] },
  attempt: Attempt,
) {
  const reports = await attempt('the cluster', () =>
    withCluster(context, options, ({ cluster }) =>
      Promise.all([
        attempt('status', async () => {
          const first = await cluster.status()
          // Ask again if a node seems down: on a busy machine the first TLS handshakes may have been too slow.
          return statusWithoutKeys(first.nodes.every(({ up }) => up) ? first : await cluster.status())
        }),
        attempt('placement', () => cluster.placement()),
        attempt('recoveries', () => cluster.recoveries().then(recoveriesWithoutKeys)),
      ]),
    ),
  )
  const [status, placement, recoveries] = reports ?? []
  const addresses =
    options.http ?? (status?.nodes.map(({ address }) => address) ?? options.endpoints).map(monitoringAddress)
  const fetchOptions = { credentials: credentialsOf(options, context.terminal.env), timeoutMs: options.timeout }
  const monitoring = addresses.map(async (address) => {
    const page = (path: string) => attempt(address + path, () => fetchPage({ address, path }, fetchOptions))
    const [live, ready, metrics] = await Promise.all([page('/livez'), page('/readyz'), page('/metrics')])
    return { address, live: live?.[0], ready: ready?.[0], metrics }
  })
  return { status, placement, recoveries, monitoring: await Promise.all(monitoring) }
}

function monitoringAddress(clientAddress: string): string {
  return clientAddress.replace(/\d+$/, String(splitAddress(clientAddress).port + HTTP_PORT_OFFSET))
}
