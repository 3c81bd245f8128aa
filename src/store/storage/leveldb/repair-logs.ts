import { createWriteStream } from 'node:fs'
import { copyFile, readdir, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { syncDirectory } from '../directories.js'
import { correctBitFlips } from './log-format.js'
import { CHUNK_BYTES, readChunk } from './manifest.js'
import { realSyncer } from './sync-files.js'
import { writeCurrent } from './write-manifest.js'

/**
 * Corrects single flipped bits in a closed database's log files and MANIFEST. If there is exactly one MANIFEST, also
 * makes sure that CURRENT names it.
 */
export async function repairLogs(directory: string): Promise<void> {
  const names = await readdir(directory)
  const manifests = names.filter((name) => /^MANIFEST-\d{6,}$/.test(name))
  for (const name of [...manifests, ...names.filter((each) => /^\d+\.log$/.test(each))])
    await repairLog(directory, name)
  const [manifest, ...others] = manifests
  if (manifest === undefined || others.length > 0) return
  const current = await maybeRead(join(directory, 'CURRENT'))
  if (current?.toString('latin1') !== `${manifest}\n`) await writeCurrent(directory, manifest)
}

/**
 * Corrects one file. The corrections go into a copy that then replaces the file, so a crash cannot add to the damage.
 */
async function repairLog(directory: string, name: string): Promise<void> {
  const path = join(directory, name)
  const corrected = new Map<number, Buffer>()
  for (let start = 0; ; start += CHUNK_BYTES) {
    const chunk = await maybeRead(path, start)
    if (chunk === null) return
    if (correctBitFlips(chunk)) corrected.set(start, chunk)
    if (chunk.length < CHUNK_BYTES) break
  }
  if (corrected.size === 0) return
  const copy = `${path}.dbtmp`
  await copyFile(path, copy)
  for (const [start, chunk] of corrected) await pipeline([chunk], createWriteStream(copy, { flags: 'r+', start }))
  await realSyncer.syncData(copy)
  await rename(copy, path)
  await syncDirectory(directory)
}

/** Reads one chunk of a file. Resolves to null if the file is missing or unreadable. */
async function maybeRead(path: string, start = 0): Promise<Buffer | null> {
  try {
    return await readChunk(path, start, CHUNK_BYTES)
  } catch (error) {
    if (error instanceof CorruptionError || (error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}
