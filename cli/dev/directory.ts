import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { HoldfastError } from '../../src/common/base/errors.js'
import { makeDurableDirectory } from '../../src/store/storage/directories.js'
import { takeLock } from '../../src/store/storage/lock.js'

const FORMAT = 1
export const DEFAULT_DEV_FOLDER = '.holdfast'

export interface DevNode {
  readonly number: number
  readonly port: number
  readonly peerPort: number
  readonly httpPort: number
}

/** What `holdfast dev` saves between runs. The ports must not change, because the nodes know each other by address. */
export interface DevState {
  readonly format: number
  readonly initialised: boolean
  /** The id of the cluster when it last served. */
  readonly cluster?: string | undefined
  readonly ranges: number
  readonly nodes: readonly DevNode[]
}

function isValidState({ format, initialised, ranges, nodes }: DevState): boolean {
  if (typeof initialised !== 'boolean' || !Array.isArray(nodes) || nodes.length === 0) return false
  const numbers = [format, ranges, ...nodes.flatMap((node) => [node.number, node.port, node.peerPort, node.httpPort])]
  return numbers.every((value) => Number.isInteger(value) && value > 0)
}

/** The directory of a `dev` cluster: its saved state, its lock, and the data and log of each node. */
export class DevDirectory {
  readonly folder: string

  constructor(folder: string) {
    this.folder = folder
  }

  get stateFile(): string {
    return join(this.folder, 'dev.json')
  }

  get secretsKeyFile(): string {
    return join(this.folder, 'secrets.key')
  }

  dataFolder(number: number): string {
    return join(this.folder, `node-${number}`, 'data')
  }

  logFile(number: number): string {
    return join(this.folder, `node-${number}`, 'node.log')
  }

  read(): DevState | null {
    if (!existsSync(this.stateFile)) return null
    const state = this.#parse(readFileSync(this.stateFile, 'utf8'))
    if (state.format === FORMAT) return state
    throw new HoldfastError(
      'FAILED_PRECONDITION',
      `${this.stateFile} has format ${state.format}, this version supports ${FORMAT}`,
    )
  }

  #parse(text: string): DevState {
    try {
      const state = JSON.parse(text) as DevState
      if (!isValidState(state)) throw new Error('a field is missing or invalid')
      return state
    } catch (error) {
      const reason = (error as Error).message
      throw new HoldfastError(
        'FAILED_PRECONDITION',
        `${this.stateFile} is corrupt (${reason}): repair the file, or start over with --reset, which deletes the data`,
      )
    }
  }

  write(state: Omit<DevState, 'format'>): void {
    const temporary = `${this.stateFile}.new`
    writeFileSync(temporary, `${JSON.stringify({ format: FORMAT, ...state }, null, 2)}\n`, { flush: true })
    renameSync(temporary, this.stateFile)
  }

  /** Ensures that only one `dev` runs in this directory. Returns the function that releases the lock. */
  async lock(): Promise<() => Promise<void>> {
    await makeDurableDirectory(this.folder)
    return takeLock(this.folder)
  }

  prepare(nodes: readonly DevNode[]): void {
    for (const { number } of nodes) mkdirSync(join(this.folder, `node-${number}`), { recursive: true, mode: 0o700 })
    // The default folder lies in the user's project, and holds a private key. Any other may also hold the user's files.
    if (basename(this.folder) === DEFAULT_DEV_FOLDER) writeFileSync(join(this.folder, '.gitignore'), '*\n')
  }

  /** Deletes only what `dev` has created here; returns the deleted paths. */
  reset(): string[] {
    if (!existsSync(this.folder)) return []
    const own = readdirSync(this.folder).filter((name) => name === 'dev.json' || /^node-\d+$/.test(name))
    for (const name of own) rmSync(join(this.folder, name), { recursive: true })
    return own.map((name) => join(this.folder, name))
  }
}
