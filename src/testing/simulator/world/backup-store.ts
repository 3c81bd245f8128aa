import { Repository } from '../../../server/backup/repository.js'
import type { BackupStore, Folder } from '../../../server/backup/store.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { Clock } from '../../../common/base/ports.js'
import type { SeededRandom } from './random.js'

const LATENCY_MS_MAX = 5

/** A store for backups in memory. It can stop at any operation, as for a process that is killed, or a disk that is full. */
export class MemoryBackupStore implements BackupStore {
  readonly location = 'memory'
  /** By `folder/name`. */
  readonly files = new Map<string, Uint8Array>()
  /** After this many more operations all fail. A write or removal that fails first may still take effect. */
  operationsLeft = Number.POSITIVE_INFINITY
  readonly #clock: Pick<Clock, 'setTimer'> | null
  readonly #random: SeededRandom

  /** Without a clock it answers at once. */
  constructor(clock: Pick<Clock, 'setTimer'> | null, random: SeededRandom) {
    this.#clock = clock
    this.#random = random
  }

  /** A copy that needs no virtual time. */
  frozen(): Repository {
    const copy = new MemoryBackupStore(null, this.#random)
    for (const [path, bytes] of this.files) copy.files.set(path, bytes)
    return new Repository(copy)
  }

  list(folder: Folder, prefix: string): Promise<readonly string[]> {
    return this.#do(() =>
      [...this.files.keys()].flatMap((path) =>
        path.startsWith(`${folder}/${prefix}`) ? path.slice(folder.length + 1) : [],
      ),
    )
  }

  read(folder: Folder, name: string): Promise<Uint8Array | null> {
    return this.#do(() => this.files.get(`${folder}/${name}`) ?? null)
  }

  write(folder: Folder, name: string, bytes: Uint8Array): Promise<void> {
    return this.#do(() => void this.files.set(`${folder}/${name}`, new Uint8Array(bytes)))
  }

  async remove(folder: Folder, names: readonly string[]): Promise<void> {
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
