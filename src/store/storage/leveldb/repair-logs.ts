import { createWriteStream } from 'node:fs'
import { copyFile, readdir, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { mendFlips } from './log-format.js'
import { PART_BYTES, readPart } from './manifest.js'
import { realSyncer, syncDirectory } from './sync-files.js'
import { writeCurrent } from './write-manifest.js'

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
  const mended = new Map<number, Buffer>()
  for (let start = 0; ; start += PART_BYTES) {
    const part = await maybeRead(path, start)
    if (part === null) return
    if (mendFlips(part)) mended.set(start, part)
    if (part.length < PART_BYTES) break
  }
  if (mended.size === 0) return
  const copy = `${path}.dbtmp`
  await copyFile(path, copy)
  for (const [start, part] of mended) await pipeline([part], createWriteStream(copy, { flags: 'r+', start }))
  await realSyncer.syncData(copy)
  await rename(copy, path)
  await syncDirectory(directory)
}

/** One part of a file. Null: it does not exist or can't be read. */
async function maybeRead(path: string, start = 0): Promise<Buffer | null> {
  try {
    return await readPart(path, start, PART_BYTES)
  } catch (error) {
    if (error instanceof CorruptionError || (error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}
