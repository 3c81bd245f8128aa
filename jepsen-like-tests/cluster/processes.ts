import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, fstatSync, openSync } from 'node:fs'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import http from 'node:http'
import https from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ConnectOptions, connect, type Holdfast } from '../../src/client/index.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { type Build, THIS_BUILD } from './builds.js'
import { type ExitStatus, type UnexpectedExit, unexpectedExit } from './exits.js'

/** How long a new cluster may take to start serving, even on a slow machine. */
const START_TIMEOUT_MS = 120_000

/**
 * Retries `attempt` until it returns something other than false, null or undefined. On timeout, the last error becomes
 * the `cause`. This is for programs that run outside Vitest; tests use `expect.poll`.
 */
export async function waitUntil<T extends object | string | number | true>(
  description: string,
  timeoutMs: number,
  attempt: () => Promise<T | false | null | undefined>,
): Promise<T> {
  const deadline = Date.now() + timeoutMs
  let lastError: unknown = null
  while (Date.now() < deadline) {
    try {
      const value = await attempt()
      if (value !== false && value !== null && value !== undefined) return value
    } catch (error) {
      lastError = error
    }
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
  throw new Error(`timed out after ${timeoutMs} ms waiting for: ${description}`, { cause: lastError })
}

/** Runs the command line tool. Resolves with its output, and rejects if it fails. */
export async function runCli(args: readonly string[], build = THIS_BUILD): Promise<string> {
  const child = spawn(process.execPath, [build.cliPath, ...args], { stdio: ['ignore', 'pipe', 'pipe'] })
  let output = ''
  let errors = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    errors += text
  })
  const [code] = (await once(child, 'close')) as [number | null]
  if (code !== 0) throw new Error(`holdfast ${args.join(' ')} exited with code ${code}: ${errors.trim()}`)
  return output
}

/** Whether a URL answers with 200. Like a Kubernetes probe, this does not verify the certificate. */
export function answersOk(url: string): Promise<boolean> {
  const signal = AbortSignal.timeout(2_000)
  const request = url.startsWith('https:')
    ? https.get(url, { signal, rejectUnauthorized: false })
    : http.get(url, { signal })
  return new Promise((resolve) => {
    request.on('error', () => resolve(false))
    request.on('response', (response) => {
      response.resume()
      resolve(response.statusCode === 200)
    })
  })
}

/** The addresses of a node, and how to start it inside its network. */
export interface NodeAddresses {
  /** host:port for clients; `peerListen` and `http` have the same form. */
  readonly listen: string
  readonly peerListen: string
  readonly http: string
  /** The address for clients, if it differs from `listen`. */
  readonly advertise?: string
  /** The address for other nodes, if it differs from `peerListen`. */
  readonly peerAdvertise?: string
  /** Prefix of the command line, as in `nsenter …`. It must start the node by exec, so that the process id stays the same. */
  readonly wrapper?: readonly string[]
}

export interface NodeOptions {
  readonly addresses: NodeAddresses
  /** The data directory. */
  readonly directory: string
  /** The output of the node is appended to this file. */
  readonly logFile: string
  readonly join: readonly string[]
  /** The address that the node announces to clients, if it differs from its own. */
  readonly advertise?: string
  /** Additional flags of `holdfast start`. */
  readonly flags?: readonly string[]
  /** Environment variables, in addition to those of this process. */
  readonly env?: Readonly<Record<string, string>>
}

/** Controls a node that runs as a child process (`holdfast start`). It can be killed and restarted on the same data. */
export class NodeProcess {
  /** The address for clients to connect to. */
  readonly clientAddress: string
  /** The address on which the node listens for clients. */
  readonly listenAddress: string
  readonly peerAddress: string
  readonly httpAddress: string
  readonly directory: string
  readonly logFile: string
  /** The unexpected exits of this node, across restarts. */
  readonly unexpectedExits: UnexpectedExit[] = []
  /** The build that the next `start` runs. */
  build = THIS_BUILD
  readonly #options: NodeOptions
  #child: ChildProcess | null = null
  #sentSignal: 'SIGKILL' | 'SIGTERM' | null = null
  #isClosed = false

  constructor(options: NodeOptions) {
    const { addresses, advertise } = options
    this.listenAddress = addresses.listen
    this.clientAddress = advertise ?? addresses.listen
    this.peerAddress = addresses.peerAdvertise ?? addresses.peerListen
    this.httpAddress = addresses.http
    this.directory = options.directory
    this.logFile = options.logFile
    this.#options = options
  }

  get pid(): number {
    return this.#child!.pid!
  }

  get isUp(): boolean {
    return this.#child !== null && this.#child.exitCode === null && this.#child.signalCode === null
  }

  /** How the last process exited, or null if it is running or was never started. */
  get exitStatus(): ExitStatus | null {
    if (this.#child === null || this.isUp) return null
    return { code: this.#child.exitCode, signal: this.#child.signalCode }
  }

  /** Like `exitStatus`, but null if the test asked the process to exit. */
  get unrequestedExitStatus(): ExitStatus | null {
    return this.#sentSignal === null ? this.exitStatus : null
  }

  /** Spawns the process without waiting for it to be ready. Throws after `close`. */
  start(): void {
    if (this.#isClosed) throw new Error('cannot start a node: the cluster has been stopped')
    const { addresses, join: others, flags = [], env = {} } = this.#options
    const log = openSync(this.logFile, 'a')
    const listen = ['--listen', addresses.listen, '--peer-listen', addresses.peerListen, '--http', addresses.http]
    const advertiseFlags = [
      ...flag('--advertise', this.#options.advertise),
      ...flag('--peer-advertise', addresses.peerAdvertise),
    ]
    const args = [
      'start',
      '--data-dir',
      this.directory,
      ...listen,
      ...advertiseFlags,
      '--join',
      others.join(','),
      ...flags,
    ]
    const [command, ...rest] = [...(addresses.wrapper ?? []), process.execPath, this.build.cliPath, ...args]
    this.#sentSignal = null
    const fromByte = fstatSync(log).size
    this.#child = spawn(command!, rest, { stdio: ['ignore', log, log], env: { ...environmentFor(this.build), ...env } })
    // This listener is registered first, so it runs before another one can restart the node.
    this.#child.once('exit', (code, signal) => {
      const exit = unexpectedExit({ code, signal }, { sentSignal: this.#sentSignal, logFile: this.logFile, fromByte })
      if (exit !== null) this.unexpectedExits.push(exit)
    })
    closeSync(log)
  }

  signal(signal: NodeJS.Signals): void {
    if (signal === 'SIGKILL' || signal === 'SIGTERM') this.#sentSignal = signal
    process.kill(this.pid, signal)
  }

  /** Sends the signal and waits until the process has exited. */
  async kill(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    if (this.#child === null || !this.isUp) return
    const exited = once(this.#child, 'exit')
    this.#sentSignal = signal
    this.#child.kill(signal)
    await exited
  }

  /** Kills the process and prevents further starts. */
  async close(): Promise<void> {
    this.#isClosed = true
    if (this.isUp) this.signal('SIGCONT')
    await this.kill('SIGKILL')
  }

  /** The result of /readyz; false if there is no answer. */
  isReady(): Promise<boolean> {
    const scheme = this.#options.flags?.includes('--certs') ? 'https' : 'http'
    return answersOk(`${scheme}://${this.httpAddress}/readyz`)
  }

  /** The last lines of the output. */
  async lastLines(count: number): Promise<string[]> {
    const text = await readFile(this.logFile, 'utf8')
    return text.trimEnd().split('\n').slice(-count)
  }
}

export interface ClusterOptions {
  readonly nodes?: number
  readonly splitAt?: readonly string[]
  /** Creates and returns the data directory of a node. Default: a folder next to its log. */
  readonly dataFolder?: (number: number, directory: string) => Promise<string>
  /** Returns the address that a node announces to clients instead of `listen`. */
  readonly advertise?: (listen: string) => Promise<string>
  /** Additional flags of `holdfast start`. */
  readonly flags?: readonly string[]
  /** Prefix of each node's command line; see {@link NodeAddresses.wrapper}. */
  readonly wrapper?: readonly string[]
  /** Gives each node a locality of its own, as if it ran on a separate machine. */
  readonly hasSeparateHosts?: boolean
  /** Replicas per range. Default: one on each node. */
  readonly replicas?: number
  /** Enables TLS. Clients authenticate as the root user. */
  readonly hasTls?: boolean
  /** The build that the nodes run. Default: this checkout. */
  readonly build?: Build | undefined
  /** Called before the first process starts, so that the caller can stop the cluster if it is interrupted. */
  readonly onCreated?: (cluster: ProcessCluster) => void
}

/** A cluster of real node processes, for black-box tests and benchmarks. */
export class ProcessCluster {
  readonly nodes: readonly NodeProcess[]
  /** The folder of `holdfast cert create`, if there is TLS. */
  certs: string | undefined

  constructor(nodes: readonly NodeProcess[]) {
    this.nodes = nodes
  }

  /** Starts a new cluster of real processes in a temporary directory, and initialises it. */
  static async start(options: ClusterOptions = {}): Promise<ProcessCluster> {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-'))
    const certs = options.hasTls ? join(directory, 'certs') : undefined
    if (certs) await runCli(['cert', 'create', certs, '--node', 'all=127.0.0.1'], options.build)
    const flags = [...(options.flags ?? []), ...flag('--certs', certs && join(certs, 'node-all'))]
    const cluster = new TemporaryCluster(directory, await createNodes(directory, { ...options, flags }))
    cluster.certs = certs
    for (const node of cluster.nodes) node.build = options.build ?? THIS_BUILD
    options.onCreated?.(cluster)
    try {
      await cluster.bootstrap(options.splitAt ?? [], options.replicas)
    } catch (error) {
      await cluster.stop()
      throw error
    }
    return cluster
  }

  /** Starts all nodes, creates a cluster, and waits until it has accepted a write. */
  async bootstrap(splitAt: readonly string[], replicaCount = this.nodes.length): Promise<void> {
    for (const node of this.nodes) node.start()
    const splits = splitAt.flatMap((key) => ['--split-at', key])
    const replicas = ['--replicas', String(replicaCount)]
    const init = [
      'init',
      '-e',
      this.nodes[0]!.listenAddress,
      ...replicas,
      ...splits,
      ...flag('--certs', this.#rootCerts),
    ]
    await waitUntil('init', START_TIMEOUT_MS, () => runCli(init, this.nodes[0]!.build))
    const db = await this.connect()
    await waitUntil('first write', START_TIMEOUT_MS, () => db.put('ready', true))
    await db.close()
  }

  get #rootCerts(): string | undefined {
    return this.certs && join(this.certs, 'user-root')
  }

  get endpoints(): string[] {
    return this.nodes.map((node) => node.clientAddress)
  }

  /** Connects an SDK client, with a default timeout of 20 s. */
  connect(options: ConnectOptions = {}): Promise<Holdfast> {
    return connect({ endpoints: this.endpoints, certs: this.#rootCerts, timeout: 20_000, ...options })
  }

  /** The node that leads the most ranges now. */
  async busiestLeader(db: Holdfast): Promise<NodeProcess> {
    const { nodes } = await db.cluster.status()
    const up = nodes.filter((node) => node.up).sort((a, b) => b.leaders - a.leaders)
    return this.nodes.find((node) => node.clientAddress === up[0]?.address)!
  }

  /** Kills all running processes. */
  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.close()))
  }
}

class TemporaryCluster extends ProcessCluster {
  readonly #directory: string

  constructor(directory: string, nodes: readonly NodeProcess[]) {
    super(nodes)
    this.#directory = directory
  }

  /** Also removes the data. */
  override async stop(): Promise<void> {
    await super.stop()
    await rm(this.#directory, { recursive: true, force: true })
  }
}

async function createNodes(directory: string, options: ClusterOptions): Promise<NodeProcess[]> {
  const count = options.nodes ?? 3
  const ports = await freePorts(count * 3)
  const address = (index: number): string => `127.0.0.1:${ports[index]}`
  const peers = Array.from({ length: count }, (_, index) => address(count + index))
  const nodes: NodeProcess[] = []
  for (let index = 0; index < count; index++) {
    const folder = join(directory, `node-${index + 1}`)
    const advertise = await options.advertise?.(address(index))
    nodes.push(
      new NodeProcess({
        addresses: {
          listen: address(index),
          peerListen: address(count + index),
          http: address(2 * count + index),
          wrapper: options.wrapper ?? [],
        },
        directory: (await options.dataFolder?.(index + 1, directory)) ?? folder,
        logFile: `${folder}.log`,
        join: peers,
        ...(advertise === undefined ? {} : { advertise }),
        flags: [
          ...(options.flags ?? []),
          ...(options.hasSeparateHosts ? ['--locality', `host=node-${index + 1}`] : []),
        ],
      }),
    )
  }
  return nodes
}

/** A node refuses a HOLDFAST_ variable that it does not know, so an older build inherits none. */
function environmentFor(build: Build): NodeJS.ProcessEnv {
  // The default cache size assumes that a node has the machine to itself.
  if (build.name === THIS_BUILD.name) return { HOLDFAST_CACHE_SIZE: '128MiB', ...process.env }
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('HOLDFAST_')))
}

function flag(name: string, value: string | undefined): string[] {
  return value === undefined ? [] : [name, value]
}
