/** Whether the error indicates an unreadable sector. Callers treat that as corruption, like a checksum mismatch. */
export function isUnreadable(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'EIO'
}
