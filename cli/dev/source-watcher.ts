import { type FSWatcher, watch } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { IGNORE_FILE } from '../../src/platform/deploy/packaging/exclusions.js'

/** An editor may save a file in several steps. */
const DEBOUNCE_MS = 50
const SOURCE_FILE = /\.([cm]?[jt]sx?|json)$/
/** Hidden files, and the temporary files of editors. */
const SCRATCH_FILE = /^[.#]|~$|^4913$/

/** Reports changes to the files of an app. It watches their folders, because many editors save by renaming. */
export class SourceWatcher {
  /** Also reports other source files in those folders. After a failed build, one of them may be the missing import. */
  includesSiblings = false
  readonly #files = new Set<string>()
  /** The folders in which any file counts, even a new one. */
  readonly #folders = new Set<string>()
  readonly #watchers = new Map<string, FSWatcher>()
  readonly #onChange: () => void
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(onChange: () => void) {
    this.#onChange = onChange
  }

  /** A path that ends with a slash stands for all files in that folder. */
  add(file: string): void {
    const path = resolve(file)
    if (this.#isClosed || path.includes('/node_modules/')) return
    this.#files.add(path)
    this.#watch(dirname(path))
    if (!file.endsWith('/')) return
    this.#folders.add(path)
    this.#watch(path)
  }

  #watch(folder: string): void {
    // Replace an existing watcher, whose folder may have been deleted and created again, as by `git checkout`.
    const watcher = watch(folder, (_, name) => this.#onEvent(join(folder, name ?? ''))).on('error', () => {})
    this.#watchers.get(folder)?.close()
    this.#watchers.set(folder, watcher)
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
    for (const watcher of this.#watchers.values()) watcher.close()
  }

  #onEvent(path: string): void {
    const isInFolder = this.#folders.has(dirname(path)) && !SCRATCH_FILE.test(basename(path))
    const isSibling = this.includesSiblings && SOURCE_FILE.test(path)
    if (!this.#files.has(path) && !isInFolder && !isSibling && basename(path) !== IGNORE_FILE) return
    clearTimeout(this.#timer)
    this.#timer = setTimeout(this.#onChange, DEBOUNCE_MS)
  }
}
