import { type FileHandle, open, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { LoopDisk } from './loop-disk.js'

const SECTOR_BYTES = 512
/** The append-only files: the node's WAL and LevelDB's log. */
const APPEND_ONLY_FILES = /^(wal\/\d+\.seg|state\/\d+\.log)$/

export interface TornWrites {
  /** Whether the power cut took effect. */
  readonly wasCut: boolean
  /** Number of sectors that were written but not synced, and reached the disk anyway. */
  readonly kept: number
  readonly lost: number
}

/**
 * Cuts the power of a disk and tears the writes in progress: a random subset of the unsynced sectors reaches the disk.
 * No file on the disk may be open.
 */
export async function cutPowerWithTornWrites(
  disk: LoopDisk,
  dataDir: string,
  random: () => number,
): Promise<TornWrites> {
  const written = await contentsOf(dataDir)
  const wasCut = await disk.cutPower()
  let kept = 0
  let lost = 0
  for (const [path, bytes] of written) {
    const file = await open(join(dataDir, path), 'r+').catch((error: NodeJS.ErrnoException) => {
      // The directory entry was not synced.
      if (error.code === 'ENOENT') return null
      throw error
    })
    if (file === null) continue
    try {
      const sectors = differingSectors(bytes, await file.readFile())
      const chosen = sectors.filter(() => random() < 0.5)
      await write(file, bytes, chosen)
      kept += chosen.length
      lost += sectors.length - chosen.length
    } finally {
      await file.close()
    }
  }
  return { wasCut, kept, lost }
}

async function contentsOf(dataDir: string): Promise<Map<string, Buffer>> {
  const contents = new Map<string, Buffer>()
  for (const folder of ['wal', 'state']) {
    for (const name of await readdir(join(dataDir, folder)).catch(() => [])) {
      const path = `${folder}/${name}`
      if (APPEND_ONLY_FILES.test(path)) contents.set(path, await readFile(join(dataDir, path)))
    }
  }
  return contents
}

/** Positions of the sectors that differ from those on the disk. */
export function differingSectors(written: Buffer, onDisk: Buffer): number[] {
  const sectors: number[] = []
  for (let offset = 0; offset < written.length; offset += SECTOR_BYTES) {
    const end = offset + SECTOR_BYTES
    if (!written.subarray(offset, end).equals(onDisk.subarray(offset, end))) sectors.push(offset)
  }
  return sectors
}

async function write(file: FileHandle, bytes: Buffer, sectors: readonly number[]): Promise<void> {
  for (const offset of sectors) await file.write(bytes, offset, Math.min(SECTOR_BYTES, bytes.length - offset), offset)
  await file.sync()
}
