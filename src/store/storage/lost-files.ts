// A file is lost if it was deleted or replaced while the node still needs it. The process does not notice that by
// itself, because it keeps reading and writing the old file through its descriptor. That data vanishes when it exits.
import type { BigIntStats } from 'node:fs'
import { stat } from 'node:fs/promises'
import type { Logger } from '../../common/base/ports.js'
import { isFileMissing } from './disk-full.js'

const INTERVAL_MS = { min: 2_000, max: 20_000 }
/** A node with many files checks less often, so that checking takes at most this share of its time. */
const TIME_SHARE_MAX = 1 / 20
/** Only this many lost files are reported. */
const REPORTED_MAX = 10

const ADVICE =
  'This node now acknowledges no writes. Do not stop or restart it, because its open files may be the last copy of the ' +
  'data. First run `holdfast backup create` with a new location. Then follow "If data files were deleted" in ' +
  'docs/reference/troubleshooting.md'

/** Resolves to null if the file does not exist. */
export async function statIfExists(path: string): Promise<BigIntStats | null> {
  try {
    return await stat(path, { bigint: true })
  } catch (error) {
    if (isFileMissing(error)) return null
    throw error
  }
}

/** Runs `find` again if it reports files, and keeps those in both results. The node may just have removed the others. */
export async function findTwice(find: () => Promise<readonly string[]>): Promise<readonly string[]> {
  const first = new Set(await find())
  return first.size === 0 ? [] : (await find()).filter((path) => first.has(path))
}

/** Looks for lost files in the background, and logs what it finds. */
export class LostFilesMonitor {
  /** Some of the lost files, relative to the data directory. Empty again once they are back or no longer needed. */
  lostFiles: readonly string[] = []
  readonly #find: () => Promise<readonly string[]>
  readonly #logger: Logger
  #timer: NodeJS.Timeout | undefined
  #isStopped = false
  /** Whether `onFound` was called during the running check, which may then have looked too early. */
  #isCheckOutdated = false

  constructor(deps: { find: () => Promise<readonly string[]>; logger: Logger }) {
    this.#find = deps.find
    this.#logger = deps.logger
    void this.#check()
  }

  /** Takes lost files that were found in another way. They count until a later check finds none. */
  onFound(paths: readonly string[]): void {
    if (this.#isStopped || this.lostFiles.length > 0) return
    this.#isCheckOutdated = true
    this.#report(paths)
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#timer)
  }

  async #check(): Promise<void> {
    const startedMs = performance.now()
    this.#isCheckOutdated = false
    // Other errors prove nothing about the files, and the code that uses those reports them.
    const found = await this.#find().catch(() => this.lostFiles)
    if (this.#isStopped) return
    if (!this.#isCheckOutdated) this.#report(found.slice(0, REPORTED_MAX))
    const pauseMs = Math.max((performance.now() - startedMs) / TIME_SHARE_MAX, INTERVAL_MS.min)
    this.#timer = setTimeout(() => void this.#check(), Math.min(pauseMs, INTERVAL_MS.max)).unref()
  }

  #report(found: readonly string[]): void {
    const wasIntact = this.lostFiles.length === 0
    const isIntact = found.length === 0
    this.lostFiles = found
    if (wasIntact === isIntact) return
    if (isIntact) this.#logger.log('info', 'the node has all the data files that it needs again')
    else this.#logger.log('error', `data files were deleted or replaced: ${found.join(', ')}. ${ADVICE}`)
  }
}
