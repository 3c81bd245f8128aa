import { ClassicLevel } from 'classic-level'
import { makeTemporaryDirectory } from '../temporary-directory.js'

/** A sorted map on disk, for data that may not fit into memory. Its keys are binary strings, whose order UTF-8 keeps. */
export type ScratchDatabase = Pick<ClassicLevel<string, Uint8Array>, 'get' | 'getMany' | 'batch' | 'iterator'>

/** Runs `action` with an empty database in a private directory, which is deleted even if this process is killed. */
export async function withScratchDatabase<T>(action: (db: ScratchDatabase) => Promise<T>): Promise<T> {
  const directory = await makeTemporaryDirectory('holdfast-scratch-')
  const db = new ClassicLevel<string, Uint8Array>(directory.path, { valueEncoding: 'view' })
  try {
    await db.open()
    return await action(db)
  } finally {
    await db.close()
    await directory.remove()
  }
}
