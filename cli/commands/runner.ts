import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { totalmem } from 'node:os'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { parseProxies } from '../../src/app/http/admission/client-address.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { Logger } from '../../src/common/base/ports.js'
import { formatPortRange, type PortRange } from '../../src/common/process/port-range.js'
import { decodeText } from '../../src/common/process/user-text.js'
import { SecretsKey } from '../../src/platform/deploy/secrets.js'
import {
  DEFAULT_HOST_PORTS,
  defaultMemoryMb,
  type RunnerServiceOptions,
  startRunnerService,
} from '../../src/platform/runner/node/service.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { appName, existingFolder, httpOption } from '../input/apps.js'
import { address, type ClusterOptions, commaList, duration, integer, size, splitAddress } from '../input/arguments.js'
import { interruptible } from '../interrupt.js'
import { processLogger } from '../node/logging.js'
import { serveUntilStopped } from '../serve.js'

const MIB = 2 ** 20

interface RunnerFlags extends ClusterOptions, Partial<RunnerServiceOptions> {
  readonly listen: string
  /** In bytes. */
  readonly memory?: number
  readonly spares: number
  readonly shutdownGracePeriod: number
}

export function runnerCommand(context: Context): Command {
  return clusterCommand('runner', {
    details: `
Apps on one runner trust each other: they run as the same user, and can read the runner's files. To
separate apps, give each its own runner with --apps, under another user or in another container.

Hosts listen on the --host-ports of --listen, which callers and other runners dial at --advertise.
Point a load balancer's health check at /readyz/APP on the --metrics port. On SIGTERM the runner
hands its apps and connections over to other runners. If it is killed, its hosts end with it.`,
    examples: [
      'holdfast runner --http shop=7800',
      'holdfast runner --apps shop --listen 10.0.0.5 --certs host-runner --app-certs apps --secrets-key secrets.key',
    ],
    json: false,
  })
    .option('--apps <name,…>', 'run only these apps (default: all)', (text, previous?: string[]) =>
      commaList(text, previous).map(appName),
    )
    .option('--listen <host>', 'the IP address or DNS name to listen on', hostName, '127.0.0.1')
    .option('--advertise <host>', 'the IP address or DNS name that others dial (default: --listen)', hostName)
    .option(
      '--host-ports <first-last>',
      `the ports of hosts, two for each (default: ${formatPortRange(DEFAULT_HOST_PORTS)}, or any on loopback)`,
      portRange,
    )
    .addOption(httpOption())
    .option(
      '--trusted-proxies <app=subnet,…>',
      "add these addresses or subnets to the app's trustedProxies; can be repeated",
      trustedProxies,
    )
    .option(
      '--memory <size>',
      'what all hosts together may reserve (default: 75% of the memory)',
      size({ min: 128 * MIB }),
    )
    .option('--spares <n>', 'idle processes that shorten cold starts', integer({ min: 0, max: 64 }), 1)
    .option(
      '--app-certs <folder>',
      'with TLS: has a certificate folder for each app, named like the app',
      existingFolder,
    )
    .option(
      '--secrets-key <file>',
      'the key from "holdfast env create-key"',
      (file) => new SecretsKey(decodeText(readFileSync(file), file), file),
    )
    .option('--metrics <host:port>', 'serve Prometheus metrics at /metrics, and /livez and /readyz', (text) =>
      splitAddress(address(text)),
    )
    .addOption(
      new Option('--shutdown-grace-period <duration>', 'how long running tasks may take to finish after SIGTERM')
        .argParser(duration({ minMs: 0, maxMs: 86_400_000 }))
        .default(60_000, '1m'),
    )
    .option('--insecure', 'let anyone call the apps without TLS, even outside loopback')
    .action((flags: RunnerFlags) => interruptible((stop) => runRunner(context, flags, stop)))
}

async function runRunner(context: Context, flags: RunnerFlags, stop: AbortSignal): Promise<void> {
  // Apps keep the output busy, so a synchronous write could land in the middle of one of their lines.
  const logger = processLogger('info', { writesErrorsAtOnce: false })
  const memoryMb = memoryMbOf(flags, logger)
  const options = { apps: null, http: new Map(), memoryMb, insecure: false, ...flags, logger }
  await withCluster(context, flags, async (db) => {
    const { name, urls, metricsUrl, close } = await startRunnerService(db, options)
    logger.log('info', 'ready', {
      name,
      memoryMb,
      http: Object.fromEntries(urls),
      metrics: metricsUrl,
    })
    try {
      await serveUntilStopped(db, stop)
    } catch (error) {
      // Without their cluster, the hosts cannot finish anything.
      await close(0)
      throw error
    }
    logger.log('info', 'stopping')
    await close(flags.shutdownGracePeriod)
  }).finally(() => logger.flush())
}

/** A machine may be overcommitted on purpose, and may have swap. A container that exceeds its limit is killed. */
function memoryMbOf({ memory }: RunnerFlags, logger: Logger): number {
  if (memory === undefined) return defaultMemoryMb()
  const inMb = (bytes: number) => Math.floor(bytes / MIB)
  const setting = `--memory is ${inMb(memory)} MiB`
  const advice = `Lower it, or leave it out to get ${defaultMemoryMb()} MiB`
  const containerBytes = process.constrainedMemory() || Number.POSITIVE_INFINITY
  if (memory > containerBytes) {
    const problem = `this container is limited to ${inMb(containerBytes)} MiB`
    throw new HoldfastError('INVALID_ARGUMENT', `${setting}, but ${problem}. ${advice}`)
  }
  if (memory > totalmem()) {
    const problem = `this machine has ${inMb(totalmem())} MiB, so busy hosts may be killed`
    logger.log('warn', `${setting}, but ${problem}. ${advice}`)
  }
  return inMb(memory)
}

function trustedProxies(text: string, previous?: ReadonlyMap<string, readonly string[]>) {
  const [, app, list] = /^(.+)=(.+)$/.exec(text) ?? []
  if (app === undefined) throw new InvalidArgumentError('Expected APP=SUBNET, as in shop=10.244.0.0/16.')
  const subnets = commaList(list!, previous?.get(app))
  parseProxies(subnets)
  return new Map(previous).set(appName(app), subnets)
}

function portRange(text: string): PortRange {
  const [first = 0, last = 0] = /^(\d+)-(\d+)$/.exec(text)?.slice(1).map(Number) ?? []
  if (first > 0 && first + 2 <= last && last <= 65_535) return { first, last }
  throw new InvalidArgumentError(
    `Expected a range of at least three ports, such as ${formatPortRange(DEFAULT_HOST_PORTS)}.`,
  )
}

function hostName(text: string): string {
  if (isIP(text) !== 0 || /^[\w.-]+$/.test(text)) return text
  throw new InvalidArgumentError('Expected an IP address or a DNS name, without a port.')
}
