/** Reads the files of a stored release, and verifies them. */
import { inflateRawSync } from 'node:zlib'
import { CHUNK_BYTES, corruptRelease, hashChunk, type IndexedFile } from './file-index.js'
import { batchesOf, type ChunkReader } from './release-data.js'

/** One chunk of a file. An empty file has a single one, without a hash. */
interface Piece {
  readonly file: IndexedFile
  readonly hash: string | undefined
  readonly bytes: number
}

/**
 * Yields the contents of files in order, in batches of bounded size. A file may continue in the next batch.
 *
 * @throws HoldfastError `DATA_LOSS` if a chunk is missing, or does not match its hash.
 */
export async function* downloadFiles(
  files: readonly IndexedFile[],
  readChunks: ChunkReader,
): AsyncGenerator<Map<IndexedFile, Uint8Array[]>> {
  const pieces = files.flatMap((file): Piece[] =>
    (file.bytes === 0 ? [undefined] : file.chunks).map((hash, at) => ({
      file,
      hash,
      bytes: Math.min(CHUNK_BYTES, file.bytes - at * CHUNK_BYTES),
    })),
  )
  for (const batch of batchesOf(pieces, ({ bytes }) => bytes)) {
    const hashes = [...new Set(batch.flatMap(({ hash }) => hash ?? []))]
    const values = hashes.length === 0 ? [] : await readChunks(hashes)
    const stored = new Map(hashes.map((hash, at) => [hash, values[at]!]))
    const contents = new Map<IndexedFile, Uint8Array[]>()
    for (const piece of batch) contents.getOrInsert(piece.file, []).push(verify(piece, stored))
    yield contents
  }
}

function verify({ file, hash, bytes }: Piece, stored: ReadonlyMap<string, Uint8Array>): Uint8Array {
  if (hash === undefined) return new Uint8Array()
  try {
    const content = inflateRawSync(stored.get(hash)!, { maxOutputLength: bytes })
    if (content.length === bytes && hashChunk(content) === hash) return content
  } catch {
    // A chunk that cannot be decompressed is reported like any other that is wrong.
  }
  throw corruptRelease(`${file.path} does not match its checksum`)
}
