import type { Files } from '../../../../src/store/storage/files.js'
import type { WalItem } from '../../../../src/store/storage/types.js'
import { WalDataLossError } from '../../../../src/store/storage/wal/data-loss-error.js'
import type { MemoryFiles } from '../../../../src/testing/simulator/world/files.js'
import { append, contentsOf, memoryFiles, openTestWal } from './support.js'

export const SEGMENT_BYTES = 24 * 1024
export const SECTOR_BYTES = 512
export const FIRST = 'wal/0000000001.seg'
export const SECOND = 'wal/0000000002.seg'

/** A snapshot of a WAL's files, by path. */
export type Image = ReadonlyMap<string, Uint8Array>
export type Contents = ReturnType<typeof contentsOf>

export interface WrittenWal {
  /** The files after each batch. */
  readonly images: Image[]
  /** What recovery finds in each image. */
  readonly contents: Contents[]
}

/** Writes one batch after another. Segments without a batch are omitted from the images. */
export async function write(batches: readonly WalItem[][]): Promise<WrittenWal> {
  const files = memoryFiles(1, queueMicrotask)
  const wal = await openTestWal(files, SEGMENT_BYTES)
  const images: Image[] = []
  for (const batch of batches) {
    await append(wal, batch)
    images.push(imageOf(files))
  }
  await wal.close()
  const contents: Contents[] = []
  for (const image of images) contents.push((await open(image)).contents)
  return { images, contents }
}

function imageOf(files: MemoryFiles): Image {
  const all = files.paths().map((path) => [path, files.contents(path).slice()] as const)
  return new Map(all.filter(([, bytes]) => bytes.some((byte) => byte !== 0)))
}

export function filesOf(image: Image): MemoryFiles {
  const files = memoryFiles(1, queueMicrotask)
  for (const [path, bytes] of image) files.put(path, bytes)
  return files
}

export async function open(image: Image): Promise<{ files: MemoryFiles; contents: Contents }> {
  const files = filesOf(image)
  return { files, contents: contentsOf(await openTestWal(files, SEGMENT_BYTES)) }
}

export function change(image: Image, path: string, alter: (bytes: Uint8Array) => void): Image {
  const bytes = image.get(path)!.slice()
  alter(bytes)
  return new Map([...image, [path, bytes]])
}

export function flip(image: Image, path: string, ...backends: readonly number[]): Image {
  return change(image, path, (bytes) => {
    for (const at of backends) bytes[at]! ^= 1 + (at % 255)
  })
}

export function zeroSector(image: Image, path: string, at: number): Image {
  return change(image, path, (bytes) => bytes.fill(0, at, at + SECTOR_BYTES))
}

/**
 * Recovers a WAL from the image and summarizes how it differs from `expected.intact`:
 *
 * - 'same': nothing was lost.
 * - 'cut': the last batch was dropped.
 * - 'corrupt: <range>/<index>' and/or 'lost: <range>': these entries or ranges were reported.
 * - 'WAL lost': recovery threw WalDataLossError.
 * - Any other result is an unreported difference, and so a bug.
 */
export function outcome(image: Image, expected: { intact: Contents; before?: Contents }): Promise<string> {
  return outcomeOn(filesOf(image), expected)
}

export async function outcomeOn(files: Files, expected: { intact: Contents; before?: Contents }): Promise<string> {
  const { intact, before } = expected
  let found: Contents
  try {
    found = contentsOf(await openTestWal(files, SEGMENT_BYTES))
  } catch (error) {
    if (error instanceof WalDataLossError) return 'WAL lost'
    throw error
  }
  const text = JSON.stringify(found)
  if (text === JSON.stringify(intact)) return 'same'
  if (before !== undefined && text === JSON.stringify(before)) return 'cut'
  return lossOf(found, intact) ?? `something else: ${text}`
}

/** Describes the reported losses. Returns null if the contents differ in any other way. */
function lossOf(found: Contents, intact: Contents): string | null {
  const lost = found.ranges.filter((range) => range.hasLostData).map(({ range }) => range)
  const known = ({ ranges }: Contents) => ranges.filter(({ range }) => !lost.includes(range))
  const corrupted = known(found).flatMap(({ range, corruptIndexes }) =>
    corruptIndexes.map((index) => `${range}/${index}`),
  )
  const ranges = known(found).map((range) => {
    const intactEntries = intact.ranges.find((each) => each.range === range.range)?.entries ?? []
    const entries = range.entries.map((entry, n) => (entry.payload === null ? intactEntries[n] : entry))
    return { ...range, corruptIndexes: [], entries }
  })
  if (JSON.stringify({ ...found, ranges }) !== JSON.stringify({ ...intact, ranges: known(intact) })) return null
  const reported = [
    corrupted.length > 0 ? `corrupt: ${corrupted.join()}` : '',
    lost.length > 0 ? `lost: ${lost.join()}` : '',
  ]
  return reported.filter((text) => text !== '').join('; ')
}
