import { createHash, randomUUID } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { HoldfastError } from '../../../common/base/errors.js'
import { packageRoot, packageVersion } from '../../../common/process/package.js'
import type { ReleaseSource } from '../ports.js'
import { removeOnExit } from './process-group.js'

/** Bundles that no process uses are kept up to this total size. */
const UNUSED_BYTES_MAX = 256 * 2 ** 20

interface CacheEntry {
  readonly file: string
  readonly bytes: number
  users: number
}

/**
 * Keeps verified bundles in a temporary folder. Its layout makes Node.js resolve their imports:
 *
 * ```text
 * bundles/SHA256.mjs
 * bundles/node_modules/holdfast -> the runner's own copy of the library
 * node_modules                  -> the --modules folder
 * ```
 */
export class BundleCache {
  readonly #folder = mkdtempSync(join(tmpdir(), 'holdfast-runner-'))
  readonly #modules: string | undefined
  /** By hash, least recently used first. */
  readonly #entries = new Map<string, CacheEntry>()
  /** Deletes the folder. */
  readonly close = removeOnExit(this.#folder)

  constructor(modules: string | undefined) {
    this.#modules = modules && resolve(modules)
  }

  /**
   * Returns the path of a release's bundle, which is kept at least until `unused` resolves.
   *
   * @throws HoldfastError `INVALID_ARGUMENT` if the bundle is corrupt, or needs a newer library.
   */
  async fetch(source: ReleaseSource, unused: Promise<unknown>): Promise<string> {
    const { sha256, bytes, libraryVersion } = source
    if (isNewer(libraryVersion, packageVersion())) {
      const problem = `it was bundled by Holdfast ${libraryVersion}, but the runner has ${packageVersion()}`
      throw new HoldfastError('INVALID_ARGUMENT', `${problem}; upgrade the runners, or deploy with their version`)
    }
    const file = join(this.#folder, 'bundles', `${encodeURIComponent(sha256)}.mjs`)
    const entry = this.#entries.get(sha256) ?? { file, bytes, users: 0 }
    this.#entries.delete(sha256)
    this.#entries.set(sha256, entry)
    entry.users++
    try {
      // Check the disk every time, because systems delete old temporary files.
      this.#createLinks()
      if (!existsSync(file)) await download(source, file)
      this.#evict()
      return file
    } finally {
      void unused.then(() => entry.users--)
    }
  }

  #createLinks(): void {
    mkdirSync(join(this.#folder, 'bundles/node_modules'), { recursive: true, mode: 0o700 })
    const links = { 'bundles/node_modules/holdfast': packageRoot(), node_modules: this.#modules }
    for (const [name, target] of Object.entries(links)) {
      const path = join(this.#folder, name)
      if (target !== undefined && existsSync(target) && !existsSync(path)) symlinkSync(target, path)
    }
  }

  #evict(): void {
    let unusedBytes = 0
    for (const [sha256, { file, bytes, users }] of [...this.#entries].reverse()) {
      if (users === 0) unusedBytes += bytes
      if (users > 0 || unusedBytes <= UNUSED_BYTES_MAX) continue
      this.#entries.delete(sha256)
      rmSync(file, { force: true })
    }
  }
}

async function download(source: ReleaseSource, file: string): Promise<void> {
  const code = await source.readCode()
  if (createHash('sha256').update(code).digest('hex') !== source.sha256) {
    throw new HoldfastError('INVALID_ARGUMENT', 'the stored bundle does not match its checksum; deploy it again')
  }
  const temporary = `${file}.${randomUUID()}`
  try {
    await writeFile(temporary, code)
    await rename(temporary, file)
  } finally {
    await rm(temporary, { force: true })
  }
}

/** Compares major and minor versions. A patch release adds nothing that a bundle could depend on. */
function isNewer(version: string, than: string): boolean {
  const minor = (text: string) => text.split('.', 2).join('.')
  return minor(version).localeCompare(minor(than), 'en', { numeric: true }) > 0
}
