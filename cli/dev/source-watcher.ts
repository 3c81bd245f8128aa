import { type FSWatcher, watch } from 'node:fs'
import { dirname, join, resolve } from 'node:path'

/** An editor may save a file in several steps. */
const DEBOUNCE_MS = 100
const SOURCE_FILE = /\.([cm]?[jt]sx?|json)$/

/** Reports changes to the files of an app. It watches their folders, because many editors save by renaming. */
export class SourceWatcher {
  /** Also reports other source files in those folders. After a failed build, one of them may be the missing import. */
  includesSiblings = false
  readonly #files = new Set<string>()
  readonly #watchers = new Map<string, FSWatcher>()
  readonly #onChange: () => void
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(onChange: () => void) {
    this.#onChange = onChange
  }

  add(file: string): void {
    const path = resolve(file)
    const folder = dirname(path)
    if (this.#isClosed || path.includes('/node_modules/')) return
    this.#files.add(path)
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
    if (!this.#files.has(path) && !(this.includesSiblings && SOURCE_FILE.test(path))) return
    clearTimeout(this.#timer)
    this.#timer = setTimeout(this.#onChange, DEBOUNCE_MS)
  }
}
