import { execFile } from 'node:child_process'
import { mkdir, open, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'

const run = promisify(execFile)

const CANARY = Buffer.alloc(64 * 1024, 'canary;')

/** Why power cuts of disks can't be simulated on this machine; null if they can. */
export async function whyNoLoopDisks(): Promise<string | null> {
  if (process.platform !== 'linux') return 'loop mounts need Linux'
  if (process.getuid?.() !== 0) return 'loop mounts need root'
  try {
    await run('mkfs.ext4', ['-V'])
    await run('losetup', ['--version'])
    return null
  } catch (error) {
    return `mkfs.ext4 or losetup is missing: ${(error as Error).message}`
  }
}

/**
 * A loop-mounted ext4 image, for simulating power cuts. It is mounted with `commit=300`, so only fsync gets data into
 * the image promptly. A copy of the image therefore holds what a disk would hold after a power cut: everything that was
 * synced, and whatever happened to be written back.
 */
export class LoopDisk {
  readonly mountPoint: string
  readonly #directory: string
  readonly #name: string
  /** Number of power cuts, used to give each image a new name. */
  #powerCuts = 0
  /** Number of canary pairs written, used to give each a new name. */
  #canaries = 0
  #isMounted = false
  #isRemoved = false
  /** The most recently queued operation. Operations run one at a time, so that cleanup waits for a power cut. */
  #lastOperation: Promise<unknown> = Promise.resolve()

  private constructor(directory: string, name: string) {
    this.#directory = directory
    this.#name = name
    this.mountPoint = join(directory, name)
  }

  /** Creates and mounts an empty disk. */
  static async create(options: { directory: string; name: string; mebibytes: number }): Promise<LoopDisk> {
    const disk = new LoopDisk(options.directory, options.name)
    await mkdir(disk.mountPoint, { recursive: true })
    const file = await open(disk.#image, 'w')
    await file.truncate(options.mebibytes * 1024 * 1024)
    await file.close()
    await run('mkfs.ext4', ['-q', '-F', '-m', '0', disk.#image])
    await disk.#mount()
    return disk
  }

  /**
   * Cuts and restores the power. No file on the disk may be open. Returns whether the cut worked as intended: of the
   * files from `writeCanaries`, the unsynced one must be lost and the synced one intact.
   */
  cutPower(): Promise<boolean> {
    return this.#enqueue(async () => {
      if (this.#isRemoved) throw new Error('cannot cut the power: the disk has been removed')
      const before = this.#image
      this.#powerCuts++
      await run('cp', ['--sparse=always', before, this.#image])
      await this.#unmount()
      await rm(before)
      await this.#mount()
      return (
        (await this.#hasCanary(`synced.${this.#canaries}`)) && !(await this.#hasCanary(`unsynced.${this.#canaries}`))
      )
    })
  }

  /** Writes the canary files, which show whether a power cut took effect. */
  async writeCanaries(): Promise<void> {
    // Use new names, because ext4 immediately flushes a file that replaces an existing one.
    const number = ++this.#canaries
    const file = await open(this.#canary(`synced.${number}`), 'wx')
    await file.writeFile(CANARY)
    await file.sync()
    await file.close()
    await writeFile(this.#canary(`unsynced.${number}`), CANARY, { flag: 'wx' })
  }

  remove(): Promise<void> {
    return this.#enqueue(async () => {
      this.#isRemoved = true
      await this.#unmount()
      await rm(this.#image, { force: true })
    })
  }

  #enqueue<T>(action: () => Promise<T>): Promise<T> {
    const result = this.#lastOperation.then(action)
    this.#lastOperation = result.catch(() => {})
    return result
  }

  async #unmount(): Promise<void> {
    if (!this.#isMounted) return
    await run('umount', [this.mountPoint])
    this.#isMounted = false
  }

  get #image(): string {
    return join(this.#directory, `${this.#name}.${this.#powerCuts}.img`)
  }

  /** The `discard` option removes freed blocks from the image, which keeps copies small. */
  async #mount(): Promise<void> {
    await run('mount', ['-o', 'loop,commit=300,discard', this.#image, this.mountPoint])
    this.#isMounted = true
  }

  #canary(name: string): string {
    return join(this.mountPoint, name)
  }

  async #hasCanary(name: string): Promise<boolean> {
    try {
      return (await readFile(this.#canary(name))).equals(CANARY)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
      throw error
    }
  }
}
