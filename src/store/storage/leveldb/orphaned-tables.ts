import { stat } from 'node:fs/promises'
import { listNumberedFiles, readManifest } from './manifest.js'

/**
 * Lists the table files that the MANIFEST does not refer to. A compaction that fills the disk leaves its output behind.
 * LevelDB deletes such files only after it has opened successfully, for which it needs the space that they occupy.
 */
export async function listOrphanedTables(directory: string): Promise<{ path: string; bytes: number }[]> {
  const manifest = await readManifest(directory)
  if (manifest === null) return []
  const live = new Set(manifest.tables.map(({ number }) => number))
  const orphans = (await listNumberedFiles(directory, '.ldb')).filter(({ number }) => !live.has(number))
  return Promise.all(orphans.map(async ({ path }) => ({ path, bytes: (await stat(path)).size })))
}
