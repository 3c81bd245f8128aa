/**
 * Whether the error or its cause means that the disk is full. LevelDB reports the errno only as part of the message.
 */
export function isDiskFull(error: Error): boolean {
  const { code } = error as NodeJS.ErrnoException
  if (code === 'ENOSPC' || code === 'EDQUOT') return true
  if (/No space left on device|Disk quota exceeded/.test(error.message)) return true
  return error.cause instanceof Error && isDiskFull(error.cause)
}
