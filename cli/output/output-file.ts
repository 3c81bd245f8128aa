import { randomUUID } from 'node:crypto'
import { rmSync } from 'node:fs'
import { type FileHandle, open, realpath, rename, rm, stat } from 'node:fs/promises'
import { dirname } from 'node:path'

/** Reduced by the process's umask. */
const NEW_FILE_MODE = 0o666
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

interface Names {
  readonly part: string
  readonly whole: string
}

/**
 * Writes a file atomically: an existing file is replaced once the new one is complete and on disk, so it survives any
 * failure before. Until then the new one has a unique temporary name, so that concurrent writers do not mix their
 * output; the last one to finish wins.
 */
export class OutputFile {
  readonly #file: FileHandle
  /** Null for a pipe or a device, which is written to directly. */
  readonly #names: Names | null
  readonly #onSignal = (signal: NodeJS.Signals): void => {
    if (this.#names !== null) rmSync(this.#names.part, { force: true })
    this.#stopListening()
    process.kill(process.pid, signal)
  }

  private constructor(file: FileHandle, names: Names | null) {
    this.#file = file
    this.#names = names
    for (const signal of SIGNALS) process.on(signal, this.#onSignal)
  }

  static async open(path: string): Promise<OutputFile> {
    const there = await stat(path).catch(() => null)
    if (there !== null && !there.isFile()) return new OutputFile(await open(path, 'w'), null)
    const whole = there === null ? path : await realpath(path)
    const part = `${whole}.${randomUUID().slice(0, 8)}.part`
    const file = new OutputFile(await open(part, 'wx', NEW_FILE_MODE), { part, whole })
    if (there !== null) await file.#file.chmod(there.mode)
    return file
  }

  /** Writes a complete file, or none if `write` fails. */
  static async hold<Result>(path: string, write: (file: OutputFile) => Promise<Result>): Promise<Result> {
    const file = await OutputFile.open(path)
    try {
      const result = await write(file)
      await file.close()
      return result
    } catch (error) {
      await file.giveUp()
      throw error
    }
  }

  write(output: string | Uint8Array): Promise<void> {
    return this.#file.writeFile(output)
  }

  async close(): Promise<void> {
    if (this.#names === null) return this.#end()
    await this.#file.sync()
    await this.#end()
    await rename(this.#names.part, this.#names.whole)
    await syncFolder(dirname(this.#names.whole))
  }

  /** Removes the temporary file, even after `close` has failed. */
  async giveUp(): Promise<void> {
    await this.#end()
    if (this.#names !== null) await rm(this.#names.part, { force: true })
  }

  async #end(): Promise<void> {
    this.#stopListening()
    await this.#file.close()
  }

  #stopListening(): void {
    for (const signal of SIGNALS) process.off(signal, this.#onSignal)
  }
}

/** Makes the rename durable: without it a power failure could leave the old file, or none. */
async function syncFolder(path: string): Promise<void> {
  const folder = await open(path, 'r')
  try {
    await folder.sync()
  } finally {
    await folder.close()
  }
}
