import type { Generation, Version } from '../../common/base/ids.js'
import { META_RANGE, NO_VERSION } from '../../common/base/ids.js'
import { MERGE_RANGE_VERSION } from '../../common/base/range-version.js'
import { maxVersion, nextVersion } from '../../common/base/version.js'
import type {
  AbsorbCommand,
  MergeCommand,
  MergeState,
  RangeMetadata,
  RetireCommand,
  RetiredRange,
  SealCommand,
  SplitCommand,
} from './types.js'

// The state machine's part of merging two neighbouring ranges that are both empty (decision 0013).
//
// 1. `seal` stops the writes of the left range.
// 2. `retire` in the right range is the only decision, and is final either way. The right range serves nothing from
//    then on, or else refuses this seal and all earlier ones, so that a delayed request cannot succeed.
// 3. The left range follows that decision with `absorb` or `unseal`. It never gives up on a timeout, because the right
//    range may have retired, and its keys would then have no owner.
//
// No records move, so the two ranges need not be on the same nodes.
//
// Applying these commands must not depend on the GC threshold, which a repair can raise on one replica alone. A replica
// that applies `absorb` continues on a new storage id, because the old one may hold outdated rows of the right range. A
// recovery from a lost majority first unseals the left neighbour of the keys that it replaces.

/** A cursor whose digest has dropped out of the list gets COMPACTED. */
const DIGESTS_MAX = 1_000

const INITIAL_STATE: MergeState = {
  seal: null,
  retiredFor: null,
  refusedUpTo: NO_VERSION,
  presplitAt: NO_VERSION,
  mergedAt: NO_VERSION,
  digests: [],
}

export function mergeStateOf({ merge }: RangeMetadata): MergeState {
  return merge ?? INITIAL_STATE
}

export function lastWrittenOf({ lastWritten }: RangeMetadata): Version {
  return lastWritten ?? NO_VERSION
}

export function isRetired({ merge }: RangeMetadata): boolean {
  return merge !== undefined && merge.retiredFor !== null
}

/** Whether the range is sealed or retired, and so must not be written or split. */
export function isMerging({ merge }: RangeMetadata): boolean {
  return merge !== undefined && (merge.seal !== null || merge.retiredFor !== null)
}

/** Tells a client why a sealed or retired range has rejected its request. */
export function describeMerging(range: RangeMetadata): string {
  const { seal } = mergeStateOf(range)
  const other = seal === null ? 'the range before it' : `range ${seal.right}`
  return `range ${range.descriptor.range} is empty and is being merged with ${other}, for which both need a leader`
}

/** Whether an operator has chosen the range's start key, and nothing has been written to the range since. */
export function isPresplit(range: RangeMetadata): boolean {
  return lastWrittenOf(range) <= mergeStateOf(range).presplitAt
}

/**
 * Returns the metadata after a command, or null if the command has no effect. `isQuiet` means that the range has no open
 * transaction, and that no earlier command of the entry has written a record.
 */
export function applyMergeCommand(command: MergeCommand, range: RangeMetadata, isQuiet: boolean): RangeMetadata | null {
  if (range.rangeVersion < MERGE_RANGE_VERSION || range.descriptor.range === META_RANGE) return null
  if (command.kind === 'seal') return isQuiet ? seal(command, range) : null
  if (command.kind === 'retire') return retire(command, range, isQuiet)
  if (mergeStateOf(range).seal?.version !== command.seal) return null
  return command.kind === 'absorb' ? absorb(command, range) : withState(range, { seal: null })
}

function seal(command: SealCommand, range: RangeMetadata): RangeMetadata | null {
  const { version, generation, right, rightGeneration } = command
  if (generation !== range.descriptor.generation || !isStillEmpty(command, range)) return null
  return withState(withoutHistory(range), { seal: { version, right, rightGeneration } })
}

function retire(command: RetireCommand, range: RangeMetadata, isQuiet: boolean): RangeMetadata | null {
  if (decisionOn(command.seal, range) !== 'undecided') return null
  if (!isQuiet || !isStillEmpty(command, range)) return withState(range, { refusedUpTo: command.seal })
  return withState(withoutHistory(range), { retiredFor: command.seal })
}

/** Whether nothing was written since the leader found the range empty, and no other merge has claimed it. */
function isStillEmpty({ lastWritten }: SealCommand | RetireCommand, range: RangeMetadata): boolean {
  return lastWritten === lastWrittenOf(range) && !isMerging(range)
}

/**
 * Raises the GC threshold above all records. The leader's threshold is there already, but a repair may have raised it on
 * that replica alone. For the same reason, no command's effect may depend on the threshold.
 */
function withoutHistory(range: RangeMetadata): RangeMetadata {
  return { ...range, gcThreshold: maxVersion(range.gcThreshold, nextVersion(lastWrittenOf(range))) }
}

/**
 * What the right range has decided about a seal. Any replica may tell, because a decision never changes. The seals for
 * one range have increasing versions, as they come from the successive owners of the keys just below it.
 */
export function decisionOn(seal: Version, range: RangeMetadata): 'retired' | 'refused' | 'undecided' {
  const { retiredFor, refusedUpTo } = mergeStateOf(range)
  if (retiredFor === seal) return 'retired'
  return retiredFor !== null || seal <= refusedUpTo ? 'refused' : 'undecided'
}

export function describeRetired(range: RangeMetadata): RetiredRange {
  const { descriptor, clock, gcThreshold, expiryThreshold, lastLogged, digest } = range
  return {
    end: descriptor.span.end,
    generation: descriptor.generation,
    clock,
    lastWritten: lastWrittenOf(range),
    gcThreshold,
    // Every outcome is in the change log, and is newer than the first attempt of its request.
    expiryThreshold: maxVersion(expiryThreshold, lastLogged),
    digests: [digest, ...mergeStateOf(range).digests],
  }
}

/**
 * The left range keeps its own digest, lineage and change log. It needs none of the right range's history, because the
 * higher thresholds reject every read that could see a record there, and every retry of a request that ran there.
 */
function absorb({ version, right }: AbsorbCommand, range: RangeMetadata): RangeMetadata {
  const { descriptor } = range
  const { presplitAt, digests } = mergeStateOf(range)
  const generation = (Math.max(descriptor.generation, right.generation) + 1) as Generation
  const span = { start: descriptor.span.start, end: right.end }
  const lastWritten = maxVersion(lastWrittenOf(range), right.lastWritten)
  const merged = {
    ...range,
    descriptor: { ...descriptor, span, generation, lastMerge: { range: descriptor.range, generation } },
    lastWritten,
    gcThreshold: maxVersion(range.gcThreshold, right.gcThreshold),
    expiryThreshold: maxVersion(range.expiryThreshold, right.expiryThreshold),
    expiring: null,
  }
  return withState(merged, {
    seal: null,
    presplitAt: isPresplit(range) ? lastWritten : presplitAt,
    mergedAt: version,
    digests: [...new Set([range.digest, ...right.digests, ...digests])].slice(0, DIGESTS_MAX),
  })
}

/** The merge state of a split's child. Only an operator's splits have an origin. */
export function mergeStateOfChild({ origin, version }: SplitCommand, parent: RangeMetadata): MergeState | undefined {
  if (parent.rangeVersion < MERGE_RANGE_VERSION) return undefined
  const { mergedAt, digests } = mergeStateOf(parent)
  return { ...INITIAL_STATE, presplitAt: origin === null ? NO_VERSION : version, mergedAt, digests }
}

/** Drops the digests of merged ranges once all cursors from before the merge are too old anyway. */
export function withoutObsoleteDigests(range: RangeMetadata): RangeMetadata {
  const { mergedAt, digests } = mergeStateOf(range)
  return digests.length > 0 && range.gcThreshold > mergedAt ? withState(range, { digests: [] }) : range
}

function withState(range: RangeMetadata, changes: Partial<MergeState>): RangeMetadata {
  return { ...range, merge: { ...mergeStateOf(range), ...changes } }
}
