import { type InspectedBatch, inspectBatch, type SegmentImage } from '../../../store/storage/wal/inspect.js'
import { dataView, RECORD_HEADER_BYTES } from '../../../store/storage/wal/layout.js'
import { WAL_DIRECTORY, segmentSequence } from '../../../store/storage/wal/segments.js'
import type { MemoryFiles } from '../world/files.js'
import type { SeededRandom } from '../world/random.js'

interface Placed {
  readonly image: SegmentImage
  readonly at: number
  readonly batch: InspectedBatch
}

interface Payload {
  readonly image: SegmentImage
  readonly from: number
  readonly length: number
}

/** Whether there is an entry that can be damaged. */
export function holdsEntries(files: MemoryFiles): boolean {
  return payloadsOf(files).length > 0
}

/** Part of the damage that is an unreadable block; the rest are flipped bits. */
const UNREADABLE = 1 / 4

/** Damages the payload of an entry in the log of a node that is down. False: there is none. */
export function rotEntry(files: MemoryFiles, random: SeededRandom): boolean {
  const payloads = payloadsOf(files)
  if (payloads.length === 0) return false
  const { image, from, length } = random.pick(payloads)
  damage(files, { image, at: from + random.below(length) }, random)
  return true
}

/** Damages any written part of the log of a node that is down. False: there is none. */
export function rotLog(files: MemoryFiles, random: SeededRandom): boolean {
  const batches = batchesOf(files)
  if (batches.length === 0) return false
  const { image, at, batch } = random.pick(batches)
  damage(files, { image, at: at + random.below(batch.header.length) }, random)
  return true
}

/** Flips one bit, or makes the block around it unreadable. */
function damage(files: MemoryFiles, { image, at }: { image: SegmentImage; at: number }, random: SeededRandom): void {
  if (random.chance(UNREADABLE)) files.makeUnreadable(image.path, at)
  else image.bytes[at]! ^= 1 << random.below(8)
}

function payloadsOf(files: MemoryFiles): Payload[] {
  return batchesOf(files).flatMap(({ image, at, batch }) =>
    batch.rows
      .filter(({ type, length }) => type === 'entry' && length > 0)
      .map(({ offset, length }) => ({ image, from: at + offset + RECORD_HEADER_BYTES, length })),
  )
}

function batchesOf(files: MemoryFiles): Placed[] {
  const batches: Placed[] = []
  for (const path of files.paths()) {
    const segment = segmentSequence(path.slice(WAL_DIRECTORY.length + 1))
    if (segment === null) continue
    const bytes = files.contents(path)
    const image = { segment, path, bytes, view: dataView(bytes), end: bytes.length, unreadable: [] }
    for (let at = 0; at < bytes.length; ) {
      const batch = inspectBatch(image, at)
      if (batch.kind === 'invalid') break
      batches.push({ image, at, batch })
      at += batch.header.length
    }
  }
  return batches
}
