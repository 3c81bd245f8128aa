import { type InspectedBatch, inspectBatch, type SegmentImage } from '../../../store/storage/wal/inspect.js'
import { dataView, RECORD_HEADER_BYTES } from '../../../store/storage/wal/layout.js'
import { segmentSequence, WAL_DIRECTORY } from '../../../store/storage/wal/segments.js'
import type { MemoryFiles } from '../world/files.js'
import type { SeededRandom } from '../world/random.js'

interface LocatedBatch {
  readonly image: SegmentImage
  readonly at: number
  readonly batch: InspectedBatch
}

interface Payload {
  readonly image: SegmentImage
  readonly from: number
  readonly length: number
}

/** Whether the WAL has an entry whose payload can be corrupted. */
export function walHasEntries(files: MemoryFiles): boolean {
  return payloadsOf(files).length > 0
}

/** The probability that a corruption is an unreadable block rather than a flipped bit. */
const UNREADABLE_CHANCE = 1 / 4

/** Corrupts the payload of a random entry in the WAL of a stopped node. Returns false if there is no entry. */
export function corruptWalEntry(files: MemoryFiles, random: SeededRandom): boolean {
  const payloads = payloadsOf(files)
  if (payloads.length === 0) return false
  const { image, from, length } = random.pick(payloads)
  corruptAt(files, { image, at: from + random.below(length) }, random)
  return true
}

/** Corrupts a random written byte in the WAL of a stopped node. Returns false if the WAL is empty. */
export function corruptWal(files: MemoryFiles, random: SeededRandom): boolean {
  const batches = batchesOf(files)
  if (batches.length === 0) return false
  const { image, at, batch } = random.pick(batches)
  corruptAt(files, { image, at: at + random.below(batch.header.length) }, random)
  return true
}

/** Flips one bit, or makes the block around it unreadable. */
function corruptAt(files: MemoryFiles, { image, at }: { image: SegmentImage; at: number }, random: SeededRandom): void {
  if (random.chance(UNREADABLE_CHANCE)) files.makeUnreadable(image.path, at)
  else image.bytes[at]! ^= 1 << random.below(8)
}

function payloadsOf(files: MemoryFiles): Payload[] {
  return batchesOf(files).flatMap(({ image, at, batch }) =>
    batch.rows
      .filter(({ type, length }) => type === 'entry' && length > 0)
      .map(({ offset, length }) => ({ image, from: at + offset + RECORD_HEADER_BYTES, length })),
  )
}

function batchesOf(files: MemoryFiles): LocatedBatch[] {
  const batches: LocatedBatch[] = []
  for (const path of files.paths()) {
    const segment = segmentSequence(path.slice(WAL_DIRECTORY.length + 1))
    if (segment === null) continue
    const bytes = files.contents(path)
    const image = { segment, path, bytes, view: dataView(bytes), end: bytes.length, unreadable: [] }
    for (let at = 0; at < bytes.length;) {
      const batch = inspectBatch(image, at)
      if (batch.kind === 'invalid') break
      batches.push({ image, at, batch })
      at += batch.header.length
    }
  }
  return batches
}
