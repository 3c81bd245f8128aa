import { constants, lstatSync, type Stats } from 'node:fs'
import { appendFile, copyFile, link, lstat, lutimes, mkdir, symlink } from 'node:fs/promises'
import { dirname, join, relative } from 'node:path'
import { downloadFiles } from '../../deploy/download.js'
import { type FileIndex, type IndexedFile, isInPackage } from '../../deploy/file-index.js'
import type { ChunkReader } from '../../deploy/release-data.js'

/** Every file takes at least one block of the disk. */
const BLOCK_BYTES = 4_096
const CODE = /\.[cm]?[jt]sx?$/

/** A file as it was when its content had been verified. */
interface VerifiedFile {
  readonly path: string
  readonly size: number
  readonly mtimeMs: number
}

/** The files of one release on a runner's disk. */
export class ReleaseFolder {
  readonly path: string
  /** The space that the files take, counting those that are shared with other folders. */
  bytes = 0
  readonly #files: VerifiedFile[] = []
  readonly #byContent = new Map<string, VerifiedFile>()
  readonly #sharesCode: boolean
  readonly #links: string[] = []
  #folders: readonly string[] = []

  /**
   * With `sharesCode`, the app's own code is shared like that of packages. Copying it would delay each save in
   * `holdfast dev`, where no earlier release has to be kept safe from an app that rewrites its own code.
   */
  constructor(path: string, { sharesCode }: { sharesCode: boolean }) {
    this.path = path
    this.#sharesCode = sharesCode
  }

  /**
   * Creates the files of a validated index. Those that one of `others` has are not downloaded.
   *
   * @throws HoldfastError `DATA_LOSS` if a chunk is missing, or does not match its hash.
   */
  async unpack(index: FileIndex, openChunks: () => Promise<ChunkReader>, others: readonly ReleaseFolder[]) {
    const parents = [...index.files, ...index.links].map(({ path }) => dirname(path))
    const folders = new Set([index.cwd, ...index.emptyFolders, ...parents])
    this.#folders = [...folders].map((folder) => join(this.path, folder))
    await forEach(this.#folders, (folder) => mkdir(folder, { recursive: true }))
    const missing: IndexedFile[] = []
    await forEach(index.files, async (file) => {
      if (!(await this.#reuse(file, others))) missing.push(file)
    })
    if (missing.length > 0) await this.#download(missing, await openChunks())
    // Links come last, so nothing is written through one. Their parents are real folders, so their targets stay inside.
    for (const { path, target } of index.links) await this.#addLink(path, target)
  }

  /** `target` is relative to this folder. */
  async #addLink(path: string, target: string): Promise<void> {
    const from = join(this.path, path)
    await symlink(relative(dirname(from), join(this.path, target)) || '.', from)
    this.#links.push(from)
  }

  /** Whether no file has been deleted or changed. */
  async isIntact(): Promise<boolean> {
    let isIntact = true
    await forEach(this.#files, async (file) => {
      if (!isUnchanged(file, await statsOf(file.path))) isIntact = false
    })
    await forEach(this.#links, async (path) => {
      if ((await statsOf(path)) === null) isIntact = false
    })
    return isIntact
  }

  /** Makes all files look recently read, so that the system does not delete them as old temporary files. */
  async refreshAccessTimes(now: Date): Promise<void> {
    const paths = [...this.#files.map(({ path }) => path), ...this.#links, ...this.#folders]
    await forEach(paths, (path) => markAsRead(path, now))
  }

  /** The files of packages are shared as hard links, as pnpm does. The app's own are copied, since it may write to them. */
  async #reuse(file: IndexedFile, others: readonly ReleaseFolder[]): Promise<boolean> {
    const key = this.#keyOf(file)
    const path = join(this.path, file.path)
    const isShared = this.#isShared(file)
    for (const other of others) {
      const original = other.#byContent.get(key)
      if (original === undefined || !isUnchanged(original, statsOfSync(original.path))) continue
      const created = isShared
        ? link(original.path, path)
        : copyFile(original.path, path, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE)
      // The other folder may have been evicted meanwhile, or the file system may have no hard links.
      if (!(await created.then(() => true).catch(() => false))) continue
      // A hard link is the same file, so it has the size and time that have just been checked.
      if (isShared) this.#add({ ...original, path }, key)
      else await this.#record(file.path, key)
      return true
    }
    return false
  }

  async #download(files: readonly IndexedFile[], readChunks: ChunkReader): Promise<void> {
    const started = new Set<IndexedFile>()
    for await (const contents of downloadFiles(files, readChunks)) {
      await forEach([...contents], async ([file, parts]) => {
        const options = { flag: started.has(file) ? 'a' : 'wx', mode: file.isExecutable ? 0o755 : 0o644 }
        started.add(file)
        await appendFile(join(this.path, file.path), Buffer.concat(parts), options)
      })
    }
    await forEach(files, (file) => this.#record(file.path, this.#keyOf(file)))
  }

  #isShared(file: IndexedFile): boolean {
    return isInPackage(file) || (this.#sharesCode && CODE.test(file.path))
  }

  /** Files with the same key are interchangeable. */
  #keyOf(file: IndexedFile): string {
    return [isInPackage(file), this.#isShared(file), file.isExecutable, file.bytes, ...file.chunks].join()
  }

  async #record(name: string, key: string): Promise<void> {
    const path = join(this.path, name)
    const { size, mtimeMs } = await lstat(path)
    this.#add({ path, size, mtimeMs }, key)
  }

  #add(file: VerifiedFile, key: string): void {
    this.#files.push(file)
    this.#byContent.set(key, file)
    this.bytes += file.size + BLOCK_BYTES
  }
}

/** `markAsRead` rounds the time of the last change. */
function isUnchanged({ size, mtimeMs }: VerifiedFile, stats: Stats | null): boolean {
  return stats?.size === size && Math.round(stats.mtimeMs) === Math.round(mtimeMs)
}

/** Sets the access time of a file or link. One that is missing is left to the next check of its folder. */
export async function markAsRead(path: string, now: Date): Promise<void> {
  const stats = await statsOf(path)
  if (stats !== null) await lutimes(path, now, Math.round(stats.mtimeMs) / 1_000).catch(() => {})
}

function statsOf(path: string): Promise<Stats | null> {
  return lstat(path).catch(() => null)
}

/** A deploy waits for this once for each file, and a trip through the thread pool costs more than the call itself. */
function statsOfSync(path: string): Stats | null {
  try {
    return lstatSync(path)
  } catch {
    return null
  }
}

/** Runs a few actions at a time. After a failure it waits for the others, so that none writes to a deleted folder. */
async function forEach<T>(items: readonly T[], action: (item: T) => Promise<unknown>): Promise<void> {
  const concurrency = 32
  for (let at = 0; at < items.length; at += concurrency) {
    const results = await Promise.allSettled(items.slice(at, at + concurrency).map(action))
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }
}
