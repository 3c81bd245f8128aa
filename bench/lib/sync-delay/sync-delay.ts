import { execFile } from 'node:child_process'
import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { THIS_BUILD } from '../../../jepsen-like-tests/cluster/builds.js'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { median } from '../report.js'

const SOURCE = join(THIS_BUILD.root, 'bench/lib/sync-delay/delay-syncs.c')
/** The delay is long enough to dwarf everything else that a write does. */
const PROBE = { delayMs: 50, writes: 7 }

/** Emulates a slower disk, by delaying each fsync and fdatasync of some programs. The delay starts at zero. */
export class SyncDelay {
  /** The prefix for the command lines of those programs. */
  readonly wrapper: readonly string[]
  readonly #delayFile: string

  private constructor(program: string, delayFile: string) {
    this.wrapper = [program, delayFile]
    this.#delayFile = delayFile
  }

  /** Compiles the wrapper, and checks that the kernel can run it. */
  static async create(scope: Scope): Promise<SyncDelay> {
    const directory = await mkdtemp(join(tmpdir(), 'sync-delay-'))
    scope.defer(directory, () => rm(directory, { recursive: true, force: true }))
    const program = join(directory, 'delay-syncs')
    const delayFile = join(directory, 'delay-us')
    await writeFile(delayFile, '0')
    try {
      await promisify(execFile)('cc', ['-O2', '-pthread', '-o', program, SOURCE])
      await promisify(execFile)(program, [delayFile, 'true'])
    } catch (cause) {
      throw new Error('delaying syncs needs Linux 5.19 or later, and a C compiler named cc', { cause })
    }
    // PostgreSQL may run as another user.
    for (const path of [directory, program, delayFile]) await chmod(path, 0o755)
    return new SyncDelay(program, delayFile)
  }

  /** Changes the delay, also for the programs that are running. */
  set(delayMs: number): Promise<void> {
    return writeFile(this.#delayFile, String(Math.round(delayMs * 1_000)))
  }

  /**
   * Returns how many syncs a lone write waits for, one after another. Throws if any write escapes the delay, as it would
   * with O_DSYNC or without a sync. Leaves the delay at zero.
   *
   * The count is an upper bound, because with so long a delay, periodic background syncs can hold up most writes.
   */
  async countSerialSyncs(system: string, write: (n: number) => PromiseLike<unknown>): Promise<number> {
    await this.set(PROBE.delayMs)
    const latenciesMs: number[] = []
    for (let n = 0; n < PROBE.writes; n++) {
      const startMs = performance.now()
      await write(n)
      latenciesMs.push(performance.now() - startMs)
    }
    await this.set(0)
    const fastestMs = Math.min(...latenciesMs)
    if (fastestMs < PROBE.delayMs)
      throw new Error(`${system} wrote in ${fastestMs.toFixed(1)} ms, although a sync takes ${PROBE.delayMs} ms`)
    return Math.round(median(latenciesMs) / PROBE.delayMs)
  }
}
