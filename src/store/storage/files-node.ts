import { existsSync, fstatSync, readSync } from 'node:fs'
import { type FileHandle, open, readdir, readFile, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { type Metrics, silentMetrics } from '../../common/base/ports.js'
import { makeDurableDirectory, syncDirectory } from './directories.js'
import { diskSpaceOf } from './disk-space.js'
import type { Files, WalFile } from './files.js'
import { IDENTITY_FILE } from './identity.js'
import { findTwice, statIfExists } from './lost-files.js'
import { SyncThread } from './sync-thread.js'
import { WAL_DIRECTORY } from './wal/segments.js'

/**
 * A new segment is zero-filled and synced in chunks of this size, so that a WAL sync never waits behind the whole file.
 */
const FILL_BYTES = 2 * 1024 * 1024
/**
 * Linux may cache a large write as one large page, and every later write and sync of a few blocks then dirties
 * that whole page. So the zeros are written in pieces of this size.
 */
const FILL_WRITE_BYTES = 32 * 1024
/** The length of a `WrittenSample`. It covers the header of a batch. */
const SAMPLE_BYTES = 64
/**
 * Every sync checks that these still exist, besides the segment that it wrote. They stand for the data directory and its
 * two folders. `LostFilesMonitor` checks all files, which takes too long for a sync.
 */
const REQUIRED_PATHS = [IDENTITY_FILE, WAL_DIRECTORY, 'state/CURRENT']

/** The first bytes of a completed write. If the file no longer has them, it was overwritten in place, as `cp` does. */
interface WrittenSample {
  readonly at: number
  readonly bytes: Buffer
}

/** `Files` on a real disk. */
export interface RealFiles extends Files {
  /** The paths of the open WAL files that have been deleted or replaced. */
  findLostWalFiles(): Promise<readonly string[]>
  /** Called when a WAL sync finds that files were deleted or replaced, before that sync completes. */
  onLostFiles: (paths: readonly string[]) => void
  close(): Promise<void>
}

/**
 * Implements `Files` in an existing directory on a real disk. Errors come from node:fs. `close` stops the sync thread,
 * so close all WAL files first.
 */
export async function openNodeFiles(directory: string, metrics: Metrics = silentMetrics): Promise<RealFiles> {
  return new NodeFiles(directory, metrics)
}

class NodeFiles implements RealFiles {
  readonly #directory: string
  readonly #metrics: Metrics
  readonly #thread: SyncThread
  readonly #walFiles = new Map<string, NodeWalFile>()
  onLostFiles: RealFiles['onLostFiles'] = () => {}

  constructor(directory: string, metrics: Metrics) {
    this.#directory = directory
    this.#metrics = metrics
    this.#thread = new SyncThread(REQUIRED_PATHS.map((path) => this.#path(path)))
  }

  async list(directory: string): Promise<string[]> {
    return (await orNull(readdir(this.#path(directory)))) ?? []
  }

  makeDirectory(directory: string): Promise<void> {
    return makeDurableDirectory(this.#path(directory))
  }

  async createWalFile(path: string, size: number): Promise<WalFile> {
    await this.#requireFreeSpace(dirname(path), size)
    const temporary = `${this.#path(path)}.tmp`
    const handle = await open(temporary, 'w+', 0o600)
    try {
      await fillWithZeros(handle, size)
      await rename(temporary, this.#path(path))
      await this.syncDirectory(dirname(path))
    } catch (error) {
      await handle.close()
      // Free the space taken by the partly written file.
      await rm(temporary, { force: true })
      throw error
    }
    return this.#addWalFile(path, handle, size)
  }

  async openWalFile(path: string): Promise<WalFile> {
    const handle = await open(this.#path(path), 'r+')
    const { size } = await handle.stat()
    return this.#addWalFile(path, handle, size)
  }

  #addWalFile(path: string, handle: FileHandle, size: number): WalFile {
    const onClose = () => this.#walFiles.delete(path)
    const onLost = (): void => {
      const missing = REQUIRED_PATHS.filter((required) => !existsSync(this.#path(required)))
      this.onLostFiles(missing.length > 0 ? missing : [path])
    }
    const file = new NodeWalFile({ handle, size, thread: this.#thread, metrics: this.#metrics, onClose, onLost })
    this.#walFiles.set(path, file)
    return file
  }

  findLostWalFiles(): Promise<readonly string[]> {
    return findTwice(async () => {
      const lost: string[] = []
      for (const [path, file] of this.#walFiles) if (!(await file.isAt(this.#path(path)))) lost.push(path)
      return lost
    })
  }

  async read(path: string): Promise<Uint8Array | null> {
    const bytes = await orNull(readFile(this.#path(path)))
    return bytes === null ? null : new Uint8Array(bytes)
  }

  async replace(path: string, bytes: Uint8Array): Promise<void> {
    const temporary = `${this.#path(path)}.tmp`
    const handle = await open(temporary, 'w', 0o600)
    try {
      await handle.writeFile(bytes)
      await handle.sync()
    } finally {
      await handle.close()
    }
    await rename(temporary, this.#path(path))
    await this.syncDirectory(dirname(path))
  }

  async remove(path: string): Promise<void> {
    await rm(this.#path(path), { force: true })
  }

  syncDirectory(directory: string): Promise<void> {
    return syncDirectory(this.#path(directory))
  }

  async close(): Promise<void> {
    await this.#thread.close()
  }

  /**
   * Throws ENOSPC if a new file of this size would not fit. Creating a segment is retried while the disk is full, and
   * without this check every attempt would briefly take the remaining space from all other writers.
   */
  async #requireFreeSpace(directory: string, bytes: number): Promise<void> {
    const { freeBytes } = await diskSpaceOf(this.#path(directory))
    if (freeBytes >= bytes) return
    throw Object.assign(new Error(`ENOSPC: no space left on device, ${bytes} bytes in ${directory}`), {
      code: 'ENOSPC',
    })
  }

  #path(path: string): string {
    return join(this.#directory, path)
  }
}

interface NodeWalFileDeps {
  readonly handle: FileHandle
  readonly size: number
  readonly thread: SyncThread
  readonly metrics: Metrics
  readonly onClose: () => void
  /** Called when a sync finds that this file or one of `REQUIRED_PATHS` is lost. */
  readonly onLost: () => void
}

class NodeWalFile implements WalFile {
  readonly size: number
  readonly #handle: FileHandle
  readonly #thread: SyncThread
  readonly #metrics: Metrics
  readonly #onClose: () => void
  readonly #onLost: () => void
  readonly #linksMin: number
  #isClosed = false
  #newestSample: WrittenSample | null = null
  /** The newest sample at the last successful check. Later ones may have been written on top of a foreign copy. */
  #checkedSample: WrittenSample | null = null

  constructor(deps: NodeWalFileDeps) {
    this.#onLost = deps.onLost
    this.#onClose = deps.onClose
    this.#handle = deps.handle
    this.#linksMin = Math.min(fstatSync(deps.handle.fd).nlink, 1)
    this.size = deps.size
    this.#thread = deps.thread
    this.#metrics = deps.metrics
  }

  writeAndSync(write: { bytes: Uint8Array; at: number }, done: (error: Error | null) => void): void {
    const startedMs = performance.now()
    const bytes = write.bytes.length
    const sample = { at: write.at, bytes: Buffer.from(write.bytes.subarray(0, SAMPLE_BYTES)) }
    // Batches follow each other, but recovery rewrites earlier parts of a segment.
    if (write.at < (this.#newestSample?.at ?? 0) + SAMPLE_BYTES) this.#forgetSamples()
    this.#thread.write({ fd: this.#handle.fd, linksMin: this.#linksMin, ...write }, (error, isLost) => {
      if (error === null) this.#addSample(sample)
      if (error === null && isLost) this.#onLost()
      this.#metrics.observe('wal_fsync_seconds', (performance.now() - startedMs) / 1_000)
      this.#metrics.observe('wal_batch_bytes', bytes)
      done(error)
    })
  }

  /** Returns fewer bytes than requested at the end of the file. */
  readSync(range: { at: number; length: number }): Uint8Array {
    const bytes = new Uint8Array(range.length)
    let total = 0
    while (total < bytes.length) {
      const read = readSync(this.#handle.fd, bytes, total, bytes.length - total, range.at + total)
      if (read === 0) return bytes.subarray(0, total)
      total += read
    }
    return bytes
  }

  /** Whether `path` still names this file, with what was written to it. A closed file is no longer needed, and passes. */
  async isAt(path: string): Promise<boolean> {
    const named = await statIfExists(path)
    if (this.#isClosed) return true
    const own = await this.#handle.stat({ bigint: true })
    if (named?.ino !== own.ino || named.dev !== own.dev || own.size < this.size) return false
    if (this.#isClosed) return true
    if (![this.#checkedSample, this.#newestSample].every((sample) => this.#has(sample))) return false
    this.#checkedSample = this.#newestSample
    return true
  }

  /** If the previous write has vanished, its sample is kept: the new write on top of a foreign copy would hide that. */
  #addSample(sample: WrittenSample): void {
    try {
      if (!this.#isClosed && !this.#has(this.#newestSample)) {
        this.#checkedSample = this.#newestSample
        this.#onLost()
      }
    } catch {
      // A read error proves nothing about the file's content, and must not fail a write that has succeeded.
    }
    this.#newestSample = sample
    this.#checkedSample ??= sample
  }

  #has(sample: WrittenSample | null): boolean {
    return sample === null || sample.bytes.equals(this.readSync({ at: sample.at, length: sample.bytes.length }))
  }

  #forgetSamples(): void {
    this.#newestSample = null
    this.#checkedSample = null
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#onClose()
    await this.#handle.close()
  }
}

async function fillWithZeros(handle: FileHandle, size: number): Promise<void> {
  const zeros = new Uint8Array(Math.min(FILL_WRITE_BYTES, size))
  const writePiece = async (start: number): Promise<void> => {
    const end = Math.min(start + zeros.length, size)
    for (let offset = start; offset < end;) {
      const { bytesWritten } = await handle.write(zeros, 0, end - offset, offset)
      offset += bytesWritten
    }
  }
  for (let chunk = 0; chunk < size; chunk += FILL_BYTES) {
    const pieces = Math.ceil(Math.min(FILL_BYTES, size - chunk) / zeros.length)
    // One after another, each piece would wait for a turn of a busy event loop.
    await Promise.all(Array.from({ length: pieces }, (_, piece) => writePiece(chunk + piece * zeros.length)))
    if (chunk + FILL_BYTES <= size) await handle.datasync()
  }
  await handle.sync()
}

/** Resolves to null if the file or directory does not exist. */
async function orNull<T>(operation: Promise<T>): Promise<T | null> {
  try {
    return await operation
  } catch (error) {
    if ((error as { code?: unknown }).code === 'ENOENT') return null
    throw error
  }
}
