/** Hashes the selected files. Their content is read a second time only if it has to be uploaded. */
import { statSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { dirname, relative } from 'node:path'
import { promisify } from 'node:util'
import { deflateRaw } from 'node:zlib'
import { HoldfastError } from '../../../common/base/errors.js'
import { CHUNK_BYTES, type FileIndex, hashChunk, type IndexedFile, RELEASE_BYTES_MAX } from '../file-index.js'
import type { Chunk } from '../types.js'
import type { CompiledApp } from './compile.js'
import { IGNORE_FILE } from './exclusions.js'
import { FileCache } from './file-cache.js'
import { findNativePackages } from './native.js'
import { installedPackageOf } from './packages.js'
import { ancestorsOf, displayPath, isWithin } from './paths.js'
import type { Selection } from './select.js'

const MiB = 2 ** 20
const CONCURRENCY = 32
const LARGEST_SHOWN = 5

const knownHashes = new FileCache<string[]>()

interface SourceFile extends Omit<IndexedFile, 'chunks'> {
  /** The content of a compiled module or a stub, which is not on disk. */
  readonly content: Uint8Array | undefined
}

/**
 * Describes the files relative to the lowest folder that contains them all, so that they keep their relative positions.
 *
 * @throws HoldfastError `TOO_LARGE` if they exceed the size of a release.
 */
export async function indexFiles(selection: Selection, { entry, outputs }: CompiledApp) {
  const generated = new Map([...selection.stubs, ...outputs])
  const paths = [...new Set([...selection.files, ...generated.keys()])].sort()
  const sources = paths.map((path) => describeFile(path, generated.get(path)))
  checkSize(sources)
  const all = [...paths, ...selection.emptyFolders, ...selection.links.keys()].map((path) => dirname(path))
  const base = ancestorsOf(selection.cwd).find((folder) => all.every((path) => isWithin(path, folder)))!

  const chunks = new Map<string, Chunk>()
  const files: IndexedFile[] = []
  for (let at = 0; at < sources.length; at += CONCURRENCY) {
    const hashed = sources.slice(at, at + CONCURRENCY).map(async (source) => {
      const { path, bytes, isExecutable } = source
      return { path: relative(base, path), bytes, isExecutable, chunks: await addChunks(source, chunks) }
    })
    files.push(...(await Promise.all(hashed)))
  }
  const index: FileIndex = {
    entry: relative(base, entry),
    cwd: relative(base, selection.cwd),
    files,
    emptyFolders: [...selection.emptyFolders].sort().map((path) => relative(base, path)),
    links: [...selection.links].map(([path, target]) => ({
      path: relative(base, path),
      target: relative(base, target),
    })),
    native: await findNativePackages(selection),
  }
  return { index, chunks }
}

function describeFile(path: string, content: Uint8Array | undefined): SourceFile {
  if (content !== undefined) return { path, content, bytes: content.length, isExecutable: false }
  const { size, mode } = statSync(path)
  return { path, content, bytes: size, isExecutable: (mode & 0o100) !== 0 }
}

/** Adds the chunks of a file to `chunks`, and returns their hashes. */
async function addChunks(file: SourceFile, chunks: Map<string, Chunk>): Promise<string[]> {
  const hashes = await (file.content === undefined ? knownHashes.get(file.path, () => hashFile(file)) : hashFile(file))
  for (const [at, hash] of hashes.entries()) {
    const offset = at * CHUNK_BYTES
    const bytes = Math.min(CHUNK_BYTES, file.bytes - offset)
    const read = async () => {
      const content = await readPart(file, { offset, bytes })
      if (hashChunk(content) !== hash) throw changedError(file)
      return promisify(deflateRaw)(content, { level: 3 })
    }
    chunks.set(hash, { bytes, read })
  }
  return hashes
}

async function hashFile(file: SourceFile): Promise<string[]> {
  // The hashes of a part must not be cached as those of the whole file.
  if (file.content === undefined && statSync(file.path).size !== file.bytes) throw changedError(file)
  const hashes: string[] = []
  for (let offset = 0; offset < file.bytes; offset += CHUNK_BYTES) {
    const bytes = Math.min(CHUNK_BYTES, file.bytes - offset)
    hashes.push(hashChunk(await readPart(file, { offset, bytes })))
  }
  return hashes
}

async function readPart(file: SourceFile, { offset, bytes }: { offset: number; bytes: number }): Promise<Uint8Array> {
  if (file.content !== undefined) return file.content.subarray(offset, offset + bytes)
  await using handle = await open(file.path)
  const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(bytes), 0, bytes, offset)
  if (bytesRead !== bytes) throw changedError(file)
  return buffer
}

function changedError({ path }: SourceFile): HoldfastError {
  const advice = `deploy again, or list it in ${IGNORE_FILE}`
  return new HoldfastError('FAILED_PRECONDITION', `${displayPath(path)} changed during the deploy; ${advice}`)
}

function checkSize(files: readonly SourceFile[]): void {
  const totalBytes = files.reduce((sum, { bytes }) => sum + bytes, 0)
  if (totalBytes <= RELEASE_BYTES_MAX) return
  const sizes = new Map<string, number>()
  for (const { path, bytes } of files) {
    const group = installedPackageOf(path) ?? path
    sizes.set(group, (sizes.get(group) ?? 0) + bytes)
  }
  const format = (bytes: number) => `${Math.ceil(bytes / MiB)} MiB`
  const largest = [...sizes]
    .sort(([, a], [, b]) => b - a)
    .slice(0, LARGEST_SHOWN)
    .map(([path, bytes]) => `${displayPath(path)} (${format(bytes)})`)
  const problem = `the app takes ${format(totalBytes)}; expected at most ${format(RELEASE_BYTES_MAX)}`
  const advice = `List what it does not need in ${IGNORE_FILE}, with node_modules/NAME for a package`
  throw new HoldfastError('TOO_LARGE', `${problem}. The largest are ${largest.join(', ')}. ${advice}`)
}
