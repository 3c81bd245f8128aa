import type { Span } from '../../../../common/base/descriptor.js'
import { META_RANGE } from '../../../../common/base/ids.js'
import { META_SPAN } from '../../../../common/base/keyspace.js'
import type { IdCounters, RecoveryStep, ReplicaRef } from '../../../../common/base/recovery.js'
import { difference, overlaps } from '../../../../common/base/span.js'
import { compareLogPositions } from '../../../../common/range/recovery/quorum.js'
import { mergeStateOf } from '../../../kv/merge.js'
import type { Replica } from '../../replica/replica.js'
import { propose } from '../merges/deps.js'
import type { RecoveryDeps } from './deps.js'
import { forceQuorum, type ReplacementRange } from './force-quorum.js'
import { readInheritedTransactions } from './inherited-transactions.js'
import { highestIds, replayLimitOf } from './inventory.js'

const IDS_WAIT_MS = 3_000

/**
 * Executes this node's part of a loss-of-quorum recovery, which the client has planned, and then calls `done`. A
 * 'replay' step makes a surviving replica apply its whole log, committed or not. A 'forceQuorum' step turns it into new
 * ranges with a single voter.
 *
 * Steps that are outdated or cannot get range ids are skipped. The client sees what is left to do when it next lists
 * this node's replicas.
 */
export function runRecoverySteps(
  deps: RecoveryDeps,
  { steps, next }: { steps: readonly RecoveryStep[]; next: IdCounters },
  done: () => void,
): void {
  let pending = steps.length + 1
  const finishOne = (): void => {
    pending--
    if (pending === 0) done()
  }
  const created: Span[] = []
  const sourceOf = ({ source }: RecoveryStep) => (source === null ? null : findIfUnchanged(deps, source))
  const run = (step: RecoveryStep, replacements: readonly ReplacementRange[] | null): void => {
    const source = sourceOf(step)
    if (source === undefined || replacements === null) return finishOne()
    if (step.kind === 'replay' || step.kind === 'unseal') {
      if (step.kind === 'replay') replay(deps, source!, step.source)
      else unseal(deps, source!)
      return finishOne()
    }
    readInheritedTransactions(deps, source, (inherited) => {
      if (inherited === null || sourceOf(step) !== source) return finishOne()
      for (const replacement of replacements) {
        if (
          created.some((span) => overlaps(span, replacement.span)) ||
          !canReplace(deps, { source, replacement, next })
        )
          return finishOne()
        created.push(replacement.span)
      }
      forceQuorum(deps, { source, replacements, inherited, next }, finishOne)
      deps.wake()
    })
  }
  // Write checkpoints first. Otherwise, if a surviving replica has just split, a restart would restore it with its old
  // span, which overlaps its child's.
  deps.stateSync.start(() => {
    for (const step of steps)
      allocateRangeIds(deps, step.kind === 'forceQuorum' ? step.spans : [], (replacements) => run(step, replacements))
    finishOne()
  })
}

/**
 * Returns the replica that a step refers to, unless it was replaced or its log has changed since the step was planned.
 */
function findIfUnchanged(deps: RecoveryDeps, { range, replica: id, replayLimit }: ReplicaRef): Replica | undefined {
  const replica = deps.replicas.get(range)
  return replica?.id === id && compareLogPositions(replayLimitOf(replica, deps), replayLimit) === 0
    ? replica
    : undefined
}

function replay(deps: RecoveryDeps, replica: Replica, { replayLimit }: ReplicaRef): void {
  replica.syncTicks()
  replica.raft.stepDown()
  replica.raft.learnCommitted([replayLimit])
  deps.markActive(replica)
}

function unseal(deps: RecoveryDeps, replica: Replica): void {
  const { seal } = mergeStateOf(replica.machine.bookkeeping)
  if (seal !== null)
    propose(deps, replica, { make: (version) => ({ kind: 'unseal', version, seal: seal.version }) }, () => {})
}

/** Whether the source has applied its whole log and covers the new range, and no other local replica overlaps it. */
function canReplace(
  deps: RecoveryDeps,
  { source, replacement, next }: { source: Replica | null; replacement: ReplacementRange; next: IdCounters },
): boolean {
  const others = deps.lifecycle.all.filter((each) => each !== source)
  if (others.some((each) => each.range === replacement.range || (each.hasState && each.overlaps(replacement.span))))
    return false
  if (replacement.range === META_RANGE) {
    const isWhole = replacement.span.start === META_SPAN.start && replacement.span.end === META_SPAN.end
    if (!isWhole || next.metaReplica <= highestIds(deps).metaReplica) return false
  }
  if (source === null) return true
  const stored = source.checkpoint().storages.map(({ span }) => span)
  return source.applied === replayLimitOf(source, deps).index && difference(replacement.span, stored).length === 0
}

/** Allocates a range id for each span. Calls `done(null)` if the meta range does not provide them in time. */
function allocateRangeIds(
  { ids, clock }: RecoveryDeps,
  spans: readonly Span[],
  done: (replacements: readonly ReplacementRange[] | null) => void,
): void {
  const replacements: ReplacementRange[] = []
  const add = (): void => {
    const span = spans[replacements.length]
    if (span === undefined) return done(replacements)
    if (overlaps(span, META_SPAN)) return done(spans.length === 1 ? [{ range: META_RANGE, span }] : null)
    const isQueued = ids.take({
      expiresAt: clock.monotonicMs() + IDS_WAIT_MS,
      use: (range) => {
        replacements.push({ range, span })
        add()
      },
      reject: () => done(null),
    })
    if (!isQueued) done(null)
  }
  add()
}
