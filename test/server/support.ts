import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, vi } from 'vitest'
import { type ClusterStatus, connect, type Holdfast, HoldfastError, initCluster } from '../../src/client/index.js'
import type { Logger } from '../../src/common/base/ports.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { type NodeOptions, type RunningNode, startNode } from '../../src/server/index.js'
import { ConditionVariable } from '../support/condition-variable.js'
import { WAIT } from '../support/wait.js'

export async function freePort(): Promise<number> {
  return (await freePorts(1))[0]!
}

export async function freeAddress(): Promise<string> {
  return `127.0.0.1:${await freePort()}`
}

/** A logger whose lines a test can read. */
export class RecordingLogger implements Logger {
  readonly all: string[] = []
  readonly records: { readonly level: string; readonly message: string; readonly fields: unknown }[] = []
  readonly #logged = new ConditionVariable()
  readonly debug = this.log.bind(this, 'debug')
  readonly info = this.log.bind(this, 'info')
  readonly warn = this.log.bind(this, 'warn')
  readonly error = this.log.bind(this, 'error')

  log(level: string, message: string, fields?: unknown): void {
    this.all.push(`${level}: ${message}`)
    this.records.push({ level, message, fields })
    this.#logged.notifyAll()
  }

  find(pattern: RegExp): Promise<string> {
    return this.until(() => this.all.find((line) => pattern.test(line)) ?? null)
  }

  /** Calls `check` after each logged line, and resolves with its first result that is neither null nor false. */
  until<Value>(check: () => Value | null): Promise<Value> {
    return this.#logged.until(check)
  }

  /** Resolves once at least `count` lines match, including those logged earlier. */
  async waitForCount(pattern: RegExp, count: number): Promise<void> {
    await this.until(() => this.count(pattern) >= count)
  }

  count(pattern: RegExp): number {
    return this.all.filter((line) => pattern.test(line)).length
  }
}

/** Two segments are written in full when a node is created, so small ones save time. */
const SEGMENT_BYTES = 4 * 1024 * 1024

/** A node in this process. Its options persist, so that it restarts with the same addresses and data. */
export class TestNode {
  readonly directory: string
  readonly client: string
  readonly peer: string
  join: readonly string[]
  readonly lines = new RecordingLogger()
  /** The build of `startNode` that the next start uses. */
  program: typeof startNode = startNode
  /** The fatal errors that the node has reported. `ServerFixture.clear` fails if there are any. */
  readonly fatalErrors: string[] = []
  #running: RunningNode | null = null

  constructor(options: { directory: string; client: string; peer: string; join?: readonly string[] }) {
    this.directory = options.directory
    this.client = options.client
    this.peer = options.peer
    this.join = options.join ?? []
  }

  get id(): number | null {
    return this.#running?.node ?? null
  }

  /** Resolves with the node's id once it belongs to a cluster. */
  joined(): Promise<number> {
    return this.lines.until(() => this.id)
  }

  get http(): string | null {
    return this.#running?.httpAddress ?? null
  }

  async start(overrides: Partial<NodeOptions> = {}): Promise<this> {
    this.#running = await this.program({
      dataDir: this.directory,
      listen: this.client,
      peerListen: this.peer,
      join: this.join,
      logger: this.lines,
      walSegmentBytes: SEGMENT_BYTES,
      fatal: (reason, cause) => {
        this.fatalErrors.push(`${reason}: ${cause instanceof Error ? cause.stack : cause}`)
        throw new Error(reason)
      },
      ...overrides,
    })
    return this
  }

  /** Resolves when the node has stopped itself because its peers rejected it. */
  get closed(): Promise<{ code: string; message: string }> {
    return this.#running?.closed ?? Promise.reject(new Error('the node is not running'))
  }

  async stop(options: { readonly drain?: boolean } = {}): Promise<void> {
    await this.#running?.stop(options)
    this.#running = null
  }
}

/** Creates the nodes, clients and folders of a test. `clear` closes and removes them all. */
export class ServerFixture {
  readonly nodes: TestNode[] = []
  #folder: string | null = null
  readonly #cleanups: (() => Promise<unknown>)[] = []

  onCleanup(close: () => Promise<unknown>): void {
    this.#cleanups.push(close)
  }

  async folder(): Promise<string> {
    this.#folder ??= await mkdtemp(join(tmpdir(), 'holdfast-server-'))
    return this.#folder
  }

  /** A node that was not started yet. */
  async node(joins: readonly string[] = []): Promise<TestNode> {
    const directory = join(await this.folder(), `data-${this.nodes.length + 1}`)
    const node = new TestNode({ directory, client: await freeAddress(), peer: await freeAddress(), join: joins })
    this.nodes.push(node)
    return node
  }

  /** Running nodes that know each other's addresses, before `init`. */
  async uninitializedNodes(count: number): Promise<TestNode[]> {
    const nodes: TestNode[] = []
    for (let i = 0; i < count; i++) nodes.push(await this.node())
    for (const node of nodes) node.join = nodes.map(({ peer }) => peer)
    await Promise.all(nodes.map((node) => node.start()))
    return nodes
  }

  /** The nodes of a new cluster, all of them serving. */
  async cluster(count: number, splitAt: readonly string[] = []): Promise<TestNode[]> {
    const nodes = await this.uninitializedNodes(count)
    await initCluster(nodes[0]!.client, { splitAt })
    const db = await this.connect(nodes)
    await waitUntilServing(db, { nodes: count, ranges: 2 + splitAt.length })
    return nodes
  }

  async init(node: TestNode): Promise<void> {
    await initCluster(node.client)
    await waitUntilServing(await this.connect([node]), { nodes: 1, ranges: 2 })
  }

  async connect(nodes: readonly TestNode[]): Promise<Holdfast> {
    const db = await connect({ endpoints: nodes.map(({ client }) => client), timeout: 30_000 })
    this.onCleanup(() => db.close())
    return db
  }

  async clear(): Promise<void> {
    for (const cleanup of this.#cleanups.splice(0).reverse()) await cleanup()
    const nodes = this.nodes.splice(0)
    await Promise.all(nodes.map((node) => node.stop({ drain: false })))
    if (this.#folder !== null) await rm(this.#folder, { recursive: true })
    this.#folder = null
    const fatalErrors = nodes.flatMap((node) => node.fatalErrors)
    if (fatalErrors.length > 0) throw new Error(`a node died: ${fatalErrors.join('; ')}`)
  }
}

/** Resolves when this number of nodes answer and this number of ranges have leaders. */
export function waitUntilServing(db: Holdfast, expected: { nodes: number; ranges: number }): Promise<ClusterStatus> {
  return vi.waitFor(async () => {
    const status = await db.cluster.status()
    expect(status.nodes.map(({ up }) => up)).toEqual(Array(expected.nodes).fill(true))
    expect(status.ranges).toHaveLength(expected.ranges)
    expect(status.ranges.map(({ leader }) => leader)).not.toContain(null)
    return status
  }, WAIT)
}

/** Turns UNAVAILABLE into null. Just after `init`, all nodes may still be starting. */
export function ignoreUnavailable(error: unknown): null {
  if (error instanceof HoldfastError && error.code === 'UNAVAILABLE') return null
  throw error
}

/** Returns the error with which a promise rejects. Throws if it resolves. */
export async function rejectionOf(promise: Promise<unknown>): Promise<{ code?: string; message: string }> {
  return promise.then(
    () => {
      throw new Error('expected the promise to reject')
    },
    (error: { code?: string; message: string }) => error,
  )
}
