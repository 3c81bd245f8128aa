import { execFile } from 'node:child_process'
import { mkdir, open, readdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { fillDisk } from './disk-full.js'
import { hangDisk, whyNoFsfreeze } from './disk-hang.js'
import { whyNoLoopDisks } from './loop-disk.js'

const run = promisify(execFile)

const BLOCK_BYTES = 4096
const CHUNK_BYTES = 4 * 1024 * 1024
/** Space that tmpfs needs besides the image. */
const SPARE_BYTES = 1024 * 1024

/** Why disks that lose writes can't be simulated on this machine; null if they can. */
export async function whyNoLossyDisks(): Promise<string | null> {
  const reason = (await whyNoLoopDisks()) ?? (await whyNoFsfreeze())
  if (reason !== null) return reason
  try {
    await run('filefrag', ['-V'])
    return null
  } catch (error) {
    return `filefrag is missing: ${(error as Error).message}`
  }
}

/** A part of a file, in bytes of the disk's image. */
interface Extent {
  readonly offset: number
  readonly length: number
}

/**
 * An ext4 disk whose writeback can fail, as in "fsyncgate": one fsync fails, later ones succeed, and reads return the
 * data from the page cache although it never reached the disk.
 *
 * The image lives on a tmpfs. To inject the fault, holes are punched where the target files contain zeros and the tmpfs
 * is filled up, so that writes to those blocks find no space.
 */
export class LossyDisk {
  readonly mountPoint: string
  readonly #tmpfs: string
  #isRemoved = false

  private constructor(directory: string, name: string) {
    this.mountPoint = join(directory, name)
    this.#tmpfs = join(directory, `${name}.memory`)
  }

  /** Creates and mounts an empty disk. */
  static async create(options: { directory: string; name: string; mebibytes: number }): Promise<LossyDisk> {
    const disk = new LossyDisk(options.directory, options.name)
    await disk.#mount(options.mebibytes * 1024 * 1024)
    return disk
  }

  /**
   * Makes the disk lose writes to the zero-filled parts of the files in `folder`. Nothing may write there during this
   * call. Resolves to a function that heals the disk; lost data stays lost.
   */
  async loseWrites(folder: string): Promise<() => Promise<void>> {
    const names = await readdir(folder)
    const thaw = await hangDisk(this.mountPoint)
    try {
      await this.#fillHoles()
      for (const name of names) for (const extent of await extentsOf(join(folder, name))) await this.#punchHoles(extent)
      return await fillDisk(this.#tmpfs)
    } finally {
      await thaw()
    }
  }

  /** Drops the cache, so that reads return what is on the disk. No files on it may be open. */
  async dropCache(): Promise<void> {
    await run('umount', [this.mountPoint])
    await this.#mountImage()
  }

  async remove(): Promise<void> {
    if (this.#isRemoved) return
    this.#isRemoved = true
    await run('umount', [this.mountPoint])
    await run('umount', [this.#tmpfs])
    await rm(this.#tmpfs, { recursive: true })
  }

  /**
   * Allocates memory for the whole image, so that no other data can be lost. Earlier faults have left holes, and so has
   * mkfs where it has zeroed the inode tables.
   */
  async #fillHoles(): Promise<void> {
    const { size } = await stat(this.#image)
    await run('fallocate', ['--length', String(size), this.#image])
  }

  /**
   * Punches holes into the zero blocks of an extent. `fallocate --dig-holes` cannot be used, because it also removes
   * the block after the extent, whatever it contains (util-linux 2.38).
   */
  async #punchHoles({ offset, length }: Extent): Promise<void> {
    const image = await open(this.#image, 'r')
    try {
      for (let done = 0; done < length; done += CHUNK_BYTES) {
        const { buffer, bytesRead } = await image.read(Buffer.alloc(Math.min(CHUNK_BYTES, length - done)), {
          position: offset + done,
        })
        for (const zeros of zeroExtents(buffer.subarray(0, bytesRead))) {
          const [start, bytes] = [String(offset + done + zeros.offset), String(zeros.length)]
          await run('fallocate', ['--punch-hole', '--offset', start, '--length', bytes, this.#image])
        }
      }
    } finally {
      await image.close()
    }
  }

  get #image(): string {
    return join(this.#tmpfs, 'disk.img')
  }

  async #mount(bytes: number): Promise<void> {
    await mkdir(this.mountPoint, { recursive: true })
    await mkdir(this.#tmpfs, { recursive: true })
    await run('mount', ['-t', 'tmpfs', '-o', `size=${bytes + SPARE_BYTES}`, 'tmpfs', this.#tmpfs])
    await (await open(this.#image, 'w')).close()
    await run('fallocate', ['--length', String(bytes), this.#image])
    // The block size must equal the page size, because the loop driver reports success for a write that fits only in
    // part (Linux 6.18).
    const blocks = ['-b', String(BLOCK_BYTES)]
    // Otherwise the kernel would zero the inode tables at some later time, which leaves holes.
    const extended = ['-E', 'nodiscard,lazy_itable_init=0']
    await run('mkfs.ext4', ['-q', '-F', '-m', '0', ...blocks, ...extended, '-O', '^has_journal', this.#image])
    await this.#mountImage()
  }

  async #mountImage(): Promise<void> {
    await run('mount', ['-o', 'loop', this.#image, this.mountPoint])
  }
}

/** The positions of a file in its file system, from `filefrag`, which does not write. */
async function extentsOf(path: string): Promise<Extent[]> {
  const { stdout } = await run('filefrag', ['-e', `-b${BLOCK_BYTES}`, path])
  return parseExtents(stdout)
}

/** The blocks that contain only zeros, combined into as few ranges as possible. */
export function zeroExtents(bytes: Buffer): Extent[] {
  const zeroBlock = Buffer.alloc(BLOCK_BYTES)
  const runs: { offset: number; length: number }[] = []
  for (let offset = 0; offset + BLOCK_BYTES <= bytes.length; offset += BLOCK_BYTES) {
    if (!bytes.subarray(offset, offset + BLOCK_BYTES).equals(zeroBlock)) continue
    const last = runs.at(-1)
    if (last !== undefined && last.offset + last.length === offset) last.length += BLOCK_BYTES
    else runs.push({ offset, length: BLOCK_BYTES })
  }
  return runs
}

/** Parses lines such as `   0:        0..    8191:      34816..     43007:   8192:             last,eof`. */
export function parseExtents(text: string): Extent[] {
  return [...text.matchAll(/^\s*\d+:\s*\d+\.\.\s*\d+:\s*(\d+)\.\.\s*\d+:\s*(\d+):/gm)].map(([, offset, length]) => {
    return { offset: Number(offset) * BLOCK_BYTES, length: Number(length) * BLOCK_BYTES }
  })
}
