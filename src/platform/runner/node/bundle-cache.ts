import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, symlinkSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { HoldfastError } from '../../../common/base/errors.js'
import { isNewerLibrary, LIBRARY_VERSION } from '../../../common/base/library.js'
import type { Clock } from '../../../common/base/ports.js'
import { packageRoot } from '../../../common/process/package.js'
import { corruptRelease, decodeIndex } from '../../deploy/file-index.js'
import { outdatedReleaseProblem } from '../../deploy/library-version.js'
import { expectPlatform } from '../../deploy/platform.js'
import type { ReleaseSource } from '../ports.js'
import { currentPlatform } from './platform.js'
import type { LoadRequest } from './protocol.js'
import { markAsRead, ReleaseFolder } from './release-folder.js'
import { createTemporaryFolder } from './temporary-folder.js'

/** Releases that no process uses are kept up to this total size and number. */
const UNUSED_LIMITS = { bytes: 2 * 2 ** 30, releases: 100 }
/** Systems delete temporary files after some days. Checking all files at each cold start would be too slow. */
const CHECK_INTERVAL_MS = 3_600_000
/** `systemd-tmpfiles` deletes what has not been read for ten days by default, and some systems do so after one. */
const REFRESH_INTERVAL_MS = 6 * 3_600_000

type Location = Pick<LoadRequest, 'file' | 'cwd'>

interface CacheEntry {
  /** Identifies the app and the content. It is null once the entry has been found unusable. */
  key: string | null
  readonly folder: ReleaseFolder
  readonly unpacked: Promise<Location>
  checkedAtMs: number
  users: number
}

interface BundleCacheDeps {
  readonly clock: Clock
  readonly isDevelopment?: boolean | undefined
}

/**
 * Keeps verified releases in a temporary folder. Its layout makes Node.js resolve their imports of `holdfast`:
 *
 * ```text
 * node_modules/holdfast -> the runner's own copy of the library
 * 1/, 2/, …                the files of each release
 * ```
 */
export class BundleCache {
  readonly #deps: BundleCacheDeps
  readonly #limits: typeof UNUSED_LIMITS
  readonly #folder = createTemporaryFolder(tmpdir())
  /** Least recently used first. */
  readonly #entries = new Set<CacheEntry>()
  #lastFolder = 0
  #isClosed = false
  /** Set while a process uses a release. */
  #cancelRefresh: (() => void) | undefined

  constructor(deps: BundleCacheDeps, limits = UNUSED_LIMITS) {
    this.#deps = deps
    this.#limits = limits
  }

  /**
   * Returns where a release's files are. They are kept at least until `unused` resolves.
   *
   * @throws HoldfastError `DATA_LOSS` if the release is corrupt. `FAILED_PRECONDITION` if it needs another library or
   * another platform.
   */
  async fetch(source: ReleaseSource, unused: Promise<unknown>): Promise<Location> {
    checkLibraryVersion(source)
    this.#linkLibrary()
    // Apps do not share a folder, because it is their working directory.
    const key = `${source.app} ${source.sha256}`
    const cached = [...this.#entries].find((entry) => entry.key === key)
    const entry = cached ?? this.#create(key, source)
    this.#entries.delete(entry)
    this.#entries.add(entry)
    entry.users++
    this.#scheduleRefresh()
    try {
      const location = await entry.unpacked
      if (cached === undefined || (await this.#isIntact(entry, location))) return location
      entry.key = null
    } catch (error) {
      entry.key = null
      throw error
    } finally {
      void unused.then(() => this.#release(entry))
    }
    return this.fetch(source, unused)
  }

  /** Deletes the folder. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#cancelRefresh?.()
    await this.#folder.remove()
  }

  #create(key: string, source: ReleaseSource): CacheEntry {
    this.#lastFolder++
    const path = join(this.#folder.path, String(this.#lastFolder))
    const folder = new ReleaseFolder(path, { sharesCode: this.#deps.isDevelopment === true })
    const unpacked = this.#unpack(source, folder).finally(async () => {
      // A download that outlasts `close` may have created the folder again.
      if (this.#isClosed) await rm(this.#folder.path, { recursive: true, force: true })
    })
    return { key, folder, unpacked, checkedAtMs: this.#deps.clock.wallMs(), users: 0 }
  }

  async #unpack(source: ReleaseSource, folder: ReleaseFolder): Promise<Location> {
    const code = await source.readCode()
    const sha256 = createHash('sha256').update(code).digest('hex')
    if (sha256 !== source.sha256) throw corruptRelease('it does not match its checksum')
    const index = decodeIndex(code)
    expectPlatform(index.native, currentPlatform())
    const others = [...this.#entries].reverse().map((entry) => entry.folder)
    await folder.unpack(index, source.openChunks, others)
    return { file: join(folder.path, index.entry), cwd: join(folder.path, index.cwd) }
  }

  async #isIntact(entry: CacheEntry, { file }: Location): Promise<boolean> {
    const nowMs = this.#deps.clock.wallMs()
    if (nowMs - entry.checkedAtMs < CHECK_INTERVAL_MS) return existsSync(file)
    if (!(await entry.folder.isIntact())) return false
    entry.checkedAtMs = nowMs
    return true
  }

  /** A running host may read a file, such as an asset, for the first time after weeks. */
  #scheduleRefresh(): void {
    if (this.#isClosed) return
    this.#cancelRefresh ??= this.#deps.clock.setTimer(REFRESH_INTERVAL_MS, () => {
      this.#cancelRefresh = undefined
      this.#scheduleRefresh()
      void this.#refreshAccessTimes()
    })
  }

  async #refreshAccessTimes(): Promise<void> {
    const now = new Date(this.#deps.clock.wallMs())
    await markAsRead(this.#libraryLink, now)
    for (const { folder, users } of [...this.#entries]) if (users > 0) await folder.refreshAccessTimes(now)
  }

  get #libraryLink(): string {
    return join(this.#folder.path, 'node_modules/holdfast')
  }

  #linkLibrary(): void {
    const link = this.#libraryLink
    if (existsSync(link)) return
    mkdirSync(join(this.#folder.path, 'node_modules'), { recursive: true, mode: 0o700 })
    symlinkSync(packageRoot(), link)
  }

  async #release(entry: CacheEntry): Promise<void> {
    entry.users--
    if (this.#entries.values().every(({ users }) => users === 0)) {
      this.#cancelRefresh?.()
      this.#cancelRefresh = undefined
    }
    const evicted: CacheEntry[] = []
    const kept = { bytes: 0, releases: 0 }
    for (const each of [...this.#entries].reverse()) {
      if (each.users > 0) continue
      if (each.key !== null) {
        kept.bytes += each.folder.bytes
        kept.releases++
        if (kept.bytes <= this.#limits.bytes && kept.releases <= this.#limits.releases) continue
      }
      this.#entries.delete(each)
      evicted.push(each)
    }
    // What cannot be deleted now goes with the whole cache, when the runner ends.
    for (const { folder } of evicted) await rm(folder.path, { recursive: true, force: true }).catch(() => {})
  }
}

function checkLibraryVersion({ libraryVersion }: ReleaseSource): void {
  const outdated = outdatedReleaseProblem(libraryVersion)
  if (outdated !== null) throw new HoldfastError('FAILED_PRECONDITION', outdated)
  if (!isNewerLibrary(libraryVersion, LIBRARY_VERSION)) return
  const problem = `it was bundled by Holdfast ${libraryVersion}, but the runner has ${LIBRARY_VERSION}`
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; upgrade the runners, or deploy with their version`)
}
