import { type FileHandle, open, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { syncDirectory } from '../directories.js'

/** The fsync operations that make LevelDB's files durable. Tests replace them. */
export interface LevelSyncer {
  syncData(path: string): Promise<void>
  syncDirectory(path: string): Promise<void>
}

export const realSyncer: LevelSyncer = { syncData, syncDirectory }

/**
 * Makes all completed LevelDB writes durable, by syncing every log file and then their directory.
 *
 * LevelDB's own `sync: true` is not enough, because it syncs only the newest log file. When a memtable fills up,
 * LevelDB starts a new log, and the previous log stays the only copy on disk until that memtable is written to a table.
 * A log file that disappears during this call can be skipped: its data is in a table that LevelDB has synced.
 */
export async function syncLogFiles(directory: string, { syncData, syncDirectory }: LevelSyncer): Promise<void> {
  const names = await readdir(directory)
  await Promise.all(names.filter((name) => name.endsWith('.log')).map((name) => syncData(join(directory, name))))
  await syncDirectory(directory)
}

async function syncData(path: string): Promise<void> {
  let file: FileHandle
  try {
    file = await open(path, 'r+')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return
    throw error
  }
  try {
    await file.datasync()
  } finally {
    await file.close()
  }
}
