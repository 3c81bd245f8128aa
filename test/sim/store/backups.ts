import type { ClientCore } from '../../../src/client/core.js'
import { DATA_SPAN } from '../../../src/common/base/keyspace.js'
import { LAST_VERSION } from '../../../src/common/base/version.js'
import { BackupJob, isTransient } from '../../../src/server/backup/backup-job.js'
import { BackupRepository } from '../../../src/server/backup/repository.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { SimProcess } from '../../../src/testing/simulator/world/process.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { MemoryBackupStore } from './backup-store.js'

const NO_USERS = '{"users":[],"roles":[]}'
const TIMEOUT_MS = 8_000
/** A backup reads many ranges concurrently, so its client needs larger queues than some runs allow. */
const LARGE_QUEUES = { clientRequestsWaitingMax: 1_000, clientBytesWaitingMax: 1_000_000 }

/**
 * Simulates an operator's backup jobs: full, incremental and continuous backups, and pruning. They run concurrently and
 * are often interrupted.
 */
export class BackupWorkload {
  readonly store: MemoryBackupStore
  readonly repository: BackupRepository
  readonly #cluster: SimCluster
  readonly #random: SeededRandom
  readonly #client: ReturnType<SimCluster['clientCore']>
  readonly #stop = new AbortController()

  constructor(cluster: SimCluster, random: SeededRandom) {
    this.#cluster = cluster
    this.#random = random
    this.#client = cluster.clientCore(undefined, undefined, LARGE_QUEUES)
    this.store = new MemoryBackupStore(this.#clock, random.fork('store'))
    this.repository = new BackupRepository(this.store)
  }

  get core(): ClientCore {
    return this.#client.core
  }

  get #clock(): SimProcess['clock'] {
    return this.#client.process.clock
  }

  /** Creates a backup job that `signal` aborts. */
  backup(signal?: AbortSignal): BackupJob {
    const { limits, clientCounters } = this.#cluster
    const call = { timeout: TIMEOUT_MS, signal }
    return new BackupJob({
      source: { core: this.core, clock: this.#clock, call, limits, policy: async () => NO_USERS },
      repository: this.repository,
      random: this.#random,
      note: (text) => clientCounters.count(`backup: ${text.replace(/.*[;:] /, '')}`),
      chunkBytes: this.#random.pick([1_000, 4_000, 100_000]),
    })
  }

  /** Takes backups until `stop` is called. Rejects if a backup fails with an unexpected error. */
  async run(): Promise<void> {
    const { signal } = this.#stop
    const continuous = this.backup(signal).follow(this.#random.pick([500, 3_000]), () =>
      this.#cluster.clientCounters.count('backup followed'),
    )
    const takeSnapshots = async () => {
      while (!signal.aborted) {
        await this.#round(signal).catch((error: unknown) => (isTransient(error) ? null : Promise.reject(error)))
        this.store.operationsLeft = Number.POSITIVE_INFINITY
      }
    }
    await Promise.all([continuous, takeSnapshots()])
  }

  stop(): void {
    this.#stop.abort()
  }

  async #round(signal: AbortSignal): Promise<void> {
    const random = this.#random
    const { records, clientCounters } = this.#cluster
    await new Promise<void>((resolve) => this.#clock.setTimer(random.between(0, 5_000), resolve))
    if (random.chance(0.3)) this.store.operationsLeft = random.below(20)
    // The backup must include every write that was applied before it started.
    const applied = [...records.visible(DATA_SPAN, LAST_VERSION).values()]
    const { backup } = await this.backup(signal).snapshot({ isFull: random.chance(0.25) })
    clientCounters.count(`backup ${backup.kind}`)
    const missed = applied.find(({ version }) => version > backup.to)
    if (missed !== undefined) this.#cluster.report(`a backup at ${backup.to} lacks the earlier write ${missed.version}`)
    if (random.chance(0.2)) await this.repository.prune(random.pick([10_000, 30_000]))
  }
}
