import { existsSync } from 'node:fs'
import { copyFile, mkdtemp, readdir, rm, truncate } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import type { Holdfast } from '../../src/client/index.js'
import { CallLoops, Ledger, valueFor } from '../clients/ledger.js'
import { LocalReplicaReader } from '../clients/local-replicas.js'
import { STUCK_AFTER_MS, waitUntilHealthy } from '../cluster/health.js'
import { type NodeProcess, ProcessCluster, waitUntil } from '../cluster/processes.js'
import {
  corruptContent,
  corruptFile,
  largestOfKind,
  listNodeFiles,
  MOVED_ASIDE,
  type NodeFile,
} from '../faults/bit-rot.js'
import { messageOf, type Scope } from '../runner/command.js'
import {
  type BitRotCase,
  CORRUPTION_RECORD,
  casesOf,
  ROUNDS,
  type RoundCorruption,
  type StopSignal,
} from './rot-cases.js'
import { type ThoroughCheck, verifyData, verifyLocalReplicas, verifyThoroughly } from './rot-check.js'
import { type RecoveryMethod, recoverNodes } from './rot-recovery.js'

const WRITERS = 64
const READERS = 4
const VALUE_BYTES = 256
/** Writes made before and during a node's downtime, so that its WAL has recent entries and it must catch up. */
const FRESH_WRITES = 200
const RANGES = ['a', 'b', 'c', 'd']
const RUNNING_KIND = 'state table, while running'
const SAMPLED_KEYS = 32
const RECORD_ATTEMPTS = 5
const EXIT_TIMEOUT_MS = 10_000
const STARTS_MAX = 4

export interface BitRotResult {
  readonly kind: string
  readonly description: string
  readonly recoveries: readonly RecoveryMethod[]
  readonly violations: readonly string[]
}

/**
 * Corrupts files in a cluster of three nodes and four data ranges. After each case the nodes must recover, either
 * automatically or by the command that they suggest, and no read may return wrong data. Do not reuse a run after a
 * violation.
 */
export class BitRotRun {
  readonly #cluster: ProcessCluster
  readonly #db: Holdfast
  readonly #ledger = new Ledger(VALUE_BYTES)
  readonly #readers = new CallLoops()
  #wrongReads: string[] = []
  #written = 0
  /** Number of single reads that were compared while a node was down or recovering. */
  reads = 0

  private constructor(cluster: ProcessCluster, db: Holdfast) {
    this.#cluster = cluster
    this.#db = db
  }

  static async create(options: { scope: Scope; keys: number }): Promise<BitRotRun> {
    const onCreated = (created: ProcessCluster): void => options.scope.defer('processes', () => created.stop())
    const splitAt = RANGES.slice(1).map((name) => `w/${name}`)
    const cluster = await ProcessCluster.start({ splitAt, onCreated })
    const run = new BitRotRun(cluster, await cluster.connect({ timeout: STUCK_AFTER_MS }))
    await run.#write(options.keys)
    // When LevelDB is opened it writes the content of its log into a table.
    for (const node of cluster.nodes) await run.#restart(node)
    return run
  }

  /** Lists the test cases for a node, based on the files that it really leaves behind. */
  async cases(index: number): Promise<BitRotCase[]> {
    const node = this.#cluster.nodes[index]!
    const filesAfter = async (signal: StopSignal): Promise<NodeFile[]> => {
      await node.kill(signal)
      const files = await listNodeFiles(node.directory)
      node.start()
      await waitUntilHealthy(this.#cluster, this.#db, STUCK_AFTER_MS)
      return files
    }
    return casesOf({ SIGTERM: await filesAfter('SIGTERM'), SIGKILL: await filesAfter('SIGKILL') })
  }

  /** Stops a node, corrupts one file, restarts the node, and verifies all data. */
  async corruptStoppedNode(index: number, { kind, mode, signal }: BitRotCase): Promise<BitRotResult> {
    const node = this.#cluster.nodes[index]!
    await this.#write(FRESH_WRITES)
    if (kind === CORRUPTION_RECORD) await this.#leaveCorruptionRecord(node)
    const file = await this.#stopAndFindFile(node, signal, kind)
    const description = `${kind}, ${mode}, after ${signal}: ${await corruptFile(node.directory, file, mode)}`
    return this.#recoverAndVerify({ kind, description, corrupted: [node] })
  }

  /**
   * Truncates a table that the running node has memory-mapped, and makes the node read it. Reading past the end kills
   * the process with SIGBUS, which the next start must mention as a possible cause.
   */
  async truncateWhileRunning(index: number): Promise<BitRotResult> {
    const node = this.#cluster.nodes[index]!
    await this.#stopAndFindFile(node, 'SIGTERM', 'state table')
    node.start()
    await waitUntilHealthy(this.#cluster, this.#db, STUCK_AFTER_MS)
    const path = await waitUntil('a table to truncate', STUCK_AFTER_MS, () => this.#truncateTable(node))
    return this.#verifyRunningNode(node, `truncated while running: ${path}`)
  }

  /** Flips a bit of a value in a table of the running process. */
  async flipBitWhileRunning(index: number): Promise<BitRotResult> {
    const node = this.#cluster.nodes[index]!
    const key = await this.#writeKey('w/a/running')
    await waitUntilHealthy(this.#cluster, this.#db, STUCK_AFTER_MS)
    await this.#restart(node)
    const detail = await corruptContent(node.directory, 'state table', randomPartOf(key))
    if (detail === null) throw new Error(`no state table holds ${key}`)
    return this.#verifyRunningNode(node, `bit flipped in a value while running: ${detail}`)
  }

  /** Corrupts a different kind of file on each node. Two replicas of every range stay intact. */
  async corruptAllNodes(round: number): Promise<BitRotResult> {
    const corruptions = ROUNDS[round % ROUNDS.length]!
    const { nodes } = this.#cluster
    const targets = corruptions.map((corruption, index) => ({
      corruption,
      node: nodes[(round + index) % nodes.length]!,
      key: '',
    }))
    await waitUntilHealthy(this.#cluster, this.#db, STUCK_AFTER_MS)
    for (const [index, target] of targets.entries()) {
      if (target.corruption.mode === 'value') target.key = await this.#placeValue(target.corruption, target.node, index)
    }
    await Promise.all(
      targets.map(({ corruption, node }) => node.kill(corruption.kind === 'LOCK' ? 'SIGKILL' : 'SIGTERM')),
    )
    const changes: string[] = []
    for (const { corruption, node, key } of targets)
      changes.push(`${corruption.kind}: ${await applyCorruption(node, corruption, key)}`)
    const corrupted = targets.map(({ node }) => node)
    return this.#recoverAndVerify({ kind: 'all nodes', description: changes.join('; '), corrupted })
  }

  /** Runs the expensive checks, which include making this node the leader of every range. */
  async verifyThoroughly(index: number): Promise<ThoroughCheck> {
    const deps = { cluster: this.#cluster, db: this.#db, ledger: this.#ledger }
    return verifyThoroughly(deps, this.#cluster.nodes[index]!)
  }

  /** Copies the nodes' logs to a directory that outlives the run, and returns its path. */
  async saveLogs(): Promise<string> {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-rot-logs-'))
    for (const { logFile } of this.#cluster.nodes) await copyFile(logFile, join(directory, basename(logFile)))
    return directory
  }

  async finish(): Promise<void> {
    await this.#db.close()
    await this.#cluster.stop()
  }

  async #verifyRunningNode(node: NodeProcess, detail: string): Promise<BitRotResult> {
    const warningsBefore = await countUncleanShutdownWarnings(node)
    // A node that finds corruption may reject reads or exit, but must never return wrong data.
    const local = await verifyLocalReplicas({ db: this.#db, ledger: this.#ledger }, node).catch(messageOf)
    const differences = typeof local === 'string' ? null : local
    const exit =
      differences === null ? await waitUntil('', EXIT_TIMEOUT_MS, async () => node.exitStatus).catch(() => null) : null
    const outcome =
      exit === null
        ? `the node survived${differences === null ? ` and rejected the read: ${local}` : ''}`
        : `the node exited with ${exit.signal ?? `code ${exit.code}`}`
    const description = `${detail}; ${outcome}`
    await node.kill('SIGTERM')
    const result = await this.#recoverAndVerify({ kind: RUNNING_KIND, description, corrupted: [node] })
    const violations = (differences ?? []).map(
      (difference) => `${description}: replicas of the running node: ${difference}`,
    )
    if (exit !== null && (await countUncleanShutdownWarnings(node)) === warningsBefore) {
      violations.push(`${description}: the next start did not log the unclean shutdown and its possible causes`)
    }
    return { ...result, violations: [...violations, ...result.violations] }
  }

  /** Truncates the largest table. Fails if a compaction has replaced it in the meantime. */
  async #truncateTable(node: NodeProcess): Promise<string> {
    const table = largestOfKind(await listNodeFiles(node.directory)).find(({ kind }) => kind === 'state table')
    if (table === undefined) throw new Error(`${node.directory} has no state table`)
    await this.#openTables(node)
    await truncate(join(node.directory, table.path), table.bytes >> 1)
    return table.path
  }

  /** Reads a little of each table, so that it is mapped but little of it is cached. */
  async #openTables(node: NodeProcess): Promise<void> {
    const { version } = await this.#db.put('checked', true)
    const local = new LocalReplicaReader(node.listenAddress)
    const sample = Array.from({ length: SAMPLED_KEYS }, (_, n) => Math.floor((n * this.#written) / SAMPLED_KEYS))
    const keys = sample.map((n) => this.#keyAt(n)).filter((key) => this.#ledger.acknowledged.has(key))
    await local.getMany(keys, version).finally(() => local.close())
  }

  async #recoverAndVerify(testCase: {
    kind: string
    description: string
    corrupted: readonly NodeProcess[]
  }): Promise<BitRotResult> {
    const { kind, description, corrupted } = testCase
    const violations: string[] = []
    let recoveries: RecoveryMethod[] = []
    this.#wrongReads = []
    const isServing = corrupted.length === 1
    if (isServing) {
      this.#readers.start(READERS, () => this.#readOne())
      await this.#write(FRESH_WRITES)
    }
    try {
      recoveries = await recoverNodes(this.#cluster, this.#db, corrupted)
    } catch (error) {
      violations.push(messageOf(error))
    }
    if (isServing) await this.#readers.stop()
    violations.push(...this.#wrongReads)
    const deps = { cluster: this.#cluster, db: this.#db, ledger: this.#ledger }
    if (violations.length === 0) violations.push(...(await verifyData(deps, corrupted).catch((e) => [messageOf(e)])))
    for (const node of corrupted) await removeMovedFiles(node)
    return { kind, description, recoveries, violations: violations.map((violation) => `${description}: ${violation}`) }
  }

  /**
   * Makes a node leave CORRUPTION.json behind: corrupts a table, then kills the node as soon as it has recorded that.
   */
  async #leaveCorruptionRecord(node: NodeProcess): Promise<void> {
    const record = join(node.directory, 'state', 'CORRUPTION.json')
    for (let attempt = 0; attempt < RECORD_ATTEMPTS; attempt++) {
      await corruptFile(node.directory, await this.#stopAndFindFile(node, 'SIGTERM', 'state table'), 'truncate')
      node.start()
      const until = performance.now() + STUCK_AFTER_MS
      while (!existsSync(record) && performance.now() < until) await setTimeout(1)
      await node.kill('SIGKILL')
      if (existsSync(record)) return
    }
    throw new Error(`could not kill the node while ${record} existed`)
  }

  /** Stops the node and returns a file of this kind. */
  async #stopAndFindFile(node: NodeProcess, signal: StopSignal, kind: string): Promise<NodeFile> {
    for (let start = 0; start < STARTS_MAX; start++) {
      await node.kill(signal)
      const file = largestOfKind(await listNodeFiles(node.directory)).find((each) => each.kind === kind)
      if (file !== undefined) return file
      // LevelDB flushes its log into a table when it is opened. A state that was just restored from snapshots therefore
      // has no table until the next start, or the one after if the node was killed too early.
      node.start()
      await waitUntilHealthy(this.#cluster, this.#db, STUCK_AFTER_MS)
    }
    throw new Error(`${node.directory} has no ${kind} after ${signal}, ${STARTS_MAX} times`)
  }

  /**
   * Writes a key to range `index`, and makes sure that it is stored in this kind of file on `node`. Tables hold the
   * data from before the last start, and logs hold later data.
   */
  async #placeValue({ kind }: RoundCorruption, node: NodeProcess, index: number): Promise<string> {
    const key = await this.#writeKey(`w/${RANGES[index]}/${kind}`)
    // Entries that the node applies after its restart are in no table yet.
    await waitUntilHealthy(this.#cluster, this.#db, STUCK_AFTER_MS)
    if (kind === 'state table') await this.#restart(node)
    return key
  }

  async #readOne(): Promise<void> {
    const index = Math.floor(((this.reads++ * 7_919) % 1_000_003) % this.#written)
    const key = this.#keyAt(index)
    if (!this.#ledger.acknowledged.has(key)) return
    try {
      const value = await this.#db.get(key)
      if (value === valueFor(key, VALUE_BYTES)) return
      this.#wrongReads.push(`wrong read: ${key}: ${String(JSON.stringify(value)).slice(0, 60)}`)
    } catch (error) {
      this.#wrongReads.push(`failed read: ${key}: ${messageOf(error)}`)
    }
  }

  /** The keys alternate between all ranges. */
  #keyAt(n: number): string {
    return `w/${RANGES[n % RANGES.length]}/${String(n).padStart(8, '0')}`
  }

  async #write(count: number): Promise<void> {
    const until = this.#written + count
    const writer = async (): Promise<void> => {
      while (this.#written < until) await this.#ledger.write(this.#db, this.#keyAt(this.#written++))
    }
    await Promise.all(Array.from({ length: WRITERS }, writer))
  }

  async #writeKey(name: string): Promise<string> {
    const key = `${name}/${this.#written}`
    await this.#ledger.write(this.#db, key)
    return key
  }

  async #restart(node: NodeProcess): Promise<void> {
    await node.kill('SIGTERM')
    node.start()
    await waitUntilHealthy(this.#cluster, this.#db, STUCK_AFTER_MS)
  }
}

/** How often the node has logged at a start that the previous process did not shut down cleanly, with a possible reason. */
async function countUncleanShutdownWarnings(node: NodeProcess): Promise<number> {
  const lines = await node.lastLines(Number.MAX_SAFE_INTEGER)
  return lines.filter((line) => /did not shut down cleanly.*SIGBUS/.test(line)).length
}

async function applyCorruption(
  { directory }: NodeProcess,
  { kind, mode }: RoundCorruption,
  key: string,
): Promise<string> {
  if (mode === 'value') {
    const detail = await corruptContent(directory, kind, randomPartOf(key))
    if (detail === null) throw new Error(`no ${kind} holds ${key}`)
    return detail
  }
  const file = largestOfKind(await listNodeFiles(directory)).find((each) => each.kind === kind)
  if (file === undefined) throw new Error(`${directory} has no ${kind}`)
  return corruptFile(directory, file, mode)
}

/** Removes the files moved aside, as an operator may do after a recovery. */
async function removeMovedFiles({ directory }: NodeProcess): Promise<void> {
  for (const name of await readdir(directory))
    if (MOVED_ASIDE.test(name)) await rm(join(directory, name), { recursive: true })
}

/** The incompressible part of a key's value, which appears verbatim even in a compressed table. */
function randomPartOf(key: string): string {
  return valueFor(key, VALUE_BYTES).slice(key.length + 2, key.length + 34)
}
