import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Holdfast } from '../../src/client/index.js'
import { CallLoops, Ledger } from '../clients/ledger.js'
import { differingDigests, STUCK_AFTER_MS, waitUntilHealthy } from '../cluster/health.js'
import { type NodeProcess, ProcessCluster, waitUntil } from '../cluster/processes.js'
import { LoopDisk } from '../faults/loop-disk.js'
import type { Scope } from '../runner/command.js'

const NODES = 3
const CALLERS = 48
const COUNTERS = 4
const VALUE_BYTES = 8 * 1024
/** More than LevelDB's write buffer, so that its memtable is replaced in every cycle. */
const CYCLE_BYTES = 24 * 1024 * 1024

/**
 * A cluster whose nodes have separate disks, with a load of unique writes and conditional counters. A power cut kills
 * the processes and preserves only what had reached the disk. After each one the data is compared with the acknowledged
 * writes.
 */
export class PowercutRun {
  readonly violations: string[] = []
  readonly #disks: readonly LoopDisk[]
  readonly #cluster: ProcessCluster
  readonly #db: Holdfast
  readonly #random: () => number
  readonly #ledger = new Ledger(VALUE_BYTES)
  readonly #callers = new CallLoops()
  #cycles = 0
  #cuts = 0
  #effectiveCuts = 0
  #memtableSwitches = 0
  #slowestRecoveryMs = 0

  private constructor(deps: {
    disks: readonly LoopDisk[]
    cluster: ProcessCluster
    db: Holdfast
    random: () => number
  }) {
    this.#disks = deps.disks
    this.#cluster = deps.cluster
    this.#db = deps.db
    this.#random = deps.random
  }

  static async create(options: { scope: Scope; mebibytes: number; random: () => number }): Promise<PowercutRun> {
    const { scope, mebibytes, random } = options
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-powercut-'))
    scope.defer(directory, () => rm(directory, { recursive: true }))
    const disks: LoopDisk[] = []
    const dataFolder = async (number: number): Promise<string> => {
      const disk = await LoopDisk.create({ directory, name: `disk-${number}`, mebibytes })
      scope.defer(disk.mountPoint, () => disk.remove())
      disks.push(disk)
      return join(disk.mountPoint, 'data')
    }
    const onCreated = (created: ProcessCluster): void => scope.defer('processes', () => created.stop())
    const cluster = await ProcessCluster.start({ nodes: NODES, splitAt: ['m', 'w/4'], dataFolder, onCreated })
    const db = await cluster.connect({ timeout: 120_000 })
    return new PowercutRun({ disks, cluster, db, random })
  }

  /** Applies load, cuts the power of `victims` nodes, restarts them, and verifies the data. */
  async cycle(cycle: number, victims: number): Promise<void> {
    const prefix = `w/${cycle % 10}/${cycle}/`
    this.#startLoad(prefix)
    const chosen = this.#choose(victims)
    const before = await Promise.all(chosen.map(({ node }) => newestStateLog(node)))
    await this.#waitForWrites(CYCLE_BYTES)
    for (const { disk } of chosen) await disk.writeCanaries()
    await new Promise((resolve) => setTimeout(resolve, this.#random() * 300))
    await Promise.all(chosen.map(({ node }) => node.kill('SIGKILL')))
    const after = await Promise.all(chosen.map(({ node }) => newestStateLog(node)))
    this.#memtableSwitches += after.filter((number, index) => number > before[index]!).length
    const startMs = performance.now()
    for (const { disk } of chosen) {
      this.#cuts++
      if (await disk.cutPower()) this.#effectiveCuts++
    }
    for (const { node } of chosen) node.start()
    await waitUntilHealthy(this.#cluster, this.#db, STUCK_AFTER_MS)
    this.#slowestRecoveryMs = Math.max(this.#slowestRecoveryMs, performance.now() - startMs)
    await this.#callers.stop()
    this.#cycles++
    await this.#verify(prefix)
    if (this.violations.length > 0) throw new Error(`cycle ${cycle}: ${this.violations.join('\n')}`)
  }

  /** Verifies the data of all cycles and stops the cluster. */
  async finish(): Promise<void> {
    await this.#verify('w/')
    if (this.#effectiveCuts < this.#cuts)
      this.violations.push(`only ${this.#effectiveCuts} of ${this.#cuts} power cuts discarded unsynced data`)
    await this.#db.close()
    await this.#cluster.stop()
    for (const disk of this.#disks) await disk.remove()
  }

  describe(): string {
    const { acknowledged, acknowledgedIncrements, unknownCount, rejected } = this.#ledger
    return (
      `${this.#cycles} cycles, ${this.#cuts} disks cut (${this.#effectiveCuts} lost unsynced data, ${this.#memtableSwitches} with a memtable ` +
      `switched since the last cut), ${acknowledged.size} writes and ${acknowledgedIncrements} increments acknowledged, ` +
      `${unknownCount} unknown, ${rejected} rejected, ${this.violations.length} violations; slowest recovery ${(this.#slowestRecoveryMs / 1_000).toFixed(1)} s`
    )
  }

  #startLoad(prefix: string): void {
    this.#callers.start(CALLERS, (caller, n) =>
      caller < COUNTERS
        ? this.#ledger.increment(this.#db, `counter-${caller}`)
        : this.#ledger.write(this.#db, `${prefix}${caller}/${n}`),
    )
  }

  #choose(victims: number): { node: NodeProcess; disk: LoopDisk }[] {
    const all = this.#cluster.nodes.map((node, index) => ({ node, disk: this.#disks[index]!, order: this.#random() }))
    return all.sort((a, b) => a.order - b.order).slice(0, victims)
  }

  /** Waits until `bytes` more have been acknowledged. Only a stall times out, so that slow disks pass. */
  async #waitForWrites(bytes: number): Promise<void> {
    const until = this.#ledger.acknowledged.size + bytes / VALUE_BYTES
    for (let last = this.#ledger.acknowledged.size; last < until; last = this.#ledger.acknowledged.size) {
      const description = `the next acknowledged write (${until - last} remaining)`
      await waitUntil(description, STUCK_AFTER_MS, async () => this.#ledger.acknowledged.size > last || null)
    }
  }

  async #verify(prefix: string): Promise<void> {
    this.violations.push(...(await this.#ledger.check(this.#db.scan({ prefix }), prefix)))
    this.violations.push(...(await this.#ledger.checkCounters(this.#db)))
    this.violations.push(...(await differingDigests(this.#db)))
  }
}

/** The number of LevelDB's newest log file, which increases with every new memtable. */
async function newestStateLog(node: NodeProcess): Promise<number> {
  const names = await readdir(join(node.directory, 'state'))
  return Math.max(0, ...names.filter((name) => name.endsWith('.log')).map((name) => Number.parseInt(name, 10)))
}
