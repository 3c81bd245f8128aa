import type { Span } from '../../base/descriptor.js'
import type { Generation, NodeId, RangeId, ReplicaId } from '../../base/ids.js'
import { NO_VERSION } from '../../base/ids.js'
import { DATA_SPAN, META_SPAN } from '../../base/keyspace.js'
import type { IdCounters, PossibleLoss, NodeInventory, RecoveryStep, ReplicaInventory, ReplicaRef } from '../../base/recovery.js'
import { compareEnds, overlaps } from '../../base/span.js'
import { type RangeExtent, RangeMap } from '../range-map.js'
import { canElect, compareLogPositions } from './quorum.js'
import { highestNode } from './record.js'

/** Lost nodes may have used ids that no survivor has heard of, but clients have. */
const ID_MARGIN = 1_000

interface Survivor extends ReplicaInventory {
  readonly node: NodeId
}

export interface PlannedLoss extends PossibleLoss {
  /** The replica from which these keys continue; null: no copy is left. */
  readonly source: Survivor | null
}

export interface NodeStep {
  readonly node: NodeId
  readonly step: RecoveryStep
}

export interface RecoveryPassPlan {
  /** The keys that have to be recovered, in order. */
  readonly losses: readonly PlannedLoss[]
  /** What to do next, in any order. Then the nodes are surveyed again. */
  readonly steps: readonly NodeStep[]
  /** Ranges with a majority that have yet to elect a leader, or to pass a split on to all their replicas. */
  readonly awaited: readonly RangeId[]
  readonly next: IdCounters
}

/** The keys for which a replica of a range without a majority has the newest state. */
interface Claim {
  readonly source: Survivor
  readonly spans: readonly Span[]
}

/**
 * Decides from the surveys of all surviving nodes (one at least) which keys have no range that can elect a leader, and
 * from which replica each continues. It needs no past, so an interrupted recovery continues with a new plan.
 *
 * Ranges with a majority keep their keys. Every other key goes to the replica of the highest generation that has it,
 * then to the one with the longest log. So a replica that lags behind a split supplies only keys of which nothing newer
 * is left.
 */
export function planRecovery(inventories: readonly NodeInventory[]): RecoveryPassPlan {
  const ranges = byRange(inventories)
  const viable = new Set(ranges.filter(canElect))
  const claimed = new RangeMap<RangeExtent>((extent) => extent)
  const claim = ({ descriptor, state }: Survivor): readonly Span[] => {
    const spans = state === 'none' ? [] : claimed.gaps(descriptor.span)
    for (const span of spans) claimed.insert({ ...descriptor, span })
    return spans
  }
  for (const [newest] of viable) claim(newest!)

  // A replica that has yet to apply a split may yet create the voter, or the state, that the child lacks.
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
  const recoverable = new Set(stuck.filter(([each]) => !mustWait(each!.descriptor.span, each!.descriptor.generation)).flat())
  const claims = stuck
    .flat()
    .sort(newestFirst)
    .map((source) => ({ source, spans: claim(source) }))
    .filter(({ source }) => recoverable.has(source))
  const gaps = [META_SPAN, DATA_SPAN].flatMap((span) => claimed.gaps(span)).filter((span) => !mustWait(span))

  const losses = [...claims.flatMap(lossesOf), ...gaps.map((span) => ({ span, after: NO_VERSION, source: null }))]
  const first = Math.min(...inventories.map(({ node }) => node)) as NodeId
  const empty = gaps.map((span): NodeStep => ({ node: first, step: { kind: 'forceQuorum', source: null, spans: [span] } }))
  return {
    losses: losses.sort((a, b) => compareEnds(a.span.start, b.span.start)),
    steps: losses.length === 0 ? [] : nextSteps(claims, empty),
    awaited: [...awaited],
    next: nextIds(inventories),
  }
}

/**
 * 1. The longest log of each range is applied to its end: the lost nodes may have committed and acknowledged all of it.
 *    That may split the range, so nothing is decided before.
 * 2. Replicas without a claim go before the new ranges come, so that an old group can never serve beside a new one.
 * 3. The meta range is next, as the others get their ids from it.
 * 4. A second replica with a claim waits for the first of its range. Its log may end with entries, even splits, that a
 *    later leader has replaced: these must not compete with the real ones.
 */
function nextSteps(claims: readonly Claim[], empty: readonly NodeStep[]): readonly NodeStep[] {
  const stepFor = (kind: 'replay' | 'discard', { source }: Claim): NodeStep => {
    return { node: source.node, step: { kind, source: toReplicaRef(source) } }
  }
  const intact = claims.filter(({ source }) => source.state === 'intact')
  const longest = firstOfEachRange(intact.toSorted((a, b) => compareLogPositions(b.source.replayLimit, a.source.replayLimit)))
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
  const ranges = new Map<RangeId, Survivor[]>()
  const all = inventories.flatMap(({ node, replicas }) => replicas.map((replica) => ({ ...replica, node })))
  for (const each of all.sort(newestFirst)) ranges.set(rangeOf(each), [...(ranges.get(rangeOf(each)) ?? []), each])
  return [...ranges.values()]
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

/** The members of a range with a majority whose span may be about to shrink. */
function replicasThatMaySplit(replicas: readonly Survivor[]): readonly Survivor[] {
  const newest = replicas[0]!.descriptor
  return replicas.filter(({ replica, descriptor, state }) => {
    if (state === 'none' || !newest.replicas.some((each) => each.replica === replica)) return false
    return !isServed(replicas) || descriptor.generation < newest.generation
  })
}

function isServed(replicas: readonly Survivor[]): boolean {
  return replicas.some(({ isServing }) => isServing)
}

/** The clock is what the source has applied so far, so this stays true whatever a replay adds. */
function lossesOf({ source, spans }: Claim): readonly PlannedLoss[] {
  return spans.map((span) => ({ span, after: source.state === 'intact' ? source.clock : NO_VERSION, source }))
}

function firstOfEachRange(claims: readonly Claim[]): readonly Claim[] {
  return [...new Map(claims.toReversed().map((claim) => [rangeOf(claim.source), claim])).values()]
}

function nextIds(inventories: readonly NodeInventory[]): IdCounters {
  const highest = (name: keyof IdCounters) => Math.max(...inventories.map((inventory) => inventory.highest[name]))
  return {
    // The margin is in the record, which every survey has before a step is ordered.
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
