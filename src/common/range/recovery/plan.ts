import type { Span } from '../../base/descriptor.js'
import type { Generation, Key, NodeId, RangeId, ReplicaId } from '../../base/ids.js'
import { NO_VERSION } from '../../base/ids.js'
import { DATA_SPAN, META_SPAN } from '../../base/keyspace.js'
import type {
  IdCounters,
  NodeInventory,
  PossibleLoss,
  RecoveryStep,
  ReplicaInventory,
  ReplicaRef,
} from '../../base/recovery.js'
import { compareEnds, overlaps } from '../../base/span.js'
import { type RangeExtent, RangeMap } from '../range-map.js'
import { canElect, compareLogPositions } from './quorum.js'
import { highestNode } from './record.js'

/**
 * New ids skip this many values, because the lost nodes may have used ids that clients have seen but no survivor has.
 */
const ID_MARGIN = 1_000

interface Survivor extends ReplicaInventory {
  readonly node: NodeId
}

export interface PlannedLoss extends PossibleLoss {
  /** The replica that these keys are recovered from, or null if no copy survives. */
  readonly source: Survivor | null
}

export interface NodeStep {
  readonly node: NodeId
  readonly step: RecoveryStep
}

export interface RecoveryPassPlan {
  /** The spans that need recovery, in key order. */
  readonly losses: readonly PlannedLoss[]
  /** The steps to run next, in any order. Afterwards the caller collects new inventories and plans again. */
  readonly steps: readonly NodeStep[]
  /** Ranges to wait for: they have a quorum, but have yet to elect a leader or to apply a split on all replicas. */
  readonly awaited: readonly RangeId[]
  readonly next: IdCounters
}

/** The spans for which `source`, a replica of a range that lost its quorum, has the newest surviving data. */
interface Claim {
  readonly source: Survivor
  readonly spans: readonly Span[]
}

/**
 * Plans the next pass of loss-of-quorum recovery. The input is one inventory (a report on a node's replicas and their
 * logs) from each surviving node, of which there must be at least one. The planner finds the keys whose range cannot
 * elect a leader, and picks the replica to recover them from. It is stateless, so an interrupted recovery can simply be
 * planned again.
 *
 * Ranges with a quorum keep their keys. The other replicas then claim what is left of their spans, newest first: by
 * generation (which every split increments), then by log. For example, if [a, z) split at m, and one survivor has [a,
 * m) while another missed the split, the second supplies only [m, z).
 */
export function planRecovery(inventories: readonly NodeInventory[]): RecoveryPassPlan {
  const ranges = byRange(inventories)
  const electable = ranges.filter(canElect)
  const byEnd = new Map(electable.toReversed().map((replicas) => [replicas[0]!.descriptor.span.end, replicas]))
  // Returns the range that might still absorb the keys from this one on.
  const absorberOf = (start: Key) => [byEnd.get(start)].find((left) => left !== undefined && mayBeSealed(left))
  // A retired range never serves again, so its quorum is useless unless its neighbour absorbs it.
  const viable = new Set(
    electable.filter((replicas) => !isRetired(replicas) || absorberOf(replicas[0]!.descriptor.span.start)),
  )
  const claimed = new RangeMap<RangeExtent>((extent) => extent)
  // Assigns to a replica the parts of its span that no earlier call has taken, and returns those parts.
  const claim = ({ descriptor, state }: Survivor): readonly Span[] => {
    const spans = state === 'none' ? [] : claimed.gaps(descriptor.span)
    for (const span of spans) claimed.insert({ ...descriptor, span })
    return spans
  }
  for (const [newest] of viable) claim(newest!)

  // A range may only seem to have lost its quorum, because a replica of its parent has yet to apply the split that
  // creates the missing voter. Wait for such replicas instead of recovering the range.
  const behind = [...viable].flatMap(replicasThatMaySplit)
  const awaited = new Set([...viable].filter((replicas) => !isServed(replicas)).map(([each]) => rangeOf(each!)))
  const mustWait = (span: Span, generation = Number.POSITIVE_INFINITY): boolean => {
    const parent = behind.find(
      ({ descriptor }) => descriptor.generation < generation && overlaps(descriptor.span, span),
    )
    if (parent !== undefined) awaited.add(rangeOf(parent))
    return parent !== undefined
  }
  const stuck = ranges.filter((replicas) => !viable.has(replicas))
  const recoverable = new Set(
    stuck.filter(([each]) => !mustWait(each!.descriptor.span, each!.descriptor.generation)).flat(),
  )
  // Ranges that must wait claim their keys too, so that older replicas cannot take them, but get no steps yet.
  const claims = stuck
    .flat()
    .sort(newestFirst)
    .map((source) => ({ source, spans: claim(source) }))
    .filter(({ source }) => recoverable.has(source))
  // Keys without any surviving copy become empty ranges, on the node with the lowest id.
  const gaps = [META_SPAN, DATA_SPAN].flatMap((span) => claimed.gaps(span)).filter((span) => !mustWait(span))

  const losses = [...claims.flatMap(lossesOf), ...gaps.map((span) => ({ span, after: NO_VERSION, source: null }))]
  const first = Math.min(...inventories.map(({ node }) => node)) as NodeId
  const empty = gaps.map(
    (span): NodeStep => ({ node: first, step: { kind: 'forceQuorum', source: null, spans: [span] } }),
  )
  // Merges must end first. A late `absorb` would give the recovered keys a second owner.
  const absorbers = [...new Set(losses.map(({ span }) => absorberOf(span.start)))].filter((each) => each !== undefined)
  for (const [each] of absorbers) awaited.add(rangeOf(each!))
  return {
    losses: losses.sort((a, b) => compareEnds(a.span.start, b.span.start)),
    steps: losses.length === 0 ? [] : absorbers.length > 0 ? absorbers.flatMap(unsealStep) : nextSteps(claims, empty),
    awaited: [...awaited],
    next: nextIds(inventories),
  }
}

/**
 * Returns the steps of the first phase that has work left:
 *
 * 1. Apply the longest log of each range to its end, because the lost nodes may have committed all of it. This may
 *   split the range, so it precedes all other decisions.
 * 2. Discard the replicas that supply no keys, so that an old Raft group can never serve alongside its replacement.
 * 3. Recover the meta range, which allocates the ids of the other new ranges.
 * 4. Recover the other ranges, one source replica per range at a time. A second source's log may end with entries, even
 *   splits, that a later leader overwrote, and these must not compete with the real ones.
 */
function nextSteps(claims: readonly Claim[], empty: readonly NodeStep[]): readonly NodeStep[] {
  const stepFor = (kind: 'replay' | 'discard', { source }: Claim): NodeStep => {
    return { node: source.node, step: { kind, source: toReplicaRef(source) } }
  }
  const intact = claims.filter(({ source }) => source.state === 'intact')
  const longest = firstOfEachRange(
    intact.toSorted((a, b) => compareLogPositions(b.source.replayLimit, a.source.replayLimit)),
  )
  const replays = longest.filter(({ source }) => source.applied < source.replayLimit.index)
  if (replays.length > 0) return replays.map((claim) => stepFor('replay', claim))

  const unused = claims.filter(({ spans }) => spans.length === 0)
  if (unused.length > 0) return unused.map((claim) => stepFor('discard', claim))

  const continued = firstOfEachRange(claims).map(({ source, spans }): NodeStep => {
    return { node: source.node, step: { kind: 'forceQuorum', source: toReplicaRef(source), spans } }
  })
  const all = [...continued, ...empty]
  const meta = all.find(({ step }) => step.kind === 'forceQuorum' && overlaps(step.spans[0]!, META_SPAN))
  return meta === undefined ? all : [meta]
}

/** The surviving replicas of each range, newest first. */
function byRange(inventories: readonly NodeInventory[]): readonly (readonly Survivor[])[] {
  const all = inventories.flatMap(({ node, replicas }) => replicas.map((replica) => ({ ...replica, node })))
  return [...Map.groupBy(all.sort(newestFirst), rangeOf).values()]
}

function newestFirst(a: Survivor, b: Survivor): number {
  return (
    Number(a.state === 'none') - Number(b.state === 'none') ||
    b.descriptor.generation - a.descriptor.generation ||
    Number(b.state === 'intact') - Number(a.state === 'intact') ||
    compareLogPositions(b.replayLimit, a.replayLimit) ||
    b.applied - a.applied ||
    a.node - b.node ||
    rangeOf(a) - rangeOf(b)
  )
}

/** The replicas of a range with a quorum that may still have a split to apply. */
function replicasThatMaySplit(replicas: readonly Survivor[]): readonly Survivor[] {
  const newest = replicas[0]!.descriptor
  return replicas.filter(({ replica, descriptor, state }) => {
    if (state === 'none' || !newest.replicas.some((each) => each.replica === replica)) return false
    return !isServed(replicas) || descriptor.generation < newest.generation
  })
}

function isRetired(replicas: readonly Survivor[]): boolean {
  return replicas.some(({ merge }) => merge === 'retired')
}

/** Only a leader knows for certain that its range is not sealed. */
function mayBeSealed(replicas: readonly Survivor[]): boolean {
  return !isRetired(replicas) && (!isServed(replicas) || replicas.some(({ merge }) => merge === 'sealed'))
}

function unsealStep(replicas: readonly Survivor[]): readonly NodeStep[] {
  const leaders = replicas.filter(({ isServing, merge }) => isServing && merge === 'sealed')
  return leaders.map((leader) => ({ node: leader.node, step: { kind: 'unseal', source: toReplicaRef(leader) } }))
}

function isServed(replicas: readonly Survivor[]): boolean {
  return replicas.some(({ isServing }) => isServing)
}

/**
 * Reports the writes after the source's last applied entry as possibly lost, or all writes if the source is corrupt.
 * Applying the rest of its log may still recover some, so the loss may be overstated, but never understated.
 */
function lossesOf({ source, spans }: Claim): readonly PlannedLoss[] {
  return spans.map((span) => ({ span, after: source.state === 'intact' ? source.clock : NO_VERSION, source }))
}

/** Keeps each range's first claim. The list is reversed because a Map keeps the last value for a key. */
function firstOfEachRange(claims: readonly Claim[]): readonly Claim[] {
  return [...new Map(claims.toReversed().map((claim) => [rangeOf(claim.source), claim])).values()]
}

function nextIds(inventories: readonly NodeInventory[]): IdCounters {
  const highest = (name: keyof IdCounters) => Math.max(...inventories.map((inventory) => inventory.highest[name]))
  return {
    // Node ids need no margin here. The recovery record has already reserved the ids that unknown nodes may have (see
    // record.ts), and `highestNode` includes those.
    node: (highestNode(inventories) + 1) as NodeId,
    range: (highest('range') + ID_MARGIN) as RangeId,
    generation: (highest('generation') + ID_MARGIN) as Generation,
    metaReplica: (highest('metaReplica') + ID_MARGIN) as ReplicaId,
  }
}

function toReplicaRef(source: Survivor): ReplicaRef {
  return { range: rangeOf(source), replica: source.replica, replayLimit: source.replayLimit }
}

function rangeOf({ descriptor }: Survivor): RangeId {
  return descriptor.range
}
