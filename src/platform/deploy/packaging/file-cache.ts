import { type Stats, statSync } from 'node:fs'
import { RELEASE_FILES_MAX } from '../file-index.js'

/** Timestamps are coarse, so a file that has just been written may change again without getting a new one. */
const SETTLED_MS = 2_000

/** Remembers what was computed from files until they change, so that `holdfast dev` reads each package only once. */
export class FileCache<T> {
  readonly #entries = new Map<string, { stamp: string; value: T }>()

  async get(path: string, compute: () => T | Promise<T>): Promise<T> {
    const stats = statSync(path)
    const entry = this.#entries.get(path)
    if (entry?.stamp === stampOf(stats)) return entry.value
    const remember = this.#prepare(path, stats)
    return remember(await compute())
  }

  /** Like `get`, for a caller that has just read the file's `stats`. */
  getSync(path: string, stats: Stats, compute: () => T): T {
    const entry = this.#entries.get(path)
    if (entry?.stamp === stampOf(stats)) return entry.value
    const remember = this.#prepare(path, stats)
    return remember(compute())
  }

  /** Must be called before the file is read, because it must have settled by then. */
  #prepare(path: string, stats: Stats): (value: T) => T {
    const isSettled = Date.now() - stats.ctimeMs > SETTLED_MS
    return (value) => {
      if (this.#entries.size >= RELEASE_FILES_MAX) this.#entries.clear()
      if (isSettled) this.#entries.set(path, { stamp: stampOf(stats), value })
      return value
    }
  }
}

function stampOf({ ino, size, mtimeMs, ctimeMs }: Stats): string {
  return `${ino} ${size} ${mtimeMs} ${ctimeMs}`
}
