import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, fstatSync, openSync } from 'node:fs'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ConnectOptions, connect, type Holdfast } from '../../src/client/index.js'
import { type Build, THIS_BUILD } from './builds.js'
import { type Ended, type OwnEnd, ownEnd } from './ends.js'
import { freePorts } from './free-ports.js'

/** Time limit for creating a cluster until it serves, also on slow machines. */
const START_WITHIN_MS = 120_000

/** Repeats `attempt` until it returns a value. Throws its last error after `withinMs`. */
export async function eventually<T>(what: string, withinMs: number, attempt: () => Promise<T | null>): Promise<T> {
  const until = Date.now() + withinMs
  let last: unknown = null
  while (Date.now() < until) {
    try {
      const value = await attempt()
      if (value !== null) return value
    } catch (error) {
      last = error
    }
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
  throw new Error(`${what}: not within ${withinMs} ms`, { cause: last })
}

/** Runs the command line tool. Resolves with its output, and rejects if it fails. */
export async function runCli(args: readonly string[], build = THIS_BUILD): Promise<string> {
  const child = spawn(process.execPath, [build.program, ...args], { stdio: ['ignore', 'pipe', 'pipe'] })
  let output = ''
  let errors = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    errors += text
  })
  const [code] = (await once(child, 'close')) as [number | null]
  if (code !== 0) throw new Error(`holdfast ${args.join(' ')} ended with ${code}: ${errors.trim()}`)
  return output
}

/** The addresses of a node, and how to start it there. */
export interface NodePlace {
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
  readonly place: NodePlace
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

/** A node in a separate process. */
export class NodeProcess {
  /** The address for clients to connect to. */
  readonly clientAddress: string
  /** The address on which the node listens for clients. */
  readonly listenAddress: string
  readonly peerAddress: string
  readonly httpAddress: string
  readonly directory: string
  readonly logFile: string
  /** All ends of its processes that the test did not request. */
  readonly ownEnds: OwnEnd[] = []
  /** What the next `start` runs. */
  build = THIS_BUILD
  readonly #options: NodeOptions
  #child: ChildProcess | null = null
  #asked: 'SIGKILL' | 'SIGTERM' | null = null
  #isClosed = false

  constructor(options: NodeOptions) {
    const { place, advertise } = options
    this.listenAddress = place.listen
    this.clientAddress = advertise ?? place.listen
    this.peerAddress = place.peerAdvertise ?? place.peerListen
    this.httpAddress = place.http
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

  /** How the last process ended; null if it is running, or there was none. */
  get ended(): Ended | null {
    if (this.#child === null || this.isUp) return null
    return { code: this.#child.exitCode, signal: this.#child.signalCode }
  }

  /** How the last process ended, if the test did not request it. */
  get endedByItself(): Ended | null {
    return this.#asked === null ? this.ended : null
  }

  /** Throws after `close`. */
  start(): void {
    if (this.#isClosed) throw new Error('the cluster is being taken down')
    const { place, join: others, flags = [], env = {} } = this.#options
    const log = openSync(this.logFile, 'a')
    const listen = ['--listen', place.listen, '--peer-listen', place.peerListen, '--http', place.http]
    const told = [...flag('--advertise', this.#options.advertise), ...flag('--peer-advertise', place.peerAdvertise)]
    const args = ['start', '--data-dir', this.directory, ...listen, ...told, '--join', others.join(','), ...flags]
    const [command, ...rest] = [...(place.wrapper ?? []), process.execPath, this.build.program, ...args]
    this.#asked = null
    const fromByte = fstatSync(log).size
    this.#child = spawn(command!, rest, { stdio: ['ignore', log, log], env: { ...process.env, ...env } })
    // Registered first, before anybody else can react and start the next process.
    this.#child.once('exit', (code, signal) => {
      const end = ownEnd({ code, signal }, { asked: this.#asked, logFile: this.logFile, fromByte })
      if (end !== null) this.ownEnds.push(end)
    })
    closeSync(log)
  }

  signal(signal: NodeJS.Signals): void {
    if (signal === 'SIGKILL' || signal === 'SIGTERM') this.#asked = signal
    process.kill(this.pid, signal)
  }

  /** Sends the signal and waits until the process has ended. */
  async end(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    if (this.#child === null || !this.isUp) return
    const gone = once(this.#child, 'exit')
    this.#asked = signal
    this.#child.kill(signal)
    await gone
  }

  /** Kills the process and prevents further starts. */
  async close(): Promise<void> {
    this.#isClosed = true
    if (this.isUp) this.signal('SIGCONT')
    await this.end('SIGKILL')
  }

  /** The result of /readyz; false if there is no answer. */
  async isReady(): Promise<boolean> {
    try {
      const answer = await fetch(`http://${this.httpAddress}/readyz`, { signal: AbortSignal.timeout(2_000) })
      await answer.arrayBuffer()
      return answer.ok
    } catch {
      return false
    }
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
  /** With certificates. Clients are root. */
  readonly hasTls?: boolean
  /** Default: this one. */
  readonly build?: Build | undefined
  /** Called before the first process starts, so that the caller can stop the cluster if it is interrupted. */
  readonly onMade?: (cluster: ProcessCluster) => void
}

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
    if (certs) await runCli(['cert', 'create', certs, '--node', 'all=127.0.0.1'])
    const flags = [...(options.flags ?? []), ...flag('--certs', certs && join(certs, 'node-all'))]
    const cluster = new TemporaryCluster(directory, await makeNodes(directory, { ...options, flags }))
    cluster.certs = certs
    for (const node of cluster.nodes) node.build = options.build ?? THIS_BUILD
    options.onMade?.(cluster)
    try {
      await cluster.begin(options.splitAt ?? [])
    } catch (error) {
      await cluster.stop()
      throw error
    }
    return cluster
  }

  /** Starts all nodes, creates a cluster with a replica of every range on each node, and waits until it has accepted a write. */
  async begin(splitAt: readonly string[]): Promise<void> {
    for (const node of this.nodes) node.start()
    const splits = splitAt.flatMap((key) => ['--split-at', key])
    const replicas = ['--replicas', String(this.nodes.length)]
    const init = [
      'init',
      '--endpoint',
      this.nodes[0]!.listenAddress,
      ...replicas,
      ...splits,
      ...flag('--certs', this.#root),
    ]
    await eventually('init', START_WITHIN_MS, () => runCli(init, this.nodes[0]!.build))
    const db = await this.connect()
    await eventually('first write', START_WITHIN_MS, () => db.put('ready', true))
    await db.close()
  }

  get #root(): string | undefined {
    return this.certs && join(this.certs, 'user-root')
  }

  get endpoints(): string[] {
    return this.nodes.map((node) => node.clientAddress)
  }

  /** `deadlineMs`: for calls without their own deadline. Default: 20,000. */
  connect(options: ConnectOptions = {}): Promise<Holdfast> {
    return connect({ endpoints: this.endpoints, certs: this.#root, timeout: 20_000, ...options })
  }

  /** The node that leads the most ranges now. */
  async busiest(db: Holdfast): Promise<NodeProcess> {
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

async function makeNodes(directory: string, options: ClusterOptions): Promise<NodeProcess[]> {
  const count = options.nodes ?? 3
  const ports = await freePorts(count * 3)
  const address = (at: number): string => `127.0.0.1:${ports[at]}`
  const peers = Array.from({ length: count }, (_, at) => address(count + at))
  const nodes: NodeProcess[] = []
  for (let at = 0; at < count; at++) {
    const folder = join(directory, `node-${at + 1}`)
    const advertise = await options.advertise?.(address(at))
    nodes.push(
      new NodeProcess({
        place: { listen: address(at), peerListen: address(count + at), http: address(2 * count + at) },
        directory: (await options.dataFolder?.(at + 1, directory)) ?? folder,
        logFile: `${folder}.log`,
        join: peers,
        ...(advertise === undefined ? {} : { advertise }),
        ...(options.flags === undefined ? {} : { flags: options.flags }),
      }),
    )
  }
  return nodes
}

function flag(name: string, value: string | undefined): string[] {
  return value === undefined ? [] : [name, value]
}
