/** Implements the option `assets`. Each file's ETag and gzipped form are cached. */
import { existsSync, realpathSync, type Stats, statSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { getMimeType, mimes } from 'hono/utils/mime'
import { invalidArgument } from '../../common/base/arguments.js'
import type { Exchange } from './exchange.js'
import { hasNeedlessEscape } from './request.js'
import { type ByteRange, type Digest, digestOf, type StaticContent, sendStatic } from './static-content.js'

const TYPES = { ...mimes, md: 'text/markdown; charset=utf-8', m4a: 'audio/mp4', ogg: 'audio/ogg', wav: 'audio/wav' }
const READ_BYTES = 64 * 1024
const CACHE_BYTES_MAX = 32 * 1024 * 1024
/** The estimated memory of a cache entry, without its gzipped content. */
const ENTRY_BYTES = 1024

interface CacheEntry {
  readonly digest: Promise<Digest>
  /** Zero until the digest is ready and has been counted. */
  bytes: number
}

/** Serves the files of a folder. It looks at the disk for each request, so an edit is visible at once. */
export class Assets {
  readonly #folder: string
  /** By the version of a file, least recently used first. */
  readonly #cache = new Map<string, CacheEntry>()
  #cachedBytes = 0

  /** @throws HoldfastError `INVALID_ARGUMENT` unless `location` names a folder that is fit to be published. */
  constructor(location: string | URL) {
    const text = String(location)
    this.#folder = text.startsWith('file:') ? fileURLToPath(text) : resolve(text)
    if (!statSync(this.#folder, { throwIfNoEntry: false })?.isDirectory()) {
      const advice =
        'build the page first, and to deploy a folder that Git ignores, list it in .holdfastignore, as in !dist'
      throw invalidArgument('assets', text, `an existing folder, such as new URL('public', import.meta.url); ${advice}`)
    }
    if (existsSync(join(this.#folder, 'package.json')))
      throw invalidArgument('assets', text, 'a folder without a package.json, because all its files become public')
  }

  /**
   * Returns a function that responds, or null if no file has this path. It is synchronous, because a framework must be
   * told at once whether the request is left to its other routes.
   */
  match(encodedPath: string): ((exchange: Exchange) => Promise<void>) | null {
    const found = this.#find(encodedPath.endsWith('/') ? `${encodedPath}index.html` : encodedPath)
    if (found === null) return null
    if (found.stats.isFile()) return (exchange) => this.#send(exchange, found.path, found.type)
    if (!this.#find(`${encodedPath}/index.html`)?.stats.isFile()) return null
    // The page's relative links work only below a trailing slash.
    return (exchange) => {
      const location = `./${encodedPath.split('/').at(-1)}/${new URL(exchange.request.url).search}`
      return exchange.sendBody(302, { Location: location }, [])
    }
  }

  #find(encodedPath: string): { path: string; type: string; stats: Stats } | null {
    try {
      const name = decodeURIComponent(encodedPath)
      // A proxy or middleware that guards a subfolder might not recognize another spelling of its path.
      if (!isPublic(name) || /\/\/|%2f/i.test(encodedPath) || hasNeedlessEscape(encodedPath)) return null
      const path = realpathSync.native(join(this.#folder, name))
      // A link must not lead out of the folder, or to a hidden file.
      if (!isPublic(relative(realpathSync.native(this.#folder), path))) return null
      return { path, type: getMimeType(name, TYPES) ?? 'application/octet-stream', stats: statSync(path) }
    } catch {
      // The path is malformed, or there is no such file.
      return null
    }
  }

  async #send(exchange: Exchange, path: string, type: string): Promise<void> {
    const file = await open(path)
    try {
      const { ino, size, ctimeMs } = await file.stat()
      const content = { type, size, read: (range: ByteRange) => readRange(file, range) }
      await sendStatic(exchange, content, await this.#digest(`${path} ${type} ${ino} ${size} ${ctimeMs}`, content))
    } finally {
      await file.close()
    }
  }

  async #digest(version: string, content: StaticContent): Promise<Digest> {
    const entry = this.#cache.get(version) ?? { digest: digestOf(content), bytes: 0 }
    this.#cache.delete(version)
    this.#cache.set(version, entry)
    const digest = await entry.digest.catch((error: unknown) => {
      this.#evict(version)
      throw error
    })
    if (entry.bytes === 0 && this.#cache.get(version) === entry) {
      entry.bytes = ENTRY_BYTES + (digest.gzipped?.length ?? 0)
      this.#cachedBytes += entry.bytes
    }
    while (this.#cachedBytes > CACHE_BYTES_MAX) this.#evict(this.#cache.keys().next().value!)
    return digest
  }

  #evict(version: string): void {
    this.#cachedBytes -= this.#cache.get(version)?.bytes ?? 0
    this.#cache.delete(version)
  }
}

/** Rules out hidden files, and with them `..`. */
function isPublic(path: string): boolean {
  return path.split('/').every((segment) => !segment.startsWith('.') || segment === '.well-known')
}

async function* readRange(file: FileHandle, { start, end }: ByteRange): AsyncGenerator<Uint8Array> {
  let position = start
  while (position < end) {
    const buffer = Buffer.allocUnsafe(Math.min(READ_BYTES, end - position))
    const { bytesRead } = await file.read({ buffer, position })
    if (bytesRead === 0) throw new Error('an asset was truncated while it was being read')
    position += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
}
