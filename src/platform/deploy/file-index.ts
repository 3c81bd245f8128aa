/** The list of a release's files. The deployer encodes it as the release's `code`, and runners unpack it. */
import { createHash } from 'node:crypto'
import { gunzipSync, gzipSync } from 'node:zlib'
import { HoldfastError } from '../../common/base/errors.js'
import type { NativePackage } from './platform.js'

/** The total size of a release's files, before compression. */
export const RELEASE_BYTES_MAX = 2 ** 30
export const RELEASE_FILES_MAX = 200_000
/** Files are stored in chunks of at most this size, before compression. */
export const CHUNK_BYTES = 512 * 1024
const INDEX_BYTES_MAX = 128 * 2 ** 20

export interface IndexedFile {
  readonly path: string
  readonly bytes: number
  readonly isExecutable: boolean
  /** The hashes of its chunks, in order. */
  readonly chunks: readonly string[]
}

/** All paths are relative to the release's folder, including the targets of links. */
export interface FileIndex {
  /** The module that exports the app's definitions. */
  readonly entry: string
  /** The working directory of hosts. It is empty for the release's folder itself. */
  readonly cwd: string
  readonly files: readonly IndexedFile[]
  readonly emptyFolders: readonly string[]
  readonly links: readonly { readonly path: string; readonly target: string }[]
  readonly native: readonly NativePackage[]
}

export function isInPackage({ path }: IndexedFile): boolean {
  return /(^|\/)node_modules\//.test(path)
}

export function hashChunk(content: Uint8Array): string {
  return createHash('sha256').update(content).digest('base64url')
}

export function encodeIndex(index: FileIndex): Uint8Array {
  return gzipSync(JSON.stringify(index))
}

/** @throws HoldfastError `DATA_LOSS` if the index is malformed, exceeds a limit, or has a path outside the release. */
export function decodeIndex(code: Uint8Array): FileIndex {
  try {
    const index: FileIndex = JSON.parse(gunzipSync(code, { maxOutputLength: INDEX_BYTES_MAX }).toString())
    checkIndex(index)
    return index
  } catch (error) {
    throw corruptRelease(`its list of files is invalid: ${(error as Error).message}`)
  }
}

export function corruptRelease(problem: string): HoldfastError {
  return new HoldfastError('DATA_LOSS', `the stored release is corrupt (${problem}); deploy it again`)
}

function checkIndex({ entry, cwd, files, emptyFolders, links }: FileIndex): void {
  const folders = [cwd, ...emptyFolders, ...links.map(({ target }) => target)].filter((path) => path !== '')
  for (const path of [entry, ...folders, ...[...files, ...links].map((each) => each.path)]) {
    const escapes = path.split('/').some((name) => name === '' || name === '.' || name === '..')
    if (escapes || path.includes('\0')) throw new Error(`${JSON.stringify(path)} is not a path inside the release`)
  }
  let totalBytes = 0
  for (const { path, bytes, chunks } of files) {
    if (!(bytes >= 0) || chunks.length !== Math.ceil(bytes / CHUNK_BYTES)) throw new Error(`${path} has a wrong size`)
    totalBytes += bytes
  }
  const count = files.length + emptyFolders.length + links.length
  if (totalBytes > RELEASE_BYTES_MAX || count > RELEASE_FILES_MAX) throw new Error('too large')
}
