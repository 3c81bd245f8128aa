import { MemoryFiles } from './files.js'
import type { SimProcess } from './process.js'
import type { SeededRandom } from './random.js'
import type { Scheduler } from './scheduler.js'
import { MemoryStateDb, type StateSafeguard } from './state-db.js'

export interface SimDiskOptions {
  readonly scheduler: Scheduler
  readonly random: SeededRandom
  /** Maximum of the random time added to each operation, in milliseconds. */
  readonly syncMsMax: number
  readonly disabledSafeguards: readonly StateSafeguard[]
}

/**
 * How long a state database reports being busy with compactions after each write. Half of the databases use this rule,
 * and so are always busy under constant writes. The others are busy at random.
 */
const BUSY_MS = 60

export type DiskPart = 'all' | 'state'

/** The content of a disk at some time. */
export interface DiskCopy {
  readonly files: MemoryFiles
  readonly db: MemoryStateDb
}

/**
 * A node's simulated disk, with its files and its state database. It outlives the node's processes, and can be made to
 * hang, fill up, fail syncs or lose data.
 */
export class SimDisk {
  readonly #options: SimDiskOptions
  #files: MemoryFiles
  #db: MemoryStateDb
  #process: SimProcess | null = null
  /** Which part of the disk hangs, and the completions that are held back. Null if the disk does not hang. */
  #hang: { readonly part: DiskPart; readonly completions: (() => void)[] } | null = null
  /** The countdown set by `afterOperations`, or null if there is none. */
  #operationsLeft: { count: number; readonly then: () => void } | null = null

  constructor(options: SimDiskOptions) {
    this.#options = options
    this.#files = this.#newFiles()
    this.#db = this.#newDb()
  }

  get files(): MemoryFiles {
    return this.#files
  }

  get db(): MemoryStateDb {
    return this.#db
  }

  get isHanging(): boolean {
    return this.#hang !== null
  }

  /** The free space that the node measures. It is independent of `isFull`, as with a quota that `statfs` omits. */
  readonly usage: { freeBytes: number | null; reserveBytes: number } = { freeBytes: null, reserveBytes: 2 ** 20 }

  /** The files that the node believes to be deleted or replaced. Their contents are not affected. */
  lostFiles: readonly string[] = []

  /** The wall time of the node's last purge. */
  purgedAtMs: number | null = null

  /** Whether the next crash tears the WAL write in progress, so that only its first part survives. */
  tearNextWrite = false

  /** Sets the process that receives the disk's completions. Pass null to work on the disk of a stopped node. */
  attach(process: SimProcess | null): void {
    this.#process = process
  }

  /** The power fails: unsynced data is lost, completely or in part. */
  crash(): void {
    this.#end()
    this.#files.crash({ torn: this.tearNextWrite })
    this.#db.crash()
    this.tearNextWrite = false
  }

  /** Simulates the death of the process. Unsynced writes survive in the operating system's cache. */
  kill(): void {
    this.#end()
    this.#files.kill()
    this.#db.kill()
  }

  #end(): void {
    this.#process = null
    this.#hang = null
    this.#clearSyncFaults()
  }

  #clearSyncFaults(): void {
    this.#operationsLeft = null
    this.#files.syncFailure = null
    this.#db.syncFailure = null
  }

  /** Ends all disk faults, and delivers the completions that were held back. */
  heal(): void {
    this.#clearSyncFaults()
    this.isFull = false
    this.usage.freeBytes = null
    this.release()
  }

  /**
   * Makes the disk accept operations but complete none until `release`. With 'state', only the state database hangs, as
   * in a LevelDB write stall, and the WAL keeps working.
   */
  hang(part: DiskPart = 'all'): void {
    this.#hang ??= { part, completions: [] }
  }

  release(): void {
    const { completions } = this.#hang ?? { completions: [] }
    this.#hang = null
    if (completions.length > 0) this.#options.scheduler.requestMicrotaskFlush()
    for (const complete of completions) complete()
  }

  /** Whether syncs are currently set to fail. */
  get hasFailed(): boolean {
    return this.#files.syncFailure !== null
  }

  /** Calls `then` instead of completing the `count`th operation from now. */
  afterOperations(count: number, then: () => void): void {
    this.#operationsLeft = { count, then }
  }

  /** Whether the disk is full. */
  set isFull(isFull: boolean) {
    this.#files.isFull = isFull
    this.#db.isFull = isFull
  }

  /** Syncs fail from now on. Their data remains readable until the power fails, and is lost then. */
  failSyncs(): void {
    const failure = Object.assign(new Error('EIO: i/o error, fdatasync'), { code: 'EIO' })
    this.#files.syncFailure = failure
    this.#db.syncFailure = failure
  }

  /** Replaces the disk by an empty one. */
  wipe(): void {
    this.#files = this.#newFiles()
    this.loseState()
  }

  /** Deletes the state database. */
  loseState(): void {
    this.#db = this.#newDb()
  }

  copy(): DiskCopy {
    return { files: this.#files.copy(), db: this.#db.copy() }
  }

  /** Restores the copy, which can be used only once. */
  restoreCopy({ files, db }: DiskCopy): void {
    this.#files = files
    this.#db = db
  }

  /** Swaps the WALs of two disks. */
  swapLogs(other: SimDisk): void {
    this.#files.swap(other.#files, 'wal')
  }

  #newFiles(): MemoryFiles {
    const { scheduler, random } = this.#options
    const onImmediateCompletion = () => scheduler.requestMicrotaskFlush()
    return new MemoryFiles({ schedule: this.#schedule('wal'), random: random.fork('files'), onImmediateCompletion })
  }

  #newDb(): MemoryStateDb {
    const { random, disabledSafeguards } = this.#options
    const options = { schedule: this.#schedule('state'), random: random.fork('state'), disabledSafeguards }
    const busy = random.fork('busy').chance(0.5) ? { busyMs: BUSY_MS } : { busyChance: 0.5 }
    return new MemoryStateDb({ ...options, latencyMs: 0.1, syncLatencyMs: 5, ...busy })
  }

  #schedule(part: 'wal' | 'state'): (latencyMs: number, action: () => void) => void {
    const { scheduler, random, syncMsMax } = this.#options
    return (latencyMs, action) => {
      const process = this.#process
      const complete = () => (process === null ? action() : process.enter(action))
      const arrive = () => {
        if (process !== this.#process) return
        if (this.#hang?.part === 'all' || this.#hang?.part === part) this.#hang.completions.push(complete)
        else if (!this.#countDown()) complete()
      }
      // File operations resolve promises, so microtasks must be flushed. The state store uses only callbacks.
      scheduler.schedule(latencyMs + random.next() * syncMsMax, arrive, part === 'wal')
    }
  }

  /**
   * Counts one operation for `afterOperations`. Returns true if its callback ran, in which case the operation must not
   * complete.
   */
  #countDown(): boolean {
    const left = this.#operationsLeft
    if (left === null || --left.count > 0) return false
    this.#operationsLeft = null
    left.then()
    return true
  }
}
