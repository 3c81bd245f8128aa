import { assert } from '../../../common/base/assert.js'
import { type Random, randomBelow } from '../../../common/base/ports.js'
import type { Files, WalFile } from '../../../store/storage/files.js'

const SECTOR_BYTES = 512
/** The size of an unreadable block, as on a disk with 4 KiB physical sectors. */
const BLOCK_BYTES = 4096
const zeros = new Uint8Array(SECTOR_BYTES)
/** Returns a promise that never settles. A shared promise would keep all its waiters in memory. */
const never = (): Promise<never> => new Promise(() => {})

export interface MemoryFilesOptions {
  /** Determines what a power cut preserves of unsynced writes. */
  readonly random: Random
  /** Calls `action` after `latencyMs`. It may be called even after a crash, and then does nothing. */
  readonly schedule: (latencyMs: number, action: () => void) => void
  /** Duration of a sync in milliseconds; default 0.2. */
  readonly syncLatencyMs?: () => number
  /**
   * Called for operations that complete without `schedule`, so that the scheduler can run their continuations before
   * time advances.
   */
  readonly onImmediateCompletion?: () => void
}

/**
 * A run of written sectors. `before` is their previous content on disk, or null if they were never written and contain
 * zeros.
 */
interface Extent {
  readonly first: number
  readonly end: number
  readonly before: Uint8Array | null
}

/** One file: its content as readers see it, and the former content of unsynced sectors, in the order written. */
interface Inode {
  bytes: Uint8Array
  /** All sectors from this one on are zero. */
  zerosFrom: number
  unsynced: Extent[]
  /**
   * The on-disk content of sectors whose sync failed. The operating system considers them clean, so a later sync does
   * not write them.
   */
  readonly lost: Map<number, Uint8Array>
  /** Numbers of blocks that can't be read until they are written completely. */
  readonly unreadable: Set<number>
}

/**
 * An in-memory data directory with the worst behaviour that a real disk may have. `crash` loses any subset of the
 * unsynced sectors, and brings back files whose deletion was not synced. Operations that were pending at the crash
 * never complete. A simulated process should access the files through `mount()`, so that its later calls are cut off
 * too.
 */
export class MemoryFiles implements Files {
  readonly #options: MemoryFilesOptions
  #inodes = new Map<string, Inode>()
  /** The directory as it is on the disk. Differs from #inodes if the directory was not synced. */
  #durable = new Map<string, Inode>()
  /** Incremented whenever the process dies, which invalidates all earlier handles. */
  #epoch = 1
  /**
   * When set, every sync of a WAL file fails with this error. The data stays readable, but is lost at the next power
   * failure unless it is written again (Rebello et al., ATC 2020).
   */
  failure: Error | null = null

  /** Like `failure`, but only for syncs of written data: new files can still be created. */
  syncFailure: Error | null = null

  /**
   * Whether the disk is full. No WAL file can be created then, but existing ones are preallocated and can be written.
   */
  isFull = false

  constructor(options: MemoryFilesOptions) {
    this.#options = options
  }

  /**
   * Returns a view of the files for one process. After `kill` or `crash`, its calls have no effect and never return.
   */
  mount(): Files {
    const { isAlive } = this.#handle()
    const alive = async <T>(call: () => Promise<T>): Promise<T> => {
      const result = isAlive() ? await call() : await never()
      return isAlive() ? result : await never()
    }
    return {
      list: (directory) => alive(() => this.list(directory)),
      makeDirectory: (directory) => alive(() => this.makeDirectory(directory)),
      createWalFile: (path, size) => alive(() => this.createWalFile(path, size)),
      openWalFile: (path) => alive(() => this.openWalFile(path)),
      read: (path) => alive(() => this.read(path)),
      replace: (path, bytes) => alive(() => this.replace(path, bytes)),
      remove: (path) => alive(() => this.remove(path)),
      syncDirectory: (directory) => alive(() => this.syncDirectory(directory)),
    }
  }

  /** Whether a WAL file has unsynced data. */
  get isWriting(): boolean {
    for (const { unsynced } of this.#inodes.values()) if (unsynced.length > 0) return true
    return false
  }

  /**
   * The power fails: of the unsynced data a random selection of 512-byte sectors is preserved; with `torn`, only the
   * first ones of each file.
   */
  crash({ torn = false } = {}): void {
    this.kill()
    const pick = torn ? null : this.#pickSectors()
    this.#inodes = new Map(this.#durable)
    for (const inode of this.#inodes.values()) {
      const sectors = sectorsOf(inode.unsynced)
      const keep = pick ?? firstOf(randomBelow(this.#options.random, sectors.size + 1))
      for (const [sector, before] of sectors) if (!keep()) restore(inode, sector, before)
      for (const [sector, before] of inode.lost) restore(inode, sector, before)
      inode.unsynced = []
      inode.lost.clear()
    }
  }

  /** The process ends, but the machine continues: everything written remains readable, and unsynced. */
  kill(): void {
    this.#epoch += 1
  }

  /** Durably deletes what is in `directory`, or the file of that name. Returns whether there was anything. */
  drop(directory: string): boolean {
    const paths = this.paths().filter((path) => path === directory || path.startsWith(`${directory}/`))
    for (const path of paths) {
      this.#inodes.delete(path)
      this.#durable.delete(path)
    }
    return paths.length > 0
  }

  /** Copies the files whose directory entries are durable, with their current contents, including unsynced writes. */
  copy(): MemoryFiles {
    const copy = new MemoryFiles(this.#options)
    for (const [path, { bytes }] of this.#durable) copy.put(path, bytes)
    return copy
  }

  /** Returns a small file's content as it would be after a power failure, or null if the file would not exist. */
  durable(path: string): Uint8Array | null {
    return this.#durable.get(path)?.bytes ?? null
  }

  /** Exchanges a directory between two disks that are not in use. All of it must be durable. */
  swap(other: MemoryFiles, directory: string): void {
    const [own, theirs] = [this.#takeDirectory(directory), other.#takeDirectory(directory)]
    for (const [path, bytes] of theirs) this.put(path, bytes)
    for (const [path, bytes] of own) other.put(path, bytes)
  }

  #takeDirectory(directory: string): (readonly [string, Uint8Array])[] {
    const paths = this.paths().filter((path) => path.startsWith(`${directory}/`))
    const taken = paths.map((path) => [path, this.contents(path)] as const)
    this.drop(directory)
    return taken
  }

  /** Returns the live bytes of a file. Tests modify them to corrupt the file. */
  contents(path: string): Uint8Array {
    const inode = this.#inodes.get(path)
    assert(inode !== undefined, 'no such file', path)
    return inode.bytes
  }

  /** Makes the block of a file around `at` unreadable. */
  makeUnreadable(path: string, at: number): void {
    const inode = this.#inodes.get(path)
    assert(inode !== undefined, 'no such file', path)
    inode.unreadable.add(Math.floor(at / BLOCK_BYTES))
  }

  /** For tests: creates a file that counts as synced. */
  put(path: string, bytes: Uint8Array): void {
    this.#add(path, new Uint8Array(bytes), bytes.length)
  }

  #add(path: string, bytes: Uint8Array, writtenBytes: number): void {
    const inode: Inode = {
      bytes,
      zerosFrom: sectorsIn(writtenBytes),
      unsynced: [],
      lost: new Map(),
      unreadable: new Set(),
    }
    this.#inodes.set(path, inode)
    this.#durable.set(path, inode)
  }

  paths(): string[] {
    return [...this.#inodes.keys()].sort()
  }

  async list(directory: string): Promise<string[]> {
    this.#onImmediateCompletion()
    const prefix = `${directory}/`
    return this.paths()
      .filter((path) => path.startsWith(prefix))
      .map((path) => path.slice(prefix.length))
  }

  async makeDirectory(_directory: string): Promise<void> {
    this.#onImmediateCompletion()
  }

  async createWalFile(path: string, size: number): Promise<WalFile> {
    await this.#delay(this.#syncLatencyMs())
    if (this.failure !== null) throw this.failure
    if (this.isFull) throw Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' })
    this.#add(path, new Uint8Array(size), 0)
    return this.openWalFile(path)
  }

  async openWalFile(path: string): Promise<WalFile> {
    this.#onImmediateCompletion()
    const inode = this.#inodes.get(path)
    if (inode === undefined) throw Object.assign(new Error(`ENOENT: no such file, open '${path}'`), { code: 'ENOENT' })
    return new MemoryWalFile(inode, this.#handle())
  }

  async read(path: string): Promise<Uint8Array | null> {
    this.#onImmediateCompletion()
    const inode = this.#inodes.get(path)
    return inode === undefined ? null : new Uint8Array(inode.bytes)
  }

  async replace(path: string, bytes: Uint8Array): Promise<void> {
    const copy = new Uint8Array(bytes)
    await this.#delay(this.#syncLatencyMs())
    this.#add(path, copy, copy.length)
  }

  async remove(path: string): Promise<void> {
    this.#onImmediateCompletion()
    this.#inodes.delete(path)
  }

  async syncDirectory(directory: string): Promise<void> {
    await this.#delay(this.#syncLatencyMs())
    for (const path of this.#durable.keys()) {
      if (path.startsWith(`${directory}/`) && !this.#inodes.has(path)) this.#durable.delete(path)
    }
  }

  #onImmediateCompletion(): void {
    this.#options.onImmediateCompletion?.()
  }

  /** Resolves after the latency, or never if the process ends first. */
  #delay(latencyMs: number): Promise<void> {
    const { schedule } = this.#handle()
    return new Promise((resolve) => schedule(latencyMs, resolve))
  }

  #handle(): Handle {
    const epoch = this.#epoch
    return {
      isAlive: () => this.#epoch === epoch,
      failure: () => this.failure ?? this.syncFailure,
      syncLatencyMs: () => this.#syncLatencyMs(),
      onImmediateCompletion: () => this.#onImmediateCompletion(),
      schedule: (latencyMs, action) => {
        this.#options.schedule(latencyMs, () => {
          if (this.#epoch === epoch) action()
        })
      },
    }
  }

  #syncLatencyMs(): number {
    return this.#options.syncLatencyMs?.() ?? 0.2
  }

  /**
   * Preserves all sectors, none, or each with a certain probability. The extreme cases are rare among random
   * selections, so they are chosen separately.
   */
  #pickSectors(): () => boolean {
    const { random } = this.#options
    const kind = random.next()
    if (kind < 0.2) return () => true
    if (kind < 0.4) return () => false
    const share = random.next()
    return () => random.next() < share
  }
}

interface Handle {
  isAlive(): boolean
  failure(): Error | null
  syncLatencyMs(): number
  onImmediateCompletion(): void
  schedule(latencyMs: number, action: () => void): void
}

class MemoryWalFile implements WalFile {
  readonly #inode: Inode
  readonly #handle: Handle
  #isWriting = false

  constructor(inode: Inode, handle: Handle) {
    this.#inode = inode
    this.#handle = handle
  }

  get size(): number {
    return this.#inode.bytes.length
  }

  writeAndSync({ bytes, at }: { bytes: Uint8Array; at: number }, done: (error: Error | null) => void): void {
    if (!this.#handle.isAlive()) return
    assert(!this.#isWriting, 'concurrent writes to one WAL file')
    this.#isWriting = true
    this.#write(bytes, at)
    this.#handle.schedule(this.#handle.syncLatencyMs(), () => {
      this.#isWriting = false
      const failure = this.#handle.failure()
      if (failure !== null) {
        for (const [sector, before] of sectorsOf(this.#inode.unsynced)) this.#inode.lost.set(sector, before)
      }
      this.#inode.unsynced = []
      done(failure)
    })
  }

  readSync({ at, length }: { at: number; length: number }): Uint8Array {
    assert(this.#handle.isAlive(), 'a read used a file handle from before the crash')
    for (const block of this.#inode.unreadable) {
      const isRead = block * BLOCK_BYTES < at + length && (block + 1) * BLOCK_BYTES > at
      if (isRead) throw Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO' })
    }
    return this.#inode.bytes.slice(at, at + length)
  }

  async close(): Promise<void> {
    this.#handle.onImmediateCompletion()
  }

  #write(bytes: Uint8Array, at: number): void {
    const inode = this.#inode
    this.#grow(at + bytes.length)
    const first = Math.floor(at / SECTOR_BYTES)
    const end = sectorsIn(at + bytes.length)
    // Store one extent for the whole write. It is split into sectors only after a crash or a failed sync.
    const isNew = first >= inode.zerosFrom
    const before = isNew ? null : inode.bytes.slice(first * SECTOR_BYTES, end * SECTOR_BYTES)
    if (before !== null && inode.lost.size > 0) takeLost(inode.lost, first, before)
    inode.unsynced.push({ first, end, before })
    inode.zerosFrom = Math.max(inode.zerosFrom, end)
    inode.bytes.set(bytes, at)
    for (const block of inode.unreadable) {
      const coversBlock = at <= block * BLOCK_BYTES && (block + 1) * BLOCK_BYTES <= at + bytes.length
      if (coversBlock) inode.unreadable.delete(block)
    }
  }

  #grow(size: number): void {
    if (size <= this.#inode.bytes.length) return
    const bytes = new Uint8Array(size)
    bytes.set(this.#inode.bytes)
    this.#inode.bytes = bytes
  }
}

function sectorsIn(bytes: number): number {
  return Math.ceil(bytes / SECTOR_BYTES)
}

/** Returns a function that returns true for its first `count` calls. */
function firstOf(count: number): () => boolean {
  let calls = 0
  return () => calls++ < count
}

/** Reverts a sector to its earlier content. The file's last sector may be partial. */
function restore({ bytes }: Inode, sector: number, before: Uint8Array): void {
  const at = sector * SECTOR_BYTES
  bytes.set(before.subarray(0, bytes.length - at), at)
}

/**
 * Returns the on-disk content of each unsynced sector. If a sector was written several times, its first extent has that
 * content.
 */
function sectorsOf(extents: readonly Extent[]): Map<number, Uint8Array> {
  const sectors = new Map<number, Uint8Array>()
  for (const { first, end, before } of extents) {
    for (let sector = first; sector < end; sector += 1) {
      if (sectors.has(sector)) continue
      const at = (sector - first) * SECTOR_BYTES
      sectors.set(sector, before === null ? zeros : before.subarray(at, at + SECTOR_BYTES))
    }
  }
  return sectors
}

/**
 * Handles a rewrite of sectors whose sync failed. The next sync will write them again. Until then the disk still has
 * their older content, which is moved from `lost` into `before`.
 */
function takeLost(lost: Map<number, Uint8Array>, first: number, before: Uint8Array): void {
  for (let at = 0; at < before.length; at += SECTOR_BYTES) {
    const sector = first + at / SECTOR_BYTES
    const bytes = lost.get(sector)
    if (bytes === undefined) continue
    before.set(bytes, at)
    lost.delete(sector)
  }
}
