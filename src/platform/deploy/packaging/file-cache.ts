import { statSync } from 'node:fs'
import { RELEASE_FILES_MAX } from '../file-index.js'

/** Timestamps are coarse, so a file that has just been written may change again without getting a new one. */
const SETTLED_MS = 2_000

/** Remembers what was computed from files until they change, so that `holdfast dev` reads each package only once. */
export class FileCache<T> {
  readonly #entries = new Map<string, { stamp: string; value: T }>()

  async get(path: string, compute: () => T | Promise<T>): Promise<T> {
    const { ino, size, mtimeMs, ctimeMs } = statSync(path)
    const stamp = [ino, size, mtimeMs, ctimeMs].join()
    const entry = this.#entries.get(path)
    if (entry?.stamp === stamp) return entry.value
    const isSettled = Date.now() - ctimeMs > SETTLED_MS
    const value = await compute()
    if (this.#entries.size >= RELEASE_FILES_MAX) this.#entries.clear()
    if (isSettled) this.#entries.set(path, { stamp, value })
    return value
  }
}
