import { stat } from 'node:fs/promises'
import { basename, dirname, resolve } from 'node:path'
import { invalidArgument } from '../../../common/base/arguments.js'
import { openNodeFiles } from '../../../store/storage/files-node.js'
import { Repository } from '../repository.js'
import type { BackupStore } from '../store.js'
import { filesStore } from './files.js'

/** Runs `action` on the backups in a folder, or under `s3://bucket/prefix`. */
export async function withRepository<T>(location: string, action: (repository: Repository) => Promise<T>): Promise<T> {
  const store = await openStore(location)
  try {
    return await action(new Repository(store))
  } finally {
    await store.close()
  }
}

export async function openStore(location: string): Promise<BackupStore> {
  if (location.startsWith('s3://')) return (await import('./s3.js')).s3Store(location)
  if (/^$|^\w+:\//.test(location)) throw invalidArgument('the location', location, 'a folder, or s3://BUCKET/PREFIX')
  const path = resolve(location)
  // It may be a volume that is not mounted.
  const parent = await stat(dirname(path)).catch(() => null)
  if (!parent?.isDirectory()) throw invalidArgument('the location', location, `a folder in one that exists`)
  const files = await openNodeFiles(dirname(path))
  return { ...filesStore(files, { root: basename(path), location }), close: () => files.close() }
}
