import type { RangeId, Version } from '../../../common/base/ids.js'
import { LAST_VERSION, maxVersion } from '../../../common/base/version.js'
import type { StateSlice } from '../../storage/types.js'
import type { Replica } from '../replica.js'
import { type ChangeLogPiece, NO_PROGRESS, snapshotPieces } from '../snapshots/plan.js'

/**
 * What any of these replicas needs, now or after a restart from its last checkpoint. Parts of a journal that overlap are
 * listed as one: n ranges that were split one from another need n²/2 parts of journals.
 */
export function piecesNeededBy(replicas: readonly Replica[]): readonly StateSlice[] {
  const records: StateSlice[] = []
  const changeLogs = new Map<RangeId, readonly ChangeLogPiece[]>()
  for (const replica of replicas) {
    for (const piece of snapshotPieces(withDurableThresholds(replica), replica.referencedStorages, NO_PROGRESS)) {
      if (piece.kind === 'records') records.push(piece)
      else changeLogs.set(piece.range, mergePiece(changeLogs.get(piece.range) ?? [], piece))
    }
  }
  return [...[...changeLogs.values()].flat(), ...records]
}

function withDurableThresholds({ durable, machine }: Replica): Replica['machine']['bookkeeping'] {
  const { sessionFloor, collectionFloor } = durable ?? machine.bookkeeping
  return { ...machine.bookkeeping, sessionFloor, collectionFloor }
}

function mergePiece(parts: readonly ChangeLogPiece[], piece: ChangeLogPiece): readonly ChangeLogPiece[] {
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
export function replayedChangeLog(range: RangeId, clock: Version, needed: readonly StateSlice[]): StateSlice {
  const ends = needed.flatMap((piece) => (piece.kind === 'changeLog' && piece.range === range ? [piece.to] : []))
  return { kind: 'changeLog', range, from: ends.reduce(maxVersion, clock), to: LAST_VERSION }
}
