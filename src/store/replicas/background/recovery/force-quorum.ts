import { assert } from '../../../../common/base/assert.js'
import type { Descriptor, Span } from '../../../../common/base/descriptor.js'
import type { LogIndex, RangeId, ReplicaId, Term, Version } from '../../../../common/base/ids.js'
import { META_RANGE, NO_VERSION } from '../../../../common/base/ids.js'
import { firstIdAfterRecovery } from '../../../../common/base/range-id-blocks.js'
import type { IdCounters } from '../../../../common/base/recovery.js'
import { maxVersion, nextVersion, versionAt } from '../../../../common/base/version.js'
import { counterKey, encodeMeta } from '../../../kv/meta.js'
import { partWithin } from '../../../kv/transactions/table.js'
import type { Command, OpenTransaction, RangeMetadata } from '../../../kv/types.js'
import type { Entry } from '../../../raft/types.js'
import type { Checkpoint, WalItem } from '../../../storage/types.js'
import { clipStorages } from '../../base/state/storages.js'
import { EMPTY_RAFT_STATE, initialBookkeeping, LOG_START } from '../../node/state/factory.js'
import type { Replica } from '../../replica/replica.js'
import type { RecoveryDeps } from './deps.js'

/** A new range that takes over keys of a range that lost its quorum. */
export interface ReplacementRange {
  readonly range: RangeId
  readonly span: Span
}

interface ForceQuorumRequest {
  readonly source: Replica | null
  readonly replacements: readonly ReplacementRange[]
  /** The result of `readInheritedTransactions`. */
  readonly inherited: readonly OpenTransaction[]
  readonly next: IdCounters
}

/**
 * The last step of a loss-of-quorum recovery. Replaces `source`, a surviving replica of a range without a quorum, with
 * new ranges over the same stored records. Each has a single voter, on this node. If no replica survived, `source` is
 * null and the new ranges are empty. `next` holds the fresh ids that the recovery planner chose.
 *
 * The source's tombstone and the new ranges' checkpoints are written in one WAL batch, so the switch is atomic across a
 * crash.
 */
export function forceQuorum(
  deps: RecoveryDeps,
  { source, replacements, inherited, next }: ForceQuorumRequest,
  done: () => void,
): void {
  const { writer, state, factory, logger } = deps
  const storages =
    source?.checkpoint().storages ?? replacements.map(({ span }) => ({ span, storage: writer.allocateStorage() }))
  const created = replacements.map((replacement) => {
    const initial = bookkeepingOf(deps, { source, replacement, next })
    const reopens = reopenCommands(inherited, initial)
    // The pointers come first, so that the range serves nothing until it has applied these commands.
    const bookkeeping = {
      ...initial,
      open: reopens.map(({ open, version }) => ({ version: open.version, loggedAt: version })),
    }
    const { replica } = bookkeeping.descriptor.replicas[0]!
    const own = clipStorages(storages, replacement.span)
    const checkpoint = { replica, bookkeeping, storages: own, applied: LOG_START, truncated: LOG_START }
    const commands = replacement.range === META_RANGE ? [countersCommand(deps, bookkeeping, next)] : reopens
    return {
      range: replacement.range,
      checkpoint,
      ...initialLog(replacement.range, checkpoint, entriesOf(deps, commands)),
    }
  })
  const items = created.flatMap((each) => each.items)
  const open = (): void => {
    // LevelDB may hold committed records that the source had not applied, from an unfinished snapshot or from before a
    // crash. The new ranges read at a higher version and will see them, so the caches must be invalidated.
    assert(state.tryActivateIngested(storages), 'a removed replica wrote after the state sync', source?.range)
    for (const { range, checkpoint, raftState } of created) {
      const replica = factory.fromCheckpoint(range, raftState, checkpoint)
      deps.lifecycle.add(replica)
      logger.log('warn', 'range recovered', { range, from: source?.range ?? null, keptUpTo: source?.clock ?? null })
      deps.markActive(replica)
    }
    done()
  }
  if (source !== null) return deps.lifecycle.remove(source, { items, open })
  writer.append(items)
  writer.whenDurable(open)
}

/**
 * The initial metadata of a recovered range. Its history may be incomplete, so two thresholds are set to the current
 * time. The session expiry threshold rejects retries of older writes, which may already have been executed. The GC
 * threshold forces older watches and scans, which may have seen lost writes, to restart.
 */
function bookkeepingOf(
  { self, time, clock }: RecoveryDeps,
  { source, replacement, next }: { source: Replica | null; replacement: ReplacementRange; next: IdCounters },
): RangeMetadata {
  const replica = replacement.range === META_RANGE ? next.metaReplica : (1 as ReplicaId)
  const descriptor: Descriptor = {
    ...replacement,
    generation: next.generation,
    epoch: 0,
    replicas: [{ replica, node: self.node, role: 'voter' }],
    nextReplica: (replica + 1) as ReplicaId,
  }
  const now = maxVersion(time.now, versionAt(Math.floor(time.clusterMs ?? clock.wallMs())))
  const threshold = nextVersion(maxVersion(now, source?.raft.lastTimestamp ?? NO_VERSION))
  const empty = initialBookkeeping(descriptor)
  const { rangeVersion, digest } = source?.machine.bookkeeping ?? empty
  // The source's own span of expiring keys would miss the stored records that it had not applied.
  const expiring = source === null || replacement.range === META_RANGE ? null : replacement.span
  return {
    ...empty,
    expiring,
    rangeVersion,
    digest,
    clock: threshold,
    expiryThreshold: threshold,
    gcThreshold: threshold,
  }
}

/** Carries the source's locks and commit records over. They are in its change log, which the new range does not inherit. */
function reopenCommands(inherited: readonly OpenTransaction[], { clock, descriptor }: RangeMetadata) {
  const own = inherited.flatMap((open) => partWithin(open, descriptor.span) ?? [])
  return own.map((open, at) => ({ kind: 'reopen', version: (clock + 1 + at) as Version, open }) as const)
}

/** The first command of a recovered meta range. It raises the id counters past any allocations that were lost. */
function countersCommand(
  { peerRegistry }: RecoveryDeps,
  { clock, descriptor }: RangeMetadata,
  next: IdCounters,
): Command {
  const version = nextVersion(clock)
  const range = firstIdAfterRecovery({ above: next.range, recoveries: peerRegistry.records.length })
  const first = { range, node: next.node }
  const writes = (['range', 'node'] as const).map(
    (counter) => ({ kind: 'put', key: counterKey(counter), codec: 'json', value: encodeMeta(first[counter]) }) as const,
  )
  const { generation } = descriptor
  return { kind: 'write', version, origin: null, generation, conditions: [], writes, returnCurrent: false }
}

function entriesOf({ codec }: RecoveryDeps, commands: readonly Command[]): readonly Entry[] {
  return commands.map((command, at) => ({
    index: (at + 1) as LogIndex,
    term: 1 as Term,
    timestamp: command.version,
    kind: 'commands',
    payload: codec.encodeCommands([command]),
  }))
}

/** The WAL items that create the new range, and the Raft state that a restart would read back from them. */
function initialLog(
  range: RangeId,
  checkpoint: Checkpoint,
  entries: readonly Entry[],
): { items: WalItem[]; raftState: typeof EMPTY_RAFT_STATE } {
  const items: WalItem[] = [{ kind: 'checkpoint', range, checkpoint }]
  const entry = entries.at(-1)
  if (entry === undefined) return { items, raftState: EMPTY_RAFT_STATE }
  const hardState = { ...EMPTY_RAFT_STATE.hardState, term: entry.term }
  return {
    items: [
      // The meta range keeps its range id, so the WAL may still hold records of its old replica.
      { kind: 'tombstone', range, minReplicaId: checkpoint.replica },
      ...items,
      { kind: 'hardState', range, hardState },
      { kind: 'entries', range, entries },
    ],
    raftState: {
      ...EMPTY_RAFT_STATE,
      hardState,
      lastIndex: entry.index,
      lastTerm: entry.term,
      lastTimestamp: entry.timestamp,
    },
  }
}
