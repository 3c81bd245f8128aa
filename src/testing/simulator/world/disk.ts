import { MemoryFiles } from './files.js'
import type { SimProcess } from './process.js'
import type { SeededRandom } from './random.js'
import type { Scheduler } from './scheduler.js'
import { MemoryStateDb, type StateGuard } from './state-db.js'

export interface SimDiskOptions {
  readonly scheduler: Scheduler
  readonly random: SeededRandom
  /** Maximum of the random time added to each operation, in milliseconds. */
  readonly syncMsMax: number
  readonly stateWithout: readonly StateGuard[]
}

/** Half of all state databases count as busy for this time after each write, so under constant writes they always are. */
const BUSY_MS = 60

export type DiskPart = 'all' | 'state'

/** The content of a disk at some time. */
export interface DiskCopy {
  readonly files: MemoryFiles
  readonly db: MemoryStateDb
}

/** A node's disk. It persists when processes end, and serves the one that runs. */
export class SimDisk {
  readonly #options: SimDiskOptions
  #files: MemoryFiles
  #db: MemoryStateDb
  #process: SimProcess | null = null
  /**
   * While the disk hangs, the answers held back, and whether it is the whole disk or only the state database; null: it
   * does not hang.
   */
  #unanswered: { readonly part: DiskPart; readonly answers: (() => void)[] } | null = null
  /** The power fails after this many more operations; null: it does not. */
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

  get hangs(): boolean {
    return this.#unanswered !== null
  }

  /** At the next crash, the first part of what is being written to the log is preserved. */
  tearsNext = false

  /** The process that the disk serves from now on. Null: none, as when a test works on the disk of a node that is down. */
  serve(process: SimProcess | null): void {
    this.#process = process
  }

  /** The power fails: unsynced data is lost, completely or in part. */
  crash(): void {
    this.#end()
    this.#files.crash({ torn: this.tearsNext })
    this.#db.crash()
    this.tearsNext = false
  }

  /** The process ends, but the operating system writes everything it was given. */
  kill(): void {
    this.#end()
    this.#files.kill()
    this.#db.kill()
  }

  #end(): void {
    this.#process = null
    this.#unanswered = null
    this.#mendSyncs()
  }

  #mendSyncs(): void {
    this.#operationsLeft = null
    this.#files.syncFailure = null
    this.#db.syncFailure = null
  }

  /** Ends all faults, and gives the answers that were held back. */
  heal(): void {
    this.#mendSyncs()
    this.isFull = false
    this.release()
  }

  /**
   * The disk accepts operations but answers none until `release` or a crash. 'state': only the state database hangs, as
   * when LevelDB's compactions don't keep up; the log continues.
   */
  hang(part: DiskPart = 'all'): void {
    this.#unanswered ??= { part, answers: [] }
  }

  release(): void {
    const { answers } = this.#unanswered ?? { answers: [] }
    this.#unanswered = null
    if (answers.length > 0) this.#options.scheduler.settle()
    for (const answer of answers) answer()
  }

  /** Whether a sync has failed since the process started. */
  get hasFailed(): boolean {
    return this.#files.syncFailure !== null
  }

  /** Calls `then` instead of answering the `count`th operation from now. */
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
  putBack({ files, db }: DiskCopy): void {
    this.#files = files
    this.#db = db
  }

  /** Exchanges the logs of two disks. */
  swapLogs(other: SimDisk): void {
    this.#files.swap(other.#files, 'wal')
  }

  #newFiles(): MemoryFiles {
    const { scheduler, random } = this.#options
    const atOnce = () => scheduler.settle()
    return new MemoryFiles({ schedule: this.#schedule('log'), random: random.fork('files'), atOnce })
  }

  /** The state store uses only callbacks, so no promises wait for this. */
  #newDb(): MemoryStateDb {
    const { random, stateWithout: without } = this.#options
    const options = { schedule: this.#schedule('state'), random: random.fork('state'), without }
    const busy = random.fork('busy').chance(0.5) ? { busyMs: BUSY_MS } : { busyChance: 0.5 }
    return new MemoryStateDb({ ...options, latencyMs: 0.1, syncLatencyMs: 5, ...busy })
  }

  #schedule(part: 'log' | 'state'): (latencyMs: number, action: () => void) => void {
    const { scheduler, random, syncMsMax } = this.#options
    return (latencyMs, action) => {
      const process = this.#process
      const answer = () => (process === null ? action() : process.enter(action))
      const arrive = () => {
        if (process !== this.#process) return
        if (this.#unanswered?.part === 'all' || this.#unanswered?.part === part) this.#unanswered.answers.push(answer)
        else if (!this.#isLast()) answer()
      }
      // Promises wait for file operations.
      scheduler.schedule(latencyMs + random.next() * syncMsMax, arrive, part === 'log')
    }
  }

  #isLast(): boolean {
    const left = this.#operationsLeft
    if (left === null || --left.count > 0) return false
    this.#operationsLeft = null
    left.then()
    return true
  }
}
