// Makes names on a real disk durable. A power failure can remove a file or directory, with all that was synced inside
// it, until the directory that holds its name has been synced.
import { mkdir, open } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'

/** The parent is not ours: we may not be allowed to read it, or it is the read-only root that a volume is mounted in. */
const UNSYNCABLE_PARENT_CODES: ReadonlySet<unknown> = new Set(['EACCES', 'EPERM', 'EINVAL', 'EROFS'])

export async function syncDirectory(path: string): Promise<void> {
  await using directory = await open(path, 'r')
  await directory.sync()
}

/**
 * Creates a directory and its missing parents, and syncs each into its own parent. An existing directory is synced into
 * its parent too, because an operator, or a process that was then killed, may have created it a moment ago.
 */
export async function makeDurableDirectory(path: string, { mode = 0o700 } = {}): Promise<void> {
  const directory = resolve(path)
  const outermost = (await mkdir(directory, { recursive: true, mode })) ?? directory
  for (let level = directory; level.length > outermost.length; level = dirname(level))
    await syncDirectory(dirname(level))
  await syncDirectory(dirname(outermost)).catch((error: NodeJS.ErrnoException) => {
    if (!UNSYNCABLE_PARENT_CODES.has(error.code)) throw error
  })
}
