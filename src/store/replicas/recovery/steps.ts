import type { Span } from '../../../common/base/descriptor.js'
import { META_RANGE } from '../../../common/base/ids.js'
import { META_SPAN } from '../../../common/base/keyspace.js'
import type { IdCounters, RecoveryStep, ReplicaRef } from '../../../common/base/recovery.js'
import { difference, overlaps } from '../../../common/base/span.js'
import { comparePlaces } from '../../../common/range/recovery/quorum.js'
import type { Replica } from '../replica.js'
import type { RecoveryParts } from './parts.js'
import { type Heir, refound } from './refound.js'
import { highestIds, reachOf } from './survey.js'

const IDS_WAIT_MS = 3_000

/** Skips the steps that are outdated or get no range ids: the next survey shows what is left to do. */
export function runSteps(
  parts: RecoveryParts,
  { steps, next }: { steps: readonly RecoveryStep[]; next: IdCounters },
  done: () => void,
): void {
  let open = steps.length + 1
  const ended = (): void => {
    if (--open === 0) done()
  }
  const founded: Span[] = []
  const run = (step: RecoveryStep, heirs: readonly Heir[] | null): void => {
    const source = step.source === null ? null : unchanged(parts, step.source)
    if (source === undefined || heirs === null) return ended()
    if (step.kind === 'replay') {
      replay(parts, source!, step.source)
      return ended()
    }
    for (const heir of heirs) {
      if (founded.some((span) => overlaps(span, heir.span)) || !fits(parts, { source, heir, next })) return ended()
      founded.push(heir.span)
    }
    refound(parts, { source, heirs, next }, ended)
  }
  // A source that has split needs a checkpoint of that, or a start would find it over the keys of its child.
  parts.stateSync.start(() => {
    for (const step of steps) withIds(parts, step.kind === 'forceQuorum' ? step.spans : [], (heirs) => run(step, heirs))
    ended()
  })
}

function unchanged(parts: RecoveryParts, { range, replica: id, replayLimit }: ReplicaRef): Replica | undefined {
  const replica = parts.replicas.get(range)
  return replica?.id === id && comparePlaces(reachOf(replica, parts), replayLimit) === 0 ? replica : undefined
}

function replay(parts: RecoveryParts, replica: Replica, { replayLimit }: ReplicaRef): void {
  replica.syncTicks()
  replica.raft.stepDown()
  replica.raft.learnCommitted([replayLimit])
  parts.markActive(replica)
}

/** Whether the source has all keys of the new range, with its whole log applied, and no other replica here has any. */
function fits(
  parts: RecoveryParts,
  { source, heir, next }: { source: Replica | null; heir: Heir; next: IdCounters },
): boolean {
  const others = parts.lifecycle.all.filter((each) => each !== source)
  if (others.some((each) => each.range === heir.range || (each.hasState && each.overlaps(heir.span)))) return false
  if (heir.range === META_RANGE) {
    const isWhole = heir.span.start === META_SPAN.start && heir.span.end === META_SPAN.end
    if (!isWhole || next.metaReplica <= highestIds(parts).metaReplica) return false
  }
  if (source === null) return true
  const stored = source.checkpoint().storages.map(({ span }) => span)
  return source.applied === reachOf(source, parts).index && difference(heir.span, stored).length === 0
}

/** `done(null)`: the meta range did not provide them. */
function withIds(
  { ids, clock }: RecoveryParts,
  spans: readonly Span[],
  done: (heirs: readonly Heir[] | null) => void,
): void {
  const heirs: Heir[] = []
  const add = (): void => {
    const span = spans[heirs.length]
    if (span === undefined) return done(heirs)
    if (overlaps(span, META_SPAN)) return done(spans.length === 1 ? [{ range: META_RANGE, span }] : null)
    const isTaken = ids.take({
      expiresAt: clock.monotonicMs() + IDS_WAIT_MS,
      use: (range) => {
        heirs.push({ range, span })
        add()
      },
      reject: () => done(null),
    })
    if (!isTaken) done(null)
  }
  add()
}
