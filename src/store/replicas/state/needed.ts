import type { RangeId, Version } from '../../../common/base/ids.js'
import { LAST_VERSION, maxVersion } from '../../../common/base/version.js'
import type { StateSlice } from '../../storage/types.js'
import type { Replica } from '../replica.js'
import { type JournalPiece, NOTHING_HELD, piecesOf } from '../snapshots/plan.js'

/**
 * What any of these replicas needs, now or after a restart from its last checkpoint. Parts of a journal that overlap are
 * listed as one: n ranges that were split one from another need n²/2 parts of journals.
 */
export function neededBy(replicas: readonly Replica[]): readonly StateSlice[] {
  const records: StateSlice[] = []
  const journals = new Map<RangeId, readonly JournalPiece[]>()
  for (const replica of replicas) {
    for (const piece of piecesOf(durableFloors(replica), replica.held, NOTHING_HELD)) {
      if (piece.kind === 'records') records.push(piece)
      else journals.set(piece.range, withPart(journals.get(piece.range) ?? [], piece))
    }
  }
  return [...[...journals.values()].flat(), ...records]
}

function durableFloors({ durable, machine }: Replica): Replica['machine']['bookkeeping'] {
  const { sessionFloor, collectionFloor } = durable ?? machine.bookkeeping
  return { ...machine.bookkeeping, sessionFloor, collectionFloor }
}

function withPart(parts: readonly JournalPiece[], piece: JournalPiece): readonly JournalPiece[] {
  const known = parts.findIndex((part) => piece.from <= part.to && part.from <= piece.to)
  if (known < 0) return [...parts, piece]
  const part = parts[known]!
  if (part.from <= piece.from && piece.to <= part.to) return parts
  const from = piece.from < part.from ? piece.from : part.from
  return parts.with(known, { ...part, from, to: maxVersion(part.to, piece.to) })
}

/**
 * The part of a range's journal that it writes again, as it applies its log from `clock` on. Ranges that were split
 * from it later need some of that at once, and fetch it themselves.
 */
export function replayedJournal(range: RangeId, clock: Version, needed: readonly StateSlice[]): StateSlice {
  const ends = needed.flatMap((piece) => (piece.kind === 'changeLog' && piece.range === range ? [piece.to] : []))
  return { kind: 'changeLog', range, from: ends.reduce(maxVersion, clock), to: LAST_VERSION }
}
