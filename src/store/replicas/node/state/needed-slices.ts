import type { RangeId, Version } from '../../../../common/base/ids.js'
import { LAST_VERSION, maxVersion } from '../../../../common/base/version.js'
import type { StateSlice } from '../../../storage/types.js'
import { type ChangeLogSlice, NO_PROGRESS, snapshotSlices } from '../../base/state/slices.js'
import type { Replica } from '../../replica/replica.js'

// The state store remembers where corruption has destroyed records, until they are rewritten or no replica needs them.
// These functions work out what is still needed, as slices. A slice is either the MVCC records of a key span or a
// version interval of a change log. A range needs its own change log and parts of those of the ranges that it was split
// from.

/**
 * The slices of the state store that these replicas need, now or after a restart from their last checkpoints.
 * Overlapping change log slices are merged, because a chain of n splits would otherwise yield n²/2 of them.
 */
export function slicesNeededBy(replicas: readonly Replica[]): readonly StateSlice[] {
  const records: StateSlice[] = []
  const changeLogs = new Map<RangeId, readonly ChangeLogSlice[]>()
  for (const replica of replicas) {
    for (const slice of snapshotSlices(withDurableThresholds(replica), replica.referencedStorages, NO_PROGRESS)) {
      if (slice.kind === 'records') records.push(slice)
      else changeLogs.set(slice.range, mergeSlice(changeLogs.get(slice.range) ?? [], slice))
    }
  }
  return [...[...changeLogs.values()].flat(), ...records]
}

/** The replica's metadata with the thresholds of its last checkpoint, to which a restart would return. */
function withDurableThresholds({ durable, machine }: Replica): Replica['machine']['bookkeeping'] {
  const { expiryThreshold, gcThreshold } = durable ?? machine.bookkeeping
  return { ...machine.bookkeeping, expiryThreshold, gcThreshold }
}

function mergeSlice(parts: readonly ChangeLogSlice[], slice: ChangeLogSlice): readonly ChangeLogSlice[] {
  const known = parts.findIndex((part) => slice.from <= part.to && part.from <= slice.to)
  if (known < 0) return [...parts, slice]
  const part = parts[known]!
  if (part.from <= slice.from && slice.to <= part.to) return parts
  const from = slice.from < part.from ? slice.from : part.from
  return parts.with(known, { ...part, from, to: maxVersion(part.to, slice.to) })
}

/**
 * The part of a range's change log that needs no repair, because the replica will rewrite it when it applies the Raft
 * entries after version `clock`. The part starts above anything that other replicas need (`needed`), because child
 * ranges cannot wait for that and must repair those records themselves.
 */
export function replayedChangeLog(range: RangeId, clock: Version, needed: readonly StateSlice[]): StateSlice {
  const ends = needed.flatMap((slice) => (slice.kind === 'changeLog' && slice.range === range ? [slice.to] : []))
  return { kind: 'changeLog', range, from: ends.reduce(maxVersion, clock), to: LAST_VERSION }
}
