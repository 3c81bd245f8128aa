import { codeForUnusablePath, HoldfastError } from '../../../common/base/errors.js'
import { isDiskFull } from '../../../store/storage/disk-full.js'
import type { Files } from '../../../store/storage/files.js'
import type { BackupStore } from '../store.js'

/** Creates a `BackupStore` in the directory `root` of a file system. */
export function filesStore(files: Files, { root, location }: { root: string; location: string }): BackupStore {
  let foldersCreated: Promise<void> | null = null
  const createFolders = async () => {
    for (const directory of [root, `${root}/manifests`, `${root}/chunks`]) await files.makeDirectory(directory)
  }
  const rethrow = (error: Error): never => {
    // The folders may be missing, so the next write creates them again.
    foldersCreated = null
    const { code = '' } = error as NodeJS.ErrnoException
    const isWrongPath = ['EACCES', 'EPERM', 'EROFS', 'ENOTDIR', 'EEXIST'].includes(code)
    const kind = isDiskFull(error) ? 'DISK_FULL' : isWrongPath ? codeForUnusablePath(error) : 'UNAVAILABLE'
    throw new HoldfastError(kind, `${location} can't be used: ${error.message}`, { cause: error })
  }
  return {
    location,
    async list(folder, prefix) {
      return (await files.list(`${root}/${folder}`).catch(rethrow)).filter((name) => name.startsWith(prefix))
    },
    read: (folder, name) => files.read(`${root}/${folder}/${name}`).catch(rethrow),
    write(folder, name, bytes) {
      foldersCreated ??= createFolders()
      return foldersCreated.then(() => files.replace(`${root}/${folder}/${name}`, bytes)).catch(rethrow)
    },
    async remove(folder, names) {
      for (const name of names) await files.remove(`${root}/${folder}/${name}`).catch(rethrow)
      if (names.length > 0) await files.syncDirectory(`${root}/${folder}`).catch(rethrow)
    },
    async close() {},
  }
}
