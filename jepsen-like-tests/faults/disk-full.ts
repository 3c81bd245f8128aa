/**
 * A full disk has no free block. On a file system that overwrites in place (ext4, xfs), a node can still serve reads
 * and deletes. On a copy-on-write file system (btrfs, zfs) it exits. The tests use ext4. A node that is started on a
 * full disk exits with `DISK_FULL`, which is not a violation.
 */
import { execFile } from 'node:child_process'
import { rm, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'

const run = promisify(execFile)

const FILLER = 'filler'
const BLOCK_BYTES = 4096

/** Fills the file system that is mounted there. Resolves to a function that frees the space. */
export async function fillDisk(mountPoint: string): Promise<() => Promise<void>> {
  const filler = join(mountPoint, FILLER)
  let offset = 0
  try {
    // Allocate in several steps, because the file system needs some of the free space for its metadata.
    for (let bytes = await freeBytes(mountPoint); bytes >= BLOCK_BYTES;) {
      try {
        await run('fallocate', ['--offset', String(offset), '--length', String(bytes), filler])
        offset += bytes
        bytes = Math.min(bytes, await freeBytes(mountPoint))
      } catch {
        bytes = Math.floor(bytes / 2)
      }
    }
  } catch (error) {
    await rm(filler, { force: true })
    throw error
  }
  return () => rm(filler, { force: true })
}

export async function freeBytes(mountPoint: string): Promise<number> {
  const { bavail, frsize } = await statfs(mountPoint)
  return bavail * frsize
}
