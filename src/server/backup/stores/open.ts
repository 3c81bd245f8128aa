import { stat } from 'node:fs/promises'
import { basename, dirname, resolve } from 'node:path'
import { invalidArgument } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { openNodeFiles } from '../../../store/storage/files-node.js'
import { BackupRepository } from '../repository.js'
import type { BackupStore } from '../store.js'
import { EncryptedStore, unencryptedStore } from './encryption.js'
import { filesStore } from './files.js'
import { BackupKey } from './key.js'

export interface BackupKeyOptions {
  /** The path of the key file. With `none`, or without it, the backups must be unencrypted. */
  readonly backupKey?: string | undefined
}

const NO_KEY = 'none'

export function keyFileOf({ backupKey }: BackupKeyOptions): string | null {
  return backupKey === undefined || backupKey === NO_KEY ? null : backupKey
}

/** A forgotten key must not write all data, and the hashes of passwords, in the clear. */
export function expectKeyForBackup({ backupKey }: BackupKeyOptions): void {
  if (backupKey !== undefined) return
  const risk = 'or whoever has access to the location can read it, and edit it unnoticed'
  const advice = `Create one with \`holdfast backup create-key\`. For unencrypted backups, pass --backup-key ${NO_KEY}`
  throw new HoldfastError('FAILED_PRECONDITION', `a backup needs a --backup-key, ${risk}. ${advice}`)
}

/** A restore must not trust unencrypted backups just because its key was forgotten (decision 0042). */
export function expectKeyForRestore({ backupKey }: BackupKeyOptions): void {
  if (backupKey !== undefined) return
  const risk = 'since whoever can write to the location could have replaced them with unencrypted ones'
  const advice = `Only if they were created without a key, pass --backup-key ${NO_KEY}`
  throw new HoldfastError('FAILED_PRECONDITION', `a restore needs the --backup-key of its backups, ${risk}. ${advice}`)
}

/** Runs `action` on the backups in a folder, or under `s3://bucket/prefix`. */
export async function withRepository<T>(
  location: string,
  options: BackupKeyOptions,
  action: (repository: BackupRepository) => Promise<T>,
): Promise<T> {
  const keyFile = keyFileOf(options)
  const key = keyFile === null ? null : await BackupKey.read(keyFile)
  const store = await openStore(location)
  try {
    return await action(new BackupRepository(key === null ? unencryptedStore(store) : new EncryptedStore(store, key)))
  } finally {
    await store.close()
  }
}

export async function openStore(location: string): Promise<BackupStore> {
  if (location.startsWith('s3://')) return (await import('./s3.js').catch(explainMissingSdk)).s3Store(location)
  if (/^$|^\w+:\//.test(location)) throw invalidArgument('the location', location, 'a folder, or s3://BUCKET/PREFIX')
  const path = resolve(location)
  // Do not create a missing parent folder: it may be a volume that is not mounted.
  const parent = await stat(dirname(path)).catch(() => null)
  if (!parent?.isDirectory()) throw invalidArgument('the location', location, 'a folder whose parent exists')
  const files = await openNodeFiles(dirname(path))
  return { ...filesStore(files, { root: basename(path), location }), close: () => files.close() }
}

/** The AWS SDK is large, so it is an optional peer dependency that is loaded on demand. */
function explainMissingSdk(error: NodeJS.ErrnoException): never {
  if (error.code !== 'ERR_MODULE_NOT_FOUND' || !error.message.includes('@aws-sdk/client-s3')) throw error
  const message =
    's3:// locations need the AWS SDK, which is not installed. Run `npm install @aws-sdk/client-s3`, with --global if Holdfast is installed globally'
  throw new HoldfastError('INVALID_ARGUMENT', message, { cause: error })
}
