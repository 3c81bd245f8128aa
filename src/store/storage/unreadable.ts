/** An unreadable sector counts as damaged data, like a wrong checksum. */
export function isUnreadable(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'EIO'
}
