import { HoldfastError } from '../../../src/common/base/errors.js'
import type { Clock } from '../../../src/common/base/ports.js'
import { BackupRepository } from '../../../src/server/backup/repository.js'
import type { BackupFolder, BackupStore } from '../../../src/server/backup/store.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'

const LATENCY_MS_MAX = 5

/**
 * An in-memory backup store. It can start failing at any operation, to simulate a killed backup process or a full disk.
 */
export class MemoryBackupStore implements BackupStore {
  readonly location = 'memory'
  /** The file contents, keyed by `folder/name`. */
  readonly files = new Map<string, Uint8Array>()
  /** How many more operations succeed. The first one that fails may still take effect. */
  operationsLeft = Number.POSITIVE_INFINITY
  readonly #clock: Pick<Clock, 'setTimer'> | null
  readonly #random: SeededRandom

  /** Without a clock, operations have no latency. */
  constructor(clock: Pick<Clock, 'setTimer'> | null, random: SeededRandom) {
    this.#clock = clock
    this.#random = random
  }

  /** Returns a repository over a copy of the files, which can be read without advancing virtual time. */
  snapshotRepository(): BackupRepository {
    const copy = new MemoryBackupStore(null, this.#random)
    for (const [path, bytes] of this.files) copy.files.set(path, bytes)
    return new BackupRepository(copy)
  }

  list(folder: BackupFolder, prefix: string): Promise<readonly string[]> {
    return this.#do(() =>
      [...this.files.keys()].flatMap((path) =>
        path.startsWith(`${folder}/${prefix}`) ? path.slice(folder.length + 1) : [],
      ),
    )
  }

  read(folder: BackupFolder, name: string): Promise<Uint8Array | null> {
    return this.#do(() => this.files.get(`${folder}/${name}`) ?? null)
  }

  write(folder: BackupFolder, name: string, bytes: Uint8Array): Promise<void> {
    return this.#do(() => void this.files.set(`${folder}/${name}`, new Uint8Array(bytes)))
  }

  async remove(folder: BackupFolder, names: readonly string[]): Promise<void> {
    for (const name of names) await this.#do(() => this.files.delete(`${folder}/${name}`))
  }

  async close(): Promise<void> {}

  async #do<T>(operation: () => T): Promise<T> {
    const clock = this.#clock
    if (clock !== null)
      await new Promise<void>((resolve) => clock.setTimer(this.#random.between(0, LATENCY_MS_MAX), resolve))
    if (--this.operationsLeft >= 0) return operation()
    if (this.operationsLeft === -1 && this.#random.chance(0.5)) operation()
    throw new HoldfastError('UNAVAILABLE', 'the store has stopped')
  }
}
