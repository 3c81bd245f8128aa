import { statfs } from 'node:fs/promises'

/** The space of a file system. Some network file systems report a size of zero, or of exabytes. */
export interface DiskSpace {
  readonly capacityBytes: number
  /** What a user other than root can still write. */
  readonly freeBytes: number
}

/** Measures the file system that holds `path`. */
export async function diskSpaceOf(path: string): Promise<DiskSpace> {
  // Blocks are counted in `frsize`. `bsize` is the preferred size of a transfer, which on virtiofs is 256 times larger.
  const { blocks, bavail, frsize } = await statfs(path)
  return { capacityBytes: blocks * frsize, freeBytes: bavail * frsize }
}
