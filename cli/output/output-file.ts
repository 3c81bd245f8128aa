import { randomUUID } from 'node:crypto'
import { existsSync, rmSync } from 'node:fs'
import { type FileHandle, mkdir, open, realpath, rename, rm, stat, writeFile } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { HoldfastError } from '../../src/common/base/errors.js'
import { syncDirectory } from '../../src/store/storage/directories.js'

/** The permissions of a new file, before the umask is applied. */
const NEW_FILE_MODE = 0o666
const PRIVATE_FOLDER_MODE = 0o700
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

interface Paths {
  readonly temporary: string
  readonly target: string
}

/**
 * Writes a file atomically: to a unique temporary file, which is synced and then renamed. A failure leaves any existing
 * file intact. Among concurrent writers, the last one to finish wins.
 */
export class OutputFile {
  readonly #file: FileHandle
  /** Null for a pipe or a device, which is written to directly. */
  readonly #paths: Paths | null
  readonly #stopListening: () => void

  private constructor(file: FileHandle, paths: Paths | null) {
    this.#file = file
    this.#paths = paths
    this.#stopListening = paths === null ? () => {} : removeOnSignal(paths.temporary)
  }

  static async open(path: string): Promise<OutputFile> {
    const existing = await stat(path).catch(() => null)
    if (existing !== null && !existing.isFile()) return new OutputFile(await open(path, 'w'), null)
    const target = existing === null ? path : await realpath(path)
    const temporary = temporaryNameOf(target)
    const file = new OutputFile(await open(temporary, 'wx', NEW_FILE_MODE), { temporary, target })
    if (existing !== null) await file.#file.chmod(existing.mode)
    return file
  }

  /** Writes a complete file, or none if `write` fails. */
  static async writeAtomically<Result>(path: string, write: (file: OutputFile) => Promise<Result>): Promise<Result> {
    const file = await OutputFile.open(path)
    try {
      const result = await write(file)
      await file.close()
      return result
    } catch (error) {
      await file.discard()
      throw error
    }
  }

  write(output: string | Uint8Array): Promise<void> {
    return this.#file.writeFile(output)
  }

  async close(): Promise<void> {
    if (this.#paths === null) return this.#closeHandle()
    await this.#file.sync()
    await this.#closeHandle()
    await rename(this.#paths.temporary, this.#paths.target)
    await syncDirectory(dirname(this.#paths.target))
  }

  /** Removes the temporary file, even after `close` has failed. */
  async discard(): Promise<void> {
    await this.#closeHandle()
    if (this.#paths !== null) await rm(this.#paths.temporary, { force: true })
  }

  async #closeHandle(): Promise<void> {
    this.#stopListening()
    await this.#file.close()
  }
}

/**
 * Creates a folder that only its owner can read, or none if `write` fails. `write` gets a temporary folder, in which it
 * must sync what it writes.
 */
export async function writeFolderAtomically<Result>(
  path: string,
  write: (temporary: string) => Promise<Result>,
): Promise<Result> {
  const target = resolve(path)
  if (existsSync(target)) throw new HoldfastError('INVALID_ARGUMENT', `${path} exists already; name a new folder`)
  const temporary = temporaryNameOf(target)
  await mkdir(temporary, { mode: PRIVATE_FOLDER_MODE })
  const stopListening = removeOnSignal(temporary)
  try {
    const result = await write(temporary)
    await rename(temporary, target)
    await syncDirectory(dirname(target))
    return result
  } finally {
    await rm(temporary, { recursive: true, force: true })
    stopListening()
  }
}

/** Durably creates a file that only its owner can read. It fails with EEXIST instead of replacing a key. */
export async function createKeyFile(path: string, key: string): Promise<void> {
  await writeFile(path, key, { flag: 'wx', mode: 0o600, flush: true })
  await syncDirectory(dirname(path))
}

function temporaryNameOf(target: string): string {
  return `${target}.${randomUUID().slice(0, 8)}.part`
}

/** Removes a file or folder before a signal ends the process. Returns a function that cancels this. */
function removeOnSignal(path: string): () => void {
  const stopListening = () => {
    for (const signal of SIGNALS) process.off(signal, onSignal)
  }
  const onSignal = (signal: NodeJS.Signals) => {
    rmSync(path, { recursive: true, force: true })
    stopListening()
    process.kill(process.pid, signal)
  }
  for (const signal of SIGNALS) process.on(signal, onSignal)
  return stopListening
}
