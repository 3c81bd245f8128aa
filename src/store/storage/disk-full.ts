import type { Wal } from './types.js'

/**
 * Whether the error or its cause means that the disk is full. LevelDB reports the errno only as part of the message.
 * A quota, or a limit on the size of files, has the same effect.
 */
export function isDiskFull(error: Error): boolean {
  const { code } = error as NodeJS.ErrnoException
  if (code === 'ENOSPC' || code === 'EDQUOT' || code === 'EFBIG') return true
  if (/No space left on device|Disk quota exceeded|File too large/.test(error.message)) return true
  return error.cause instanceof Error && isDiskFull(error.cause)
}

/** Thrown instead of an I/O error that lost files explain. It must not end the process, which may have the last copy. */
export class LostFilesError extends Error {}

export function isFileMissing(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException
  return code === 'ENOENT' || code === 'ENOTDIR'
}

/** Waits for work that appends to the WAL, but rejects with ENOSPC instead of waiting for disk space. */
export function unlessWalBlocks(wal: Pick<Wal, 'whenBlocked'>, work: Promise<void>): Promise<void> {
  return new Promise((resolve, reject) => {
    work.then(resolve, reject)
    wal.whenBlocked(() => reject(Object.assign(new Error('no space for a new WAL segment'), { code: 'ENOSPC' })))
  })
}
