/**
 * Stores the content of releases: their code, and the chunks of their files (decision 0085).
 *
 * A chunk is stored under the release that uploaded it, its *owner*. Each release has a *chunk list* with the hash and
 * owner of all its chunks, and a deploy reuses the chunks in the lists of the app's history. A chunk that has dropped out
 * of those lists is never used again, because a later upload of the same content gets another key. A delete can
 * therefore arrive arbitrarily late, and needs neither a lock nor a grace period.
 */

import type { RowKey } from '../../app/for-runners.js'
import { deployKeys, parseCodeKey } from '../../common/base/app-keys.js'
import { HoldfastError } from '../../common/base/errors.js'
import { corruptRelease, decodeIndex, type IndexedFile } from './file-index.js'
import { readSpec } from './spec.js'
import type { AppStore, Bundle } from './types.js'

const PART_BYTES = 512 * 1024
const LIST_PAGE_CHUNKS = 5_000
/** A batch of chunks ends at this number, or once it has reached this size. */
const BATCH_CHUNKS = 500
const BATCH_BYTES = 2 * 2 ** 20

type ListPage = readonly (readonly [hash: string, owner: number])[]

/** Returns the stored form of each of the given chunks. */
export type ChunkReader = (hashes: readonly string[]) => Promise<Uint8Array[]>

interface Upload {
  /** The caller has reserved this number, and written its `ReleaseRow`. */
  readonly release: number
  readonly bundle: Bundle
  /** The releases whose chunks may be reused: the history after the reservation, or a part of it. */
  readonly bases: readonly number[]
  /** Called before each write. It throws to end the upload. */
  beforeWrite(): Promise<unknown>
}

/** Stores a bundle's code, and those of its chunks that are not stored yet. */
export async function uploadRelease(store: AppStore, upload: Upload): Promise<void> {
  const { db, app } = store
  const { release, bundle, bases, beforeWrite } = upload
  const chunks = [...(bundle.chunks ?? [])]
  const owners = await readOwners(store, chunks.length > 0 ? bases : [])
  const missing = chunks.filter(([hash]) => !owners.has(hash))
  for (const batch of batchesOf(missing, ([, { bytes }]) => bytes)) {
    const values = await Promise.all(batch.map(([, chunk]) => chunk.read()))
    await beforeWrite()
    const keys = batch.map(([hash]) => deployKeys.chunk(app, release, hash))
    await Promise.all(keys.map((key, at) => db.put(key, values[at], { codec: 'bytes' })))
  }
  const list: ListPage = chunks.map(([hash]) => [hash, owners.get(hash) ?? release])
  for (let at = 0; at < list.length; at += LIST_PAGE_CHUNKS) {
    await beforeWrite()
    await db.put([...deployKeys.chunkList(app, release), at], list.slice(at, at + LIST_PAGE_CHUNKS), {
      codec: 'msgpack',
    })
  }
  for (let part = 0; part * PART_BYTES < bundle.code.length; part++) {
    const value = bundle.code.subarray(part * PART_BYTES, (part + 1) * PART_BYTES)
    await beforeWrite()
    await db.put(deployKeys.code(app, release, part), value, { codec: 'bytes' })
  }
}

/**
 * Downloads a release's code. The caller verifies it.
 *
 * @throws HoldfastError `NOT_FOUND` if the release has been deleted.
 */
export async function readCode(store: AppStore, release: number): Promise<Uint8Array> {
  const { db, app } = store
  const span = { start: deployKeys.code(app, release, 0), end: deployKeys.code(app, release, Number.MAX_SAFE_INTEGER) }
  const parts = await Array.fromAsync(db.scan<Uint8Array>(span), ({ value }) => value)
  await expectNotDeleted(store, release)
  return Buffer.concat(parts)
}

/** Lists the files of the active release. There are none if the app has no release, or only a corrupt one. */
export async function readActiveFiles(store: AppStore): Promise<readonly IndexedFile[]> {
  try {
    const { release } = await readSpec(store)
    return release === null ? [] : decodeIndex(await readCode(store, release)).files
  } catch (error) {
    const { code } = error as HoldfastError
    if (code === 'NOT_FOUND' || code === 'DATA_LOSS') return []
    throw error
  }
}

/** Opens the chunks of a release for reading. The reader throws `DATA_LOSS` for a chunk that is not stored. */
export async function openChunks(store: AppStore, release: number): Promise<ChunkReader> {
  const owners = await readOwners(store, [release])
  return async (hashes) => {
    const keys = hashes.map((hash) => deployKeys.chunk(store.app, owners.get(hash) ?? release, hash))
    const values = await Promise.all(keys.map((key) => store.db.get<Uint8Array>(key)))
    if (!values.includes(undefined)) return values as Uint8Array[]
    await expectNotDeleted(store, release)
    throw corruptRelease('a file is missing')
  }
}

/**
 * Deletes the content that no release in the history uses, by mark and sweep. It does nothing while a deploy is in
 * progress, which may be reusing chunks of a release that has just been deleted. That deploy sweeps when it ends.
 */
export async function sweepReleaseData(store: AppStore): Promise<void> {
  const { db, app } = store
  const { history, lastReserved } = await readSpec(store)
  const isDeploying = !history.includes(lastReserved) && (await db.get(deployKeys.release(app, lastReserved)))
  if (isDeploying) return
  const used = new Set<string>()
  for await (const page of readLists(store, history)) for (const [hash, owner] of page) used.add(`${owner} ${hash}`)
  // A deploy that starts after this check can only reuse chunks that have been marked.
  if ((await readSpec(store)).lastReserved !== lastReserved) return

  const span = { start: deployKeys.code(app, 0), end: deployKeys.code(app, lastReserved + 1) }
  const garbage: RowKey[] = []
  const flush = () => Promise.all(garbage.splice(0).map((key) => db.delete(key)))
  for await (const { key } of db.scan({ ...span, keysOnly: true })) {
    const { release, hash } = parseCodeKey(key)
    const isUsed = hash === undefined ? history.includes(release) : used.has(`${release} ${hash}`)
    if (!isUsed) garbage.push(key as RowKey)
    if (garbage.length === BATCH_CHUNKS) await flush()
  }
  await flush()
}

/** Divides items into batches whose chunks can be in memory, and in flight, at once. */
export function* batchesOf<T>(items: Iterable<T>, bytesOf: (item: T) => number): Generator<T[]> {
  let batch: T[] = []
  let bytes = 0
  for (const item of items) {
    batch.push(item)
    bytes += bytesOf(item)
    if (batch.length < BATCH_CHUNKS && bytes < BATCH_BYTES) continue
    yield batch
    batch = []
    bytes = 0
  }
  if (batch.length > 0) yield batch
}

/** A release's row is deleted before its content, so content that is missing while the row exists has been lost. */
async function expectNotDeleted({ db, app }: AppStore, release: number): Promise<void> {
  const row = await db.get(deployKeys.release(app, release))
  if (row === undefined) throw new HoldfastError('NOT_FOUND', `release ${release} of ${app} has been deleted`)
}

/** Maps the chunks of some releases to their owners. Of two copies it takes the newer, which may replace a corrupt one. */
async function readOwners(store: AppStore, releases: readonly number[]): Promise<Map<string, number>> {
  const owners = new Map<string, number>()
  for await (const page of readLists(store, releases))
    for (const [hash, owner] of page) owners.set(hash, Math.max(owner, owners.get(hash) ?? 0))
  return owners
}

async function* readLists({ db, app }: AppStore, releases: readonly number[]): AsyncGenerator<ListPage> {
  for (const release of releases)
    for await (const { value } of db.scan<ListPage>({ prefix: deployKeys.chunkList(app, release) })) yield value
}
