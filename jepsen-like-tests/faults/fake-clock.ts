import { readdir, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

const LIBRARIES = '/usr/lib'
const NAME = 'libfaketimeMT.so.1'

/** Path of libfaketime; null if it is not installed. */
export async function libfaketime(): Promise<string | null> {
  if (process.platform !== 'linux') return null
  for (const entry of await readdir(LIBRARIES)) {
    const folder = join(LIBRARIES, entry, 'faketime')
    const names: string[] = await readdir(folder).catch(() => [])
    if (names.includes(NAME)) return join(folder, NAME)
  }
  return null
}

/**
 * The wall clock of one process, controlled by a file that the process reads at every access. The monotonic clock is
 * not changed.
 */
export class FakeClock {
  readonly #file: string
  readonly #library: string

  private constructor(file: string, library: string) {
    this.#file = file
    this.#library = library
  }

  /** Creates a clock that shows the correct time. `library` is the path returned by `libfaketime`. */
  static async create(file: string, library: string): Promise<FakeClock> {
    const clock = new FakeClock(file, library)
    await clock.heal()
    return clock
  }

  /** Environment variables for the process. */
  get env(): Record<string, string> {
    return {
      LD_PRELOAD: this.#library,
      FAKETIME_TIMESTAMP_FILE: this.#file,
      FAKETIME_NO_CACHE: '1',
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
    }
  }

  jump(seconds: number): Promise<void> {
    return this.#write(`${seconds < 0 ? '' : '+'}${seconds}`)
  }

  /** Changes the clock's speed. libfaketime applies the rate since the process started, so the clock also jumps. */
  rate(factor: number): Promise<void> {
    return this.#write(`+0 x${factor}`)
  }

  heal(): Promise<void> {
    return this.jump(0)
  }

  /** Replaces the file atomically, because libfaketime fails on an empty file. */
  async #write(text: string): Promise<void> {
    await writeFile(`${this.#file}.new`, `${text}\n`)
    await rename(`${this.#file}.new`, this.#file)
  }
}
