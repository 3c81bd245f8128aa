import { readdir, readFile, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { isUnreadable } from '../unreadable.js'
import { mendFlips, readLogFile } from './log-format.js'
import { syncDirectory } from './sync-files.js'
import { writeCurrent, writeSynced } from './write-manifest.js'

/**
 * Corrects single flipped bits in the files that are needed to find a closed database's tables: its log files, its
 * MANIFEST, and CURRENT, which names the only existing MANIFEST.
 */
export async function mendLogs(directory: string): Promise<void> {
  const names = await readdir(directory)
  const manifests = names.filter((name) => /^MANIFEST-\d{6,}$/.test(name))
  for (const name of [...manifests, ...names.filter((each) => /^\d+\.log$/.test(each))]) await mendLog(directory, name)
  const [manifest, ...others] = manifests
  if (manifest === undefined || others.length > 0) return
  const current = await maybeRead(join(directory, 'CURRENT'))
  if (current?.toString('latin1') !== `${manifest}\n`) await writeCurrent(directory, manifest)
}

async function mendLog(directory: string, name: string): Promise<void> {
  const path = join(directory, name)
  const file = await maybeRead(path)
  if (file === null || [...readLogFile(file)].every(({ kind }) => kind !== 'bad') || !mendFlips(file)) return
  await writeSynced(`${path}.dbtmp`, file)
  await rename(`${path}.dbtmp`, path)
  await syncDirectory(directory)
}

/** Null: the file does not exist or can't be read. */
async function maybeRead(path: string): Promise<Buffer | null> {
  try {
    return await readFile(path)
  } catch (error) {
    if (isUnreadable(error) || (error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}
