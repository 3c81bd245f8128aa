import { readSync } from 'node:fs'
import { type FileHandle, mkdir, open, readdir, readFile, rename, rm, statfs } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { type Metrics, silentMetrics } from '../../common/base/ports.js'
import type { Files, WalFile } from './files.js'
import { SyncThread } from './sync-thread.js'

/**
 * A new segment is zero-filled and synced in chunks of this size, so that a WAL sync never waits behind the whole file.
 */
const FILL_BYTES = 2 * 1024 * 1024
/**
 * Linux may cache a large write as one large page, and every later write and sync of a few blocks then dirties
 * that whole page. So the zeros are written in pieces of this size.
 */
const FILL_WRITE_BYTES = 32 * 1024

/**
 * Implements `Files` on a real disk. Errors come from node:fs. `close` stops the sync thread, so close all WAL files
 * first.
 */
export async function openNodeFiles(
  directory: string,
  metrics: Metrics = silentMetrics,
): Promise<Files & { close(): Promise<void> }> {
  await mkdir(directory, { recursive: true, mode: 0o700 })
  return new NodeFiles(directory, metrics)
}

class NodeFiles implements Files {
  readonly #directory: string
  readonly #metrics: Metrics
  readonly #thread = new SyncThread()

  constructor(directory: string, metrics: Metrics) {
    this.#directory = directory
    this.#metrics = metrics
  }

  async list(directory: string): Promise<string[]> {
    return (await orNull(readdir(this.#path(directory)))) ?? []
  }

  async makeDirectory(directory: string): Promise<void> {
    const created = await mkdir(this.#path(directory), { recursive: true, mode: 0o700 })
    if (created !== undefined) await this.syncDirectory(dirname(directory))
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
    return new NodeWalFile({ handle, size, thread: this.#thread, metrics: this.#metrics })
  }

  async openWalFile(path: string): Promise<WalFile> {
    const handle = await open(this.#path(path), 'r+')
    const { size } = await handle.stat()
    return new NodeWalFile({ handle, size, thread: this.#thread, metrics: this.#metrics })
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

  async syncDirectory(directory: string): Promise<void> {
    const handle = await open(this.#path(directory), 'r')
    try {
      await handle.sync()
    } finally {
      await handle.close()
    }
  }

  async close(): Promise<void> {
    await this.#thread.close()
  }

  /**
   * Throws ENOSPC if a new file of this size would not fit. Creating a segment is retried while the disk is full, and
   * without this check every attempt would briefly take the remaining space from all other writers.
   */
  async #requireFreeSpace(directory: string, bytes: number): Promise<void> {
    const { bavail, bsize } = await statfs(this.#path(directory))
    if (bavail * bsize >= bytes) return
    throw Object.assign(new Error(`ENOSPC: no space left on device, ${bytes} bytes in ${directory}`), {
      code: 'ENOSPC',
    })
  }

  #path(path: string): string {
    return join(this.#directory, path)
  }
}

class NodeWalFile implements WalFile {
  readonly size: number
  readonly #handle: FileHandle
  readonly #thread: SyncThread
  readonly #metrics: Metrics

  constructor(deps: { handle: FileHandle; size: number; thread: SyncThread; metrics: Metrics }) {
    this.#handle = deps.handle
    this.size = deps.size
    this.#thread = deps.thread
    this.#metrics = deps.metrics
  }

  writeAndSync(write: { bytes: Uint8Array; at: number }, done: (error: Error | null) => void): void {
    const startedMs = performance.now()
    const bytes = write.bytes.length
    this.#thread.write({ fd: this.#handle.fd, ...write }, (error) => {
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

  async close(): Promise<void> {
    await this.#handle.close()
  }
}

async function fillWithZeros(handle: FileHandle, size: number): Promise<void> {
  const zeros = new Uint8Array(Math.min(FILL_WRITE_BYTES, size))
  const writePiece = async (start: number): Promise<void> => {
    const end = Math.min(start + zeros.length, size)
    for (let offset = start; offset < end; ) {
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
