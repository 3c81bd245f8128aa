import type { LimitName, LimitValues } from '../../../common/base/limits.js'
import type { SeededRandom } from '../world/random.js'

const KiB = 1024

/**
 * The default limits of Holdfast's own simulations. They are much smaller than in production, so that a one-minute run
 * reaches them. The public `simulate` does not use them.
 *
 * Code that rejects, splits, delays or drops work because of a limit reports the hit. `npm run sim -- --ci` fails if no
 * seed hits a limit, unless test/sim/runner/limit-exceptions.ts gives a reason.
 */
export const simulatedLimits: Partial<LimitValues> = {
  walSegmentBytes: 256 * KiB,
  walLookaheadBytes: 16 * KiB,
  snapshotChunkBytes: 4 * KiB,
  latestCacheBytes: 1 * KiB,
  latestCacheValueBytesMax: 256,
  writeBufferBytesMax: 4 * KiB,
  tailBytesMax: 1 * KiB,
  logRetainedForFollowersBytes: 512 * KiB,
  logRetainedForSnapshotsBytes: 1024 * KiB,
  stateSyncEveryBytes: 256 * KiB,
  scanReadBytesMax: 8 * KiB,
  coldReadsInFlightMax: 2,
  readPinMs: 2_000,
}

/** The values that a run may pick for limits that are independent of each other. */
const generalChoices: { readonly [Name in LimitName]?: readonly number[] } = {
  appendBytesMax: [1 * KiB, 16 * KiB],
  appendMessagesInFlightMax: [1, 4],
  appendBytesInFlightMax: [1 * KiB, 64 * KiB],
  applyBytesPerIteration: [1, 1 * KiB],
  entryBytesTarget: [1, 1 * KiB],
  entryCommandsMax: [1, 3],
  tailBytesMax: [0, 64 * KiB],
  writeBufferBytesMax: [1 * KiB, 64 * KiB],
  stateBatchBytesTarget: [1, 4 * KiB],
  changeLogPageBytes: [1, 4 * KiB],
  latestCacheBytes: [0, 64 * KiB],
  latestCacheValueBytesMax: [0, 8, 64 * KiB],
  walSegmentBytes: [64 * KiB, 1024 * KiB],
  walLookaheadBytes: [1 * KiB, 64 * KiB],
  walLazyItemsMax: [0, 16],
  snapshotChunkBytes: [1 * KiB, 32 * KiB],
  snapshotBytesPerSecondMax: [64 * KiB],
  snapshotIdleMs: [1_500],
  snapshotMsMax: [1_000],
  logRetainedForSnapshotsBytes: [0, 64 * KiB],
  snapshotsInMax: [1],
  snapshotsOutMax: [1],
  coldReadsInFlightMax: [1, 4],
  getBytesMax: [1, 200],
  scanRowsMax: [2, 5],
  scanBytesMax: [1, 200],
  scanReadBytesMax: [1, 64 * KiB],
  reportBytesMax: [1, 1 * KiB],
  routesMax: [2, 5],
  sessionOutcomesMax: [2, 4],
  digestIntervalMs: [1_000, 10_000],
}

/**
 * This table and the following ones use separate random streams, so that changing one does not change what a seed picks
 * from the others.
 */
const readChoices: { readonly [Name in LimitName]?: readonly number[] } = {
  stateReadRowsMax: [8, 64],
  // With a smaller value, a busy database would delete one large record at a time, which takes longer than a run waits
  // at its end.
  stateReadBytesMax: [16 * KiB, 64 * KiB],
  gcPassRowsMax: [8, 64],
  gcPassKeysMax: [1, 4],
}

const repairChoices: { readonly [Name in LimitName]?: readonly number[] } = {
  repairsMax: [1],
  repairIdleMs: [300, 2_000],
}

const memoryChoices: { readonly [Name in LimitName]?: readonly number[] } = {
  walReadBytesMax: [1, 256],
  emptySpansMax: [1, 2],
  unsyncedSpansMax: [1, 2],
  splitsRememberedMax: [1, 2],
}

/** These limits are picked only in runs with watchers. */
const watchChoices: { readonly [Name in LimitName]?: readonly number[] } = {
  changesBytesMax: [1, 400],
  changesLogReadBytes: [1, 1 * KiB],
  changesReadsInFlightMax: [1],
  changesWaitingMax: [4],
  recentChangesBytesMax: [0, 4 * KiB],
  changesWaitMs: [300],
  changesIdleMs: [500],
}

const OVERRIDE_CHANCE = 0.3

export function randomWatchLimits(random: SeededRandom): Partial<LimitValues> {
  return {
    ...pickOverrides(watchChoices, random),
    ...pickOverrides({ recentChangesSearchedMax: [1, 8] }, random.fork('search')),
  }
}

/** Chooses small values for some of the limits, independently of each other. */
export function randomLimits(random: SeededRandom): Partial<LimitValues> {
  const repairs = pickOverrides(repairChoices, random.fork('repairs'))
  return {
    ...pickOverrides(generalChoices, random),
    ...randomElectionTimeouts(random),
    ...pickOverrides(readChoices, random.fork('reads')),
    ...repairs,
    ...pickOverrides({ snapshotBytesPerSecond: [512 * KiB], snapshotSlotMs: [10] }, random.fork('pace')),
    ...pickOverrides(memoryChoices, random.fork('memories')),
    ...pickOverrides({ nodeWriteBytesTarget: [2 * KiB, 8 * KiB] }, random.fork('admission')),
    ...pickOverrides({ deletesPerEmptySpanScan: [1, 8] }, random.fork('scout')),
    ...pickOverrides({ unquiescingMax: [4] }, random.fork('rest')),
    // With this value, a single pause of the process triggers overload protection.
    ...pickOverrides({ overloadLagMs: [5] }, random.fork('overload')),
  }
}

function pickOverrides(values: typeof generalChoices, random: SeededRandom): Partial<LimitValues> {
  const names = (Object.keys(values) as LimitName[]).filter(() => random.chance(OVERRIDE_CHANCE))
  return Object.fromEntries(names.map((name) => [name, random.pick(values[name]!)]))
}

function randomElectionTimeouts(random: SeededRandom): Partial<LimitValues> {
  const electionTicksMin = random.pick([25, 25, 35])
  return { electionTicksMin, electionTicksMax: electionTicksMin * random.pick([2, 2, 3]) }
}

/** Size of a key of the workload, including what a scan adds to it. */
const KEY_BYTES = 24
/**
 * An allowance for one range or node in the meta range's first command, which lists them all and must fit in an entry.
 */
const META_RECORD_BYTES = 1 * KiB

/**
 * Picks small size limits for keys, values and batches, and queues that hold only a few of them. They are picked
 * together because a queue must fit the largest request. The workload must be prepared for these limits.
 */
export function randomSizeLimits(
  random: SeededRandom,
  { nodes, ranges }: { readonly nodes: number; readonly ranges: number },
): Partial<LimitValues> {
  const valueBytesMax = random.pick([256, 1 * KiB, 4 * KiB])
  const batchOperationsMax = random.pick([4, 16])
  // The workload writes at most two keys per batch, each with a condition that may contain the old value. A limit of
  // three values therefore rejects some batches.
  const batchBytesMax = 3 * (valueBytesMax + KEY_BYTES)
  const metaCommandBytes = META_RECORD_BYTES * (nodes + ranges + 3)
  const entryBytesMax = Math.max(batchBytesMax + 1 * KiB, metaCommandBytes)
  const requestedKeyBytesMax = batchOperationsMax * KEY_BYTES
  return {
    keyBytesMax: KEY_BYTES,
    valueBytesMax,
    batchOperationsMax,
    batchBytesMax,
    entryBytesTarget: random.pick([1, batchBytesMax]),
    entryBytesMax,
    messageBytesMax: entryBytesMax + 1,
    routesMax: Math.floor(entryBytesMax / (2 * KEY_BYTES + 256)),
    getBytesMax: random.pick([1, entryBytesMax]),
    rangeProposalBytesMax: Math.max(batchBytesMax + 64, metaCommandBytes) + 1,
    rangeReadBytesMax: requestedKeyBytesMax + 65 + random.pick([0, 200]),
    coldReadKeyBytesMax: requestedKeyBytesMax + 256 * batchOperationsMax,
    clientRequestsInFlightMax: random.pick([2, 8]),
    clientBytesInFlightMax: random.pick([200, 64 * KiB]),
    clientRequestsWaitingMax: random.pick([1, 64]),
    clientBytesWaitingMax: random.pick([1 * KiB, 64 * KiB]),
  }
}
