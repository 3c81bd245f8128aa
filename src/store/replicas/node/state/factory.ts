import { assert } from '../../../../common/base/assert.js'
import type { Descriptor, ReplicaDescriptor, Span } from '../../../../common/base/descriptor.js'
import type {
  Generation,
  IncarnationId,
  Key,
  LogIndex,
  RangeId,
  ReplicaId,
  Term,
  Version,
} from '../../../../common/base/ids.js'
import { NO_INDEX, NO_TERM, NO_VERSION } from '../../../../common/base/ids.js'
import type { Random } from '../../../../common/base/ports.js'
import { maxVersion, nextVersion } from '../../../../common/base/version.js'
import type { SessionTable } from '../../../kv/sessions.js'
import type { SplitEffect } from '../../../kv/state-machine.js'
import type { TransactionTable } from '../../../kv/transactions/table.js'
import type { Command, RangeMetadata } from '../../../kv/types.js'
import { EntryCache } from '../../../raft/entry-cache.js'
import { Raft } from '../../../raft/raft.js'
import type { HardState, InitialState, LogReader } from '../../../raft/types.js'
import type { Checkpoint, RecoveredRange, Wal } from '../../../storage/types.js'
import { configurationOf } from '../../base/configuration.js'
import { AddressBook } from '../../replica/address-book.js'
import { Replica } from '../../replica/replica.js'
import type { ReplicaHost } from '../../replica/types.js'
import { RangeLiveness, type Reachability } from '../quiescence/reachability.js'

export const LOG_START = { index: NO_INDEX, term: NO_TERM }
export const EMPTY_RAFT_STATE: Omit<RecoveredRange, 'checkpoint'> = {
  hardState: { term: NO_TERM, vote: null, commit: NO_INDEX },
  lastIndex: NO_INDEX,
  lastTerm: NO_TERM,
  lastTimestamp: NO_VERSION,
  configurations: [],
  corruptIndexes: [],
  hasLostData: false,
}

/** The assumed size of a Raft log entry that was recovered at startup. Only new entries are measured. */
const BYTES_PER_ENTRY = 512

interface ReplicaFactoryDeps {
  readonly host: ReplicaHost<Replica>
  readonly incarnation: IncarnationId
  readonly random: Random
  readonly wal: Wal
  readonly reachability: Reachability
}

/**
 * Creates replicas and their Raft cores: from a checkpoint, from a split, or uninitialized to receive a snapshot.
 *
 * A checkpoint is the WAL record of how far a replica's applied state is durable. Replay after a restart begins there.
 * `bookkeeping` is a range's replicated metadata, such as its descriptor and GC threshold. A replica's `storages` say
 * under which storage id (a node-local LevelDB key prefix) each part of its span is stored.
 */
export class ReplicaFactory {
  readonly #deps: ReplicaFactoryDeps
  readonly #entryCache: EntryCache

  constructor(deps: ReplicaFactoryDeps) {
    this.#deps = deps
    this.#entryCache = new EntryCache(deps.host.limits)
  }

  /**
   * Recovers a replica from its checkpoint and the Raft log after it. The WAL holds all of the replica's votes and
   * acknowledgements, so it may vote even if it has no state. The caller must restore the session table before any
   * entry is applied.
   */
  fromCheckpoint(range: RangeId, raftState: Omit<RecoveredRange, 'checkpoint'>, checkpoint: Checkpoint): Replica {
    const replica = this.#create({
      range,
      id: checkpoint.replica,
      raftState,
      bookkeeping: checkpoint.bookkeeping,
      sessions: null,
      ...(checkpoint.isInvalidated
        ? { storages: [], invalidatedStorages: checkpoint.storages }
        : { storages: checkpoint.storages }),
      // If the whole state store was lost after the corruption was found, nothing is left to repair.
      isRepairable: checkpoint.isRepairable === true && checkpoint.storages.length > 0,
      applied: checkpoint.applied,
      checkpoint,
      start: { kind: 'follow' },
      votesKnown: true,
    })
    const { placedAt, bookkeeping } = checkpoint
    if (placedAt !== undefined) replica.placedBy = { range, span: bookkeeping.descriptor.span, generation: placedAt }
    return replica
  }

  /** Creates a replica that has no state, span or configuration until it installs a snapshot. */
  uninitialized(range: RangeId, id: ReplicaId): Replica {
    return this.#create({
      range,
      id,
      raftState: { ...EMPTY_RAFT_STATE },
      bookkeeping: placeholderBookkeeping(range),
      sessions: null,
      storages: [],
      applied: LOG_START,
      checkpoint: null,
      start: { kind: 'follow' },
    })
  }

  /**
   * Creates this node's replica of the child range of a split that was just applied. The child has one replica on each
   * node that has a replica of the parent. If the split is being replayed, the WAL may already hold the child's term,
   * vote and entries, and these are kept.
   *
   * The leaders of parent and child must never serve the same keys. So the child campaigns immediately on the node that
   * leads the parent, which has just stopped serving them. On the other nodes, the child votes only for that node for
   * one election timeout. There are two special cases:
   *
   * - A child that existed before the node restarted is an ordinary follower, because it may have confirmed a lease of
   *   the child's own leader.
   * - If the parent's leader became a voter after the split and applies the split only now, it is a learner of the
   *   child. It cannot campaign, so the other replicas do after the timeout.
   *
   * @returns Null if this node must not run the child: it is not a member, the replica was removed (its id is below
   * `minReplicaId`), or the WAL may have lost its votes or acknowledgements.
   */
  fromSplit(
    parent: Replica,
    effect: SplitEffect,
    options: { storages: Checkpoint['storages']; minReplicaId: ReplicaId },
  ): Replica | null {
    const { descriptor } = effect.bookkeeping
    const childReplicaOf = (replica: ReplicaId | null): ReplicaDescriptor | undefined => {
      const parentReplica = parent.descriptor.replicas.find((each) => each.replica === replica)
      return descriptor.replicas.find(({ node }) => node === parentReplica?.node)
    }
    const own = childReplicaOf(parent.id)
    const range = descriptor.range
    const raftState = this.#deps.wal.recovered.get(range) ?? { ...EMPTY_RAFT_STATE, checkpoint: null }
    if (own === undefined || own.replica < options.minReplicaId || raftState.hasLostData) return null
    assert(raftState.checkpoint === null, 'a split must not recreate a child range that has a checkpoint', range)
    const firstStart: InitialState['start'] =
      parent.isLeader && own.role !== 'learner'
        ? { kind: 'campaign' }
        : { kind: 'yield', to: childReplicaOf(parent.raft.leader)?.replica ?? null }
    return this.#create({
      range,
      id: own.replica,
      raftState,
      bookkeeping: effect.bookkeeping,
      sessions: effect.childSessions,
      transactions: effect.childTransactions,
      storages: options.storages,
      applied: LOG_START,
      checkpoint: null,
      start: raftState.hardState.term === NO_TERM ? firstStart : { kind: 'follow' },
    })
  }

  #create(init: {
    range: RangeId
    id: ReplicaId
    raftState: Omit<RecoveredRange, 'checkpoint'>
    bookkeeping: RangeMetadata
    sessions: SessionTable | null
    transactions?: TransactionTable
    storages: Checkpoint['storages']
    invalidatedStorages?: Checkpoint['storages']
    isRepairable?: boolean
    applied: { index: LogIndex; term: Term }
    checkpoint: Checkpoint | null
    start: InitialState['start']
    votesKnown?: boolean
  }): Replica {
    const { host, incarnation, random, wal } = this.#deps
    const { limits } = host
    const { range, id, raftState, bookkeeping, invalidatedStorages = [], isRepairable = false } = init
    const { truncated } = init.checkpoint ?? { truncated: LOG_START }
    const reader: LogReader = wal.reader(range)
    const hardState: HardState = raftState.hardState
    // The closures below live as long as the replica, and retain every variable that any of them captures. Capture only
    // the descriptor, not the whole range metadata.
    const { descriptor } = bookkeeping
    let replica: Replica | null = null
    const addressBook = new AddressBook(() => replica?.descriptor ?? descriptor)
    const raft = new Raft(
      {
        range,
        replica: id,
        incarnation,
        heartbeatTicks: limits.heartbeatTicks,
        electionTicksMin: limits.electionTicksMin,
        electionTicksMax: limits.electionTicksMax,
        appendMessagesInFlightMax: limits.appendMessagesInFlightMax,
        appendBytesInFlightMax: limits.appendBytesInFlightMax,
        appendBytesMax: limits.appendBytesMax,
        uncommittedBytesMax: limits.rangeProposalBytesMax,
        onLimitHit: (limit) => limits.hit(limit),
      },
      {
        hardState,
        configuration: configurationOf(descriptor.replicas),
        configurationEntries: intactConfigurations(raftState, init.applied.index),
        truncated,
        lastIndex: raftState.lastIndex,
        lastTerm: raftState.lastTerm,
        lastTimestamp: maxVersion(raftState.lastTimestamp, bookkeeping.clock),
        applied: init.applied.index,
        tick: host.tick(),
        start: init.start,
        votesKnown: init.votesKnown ?? false,
      },
      reader,
      {
        random,
        entryCache: this.#entryCache,
        liveness: new RangeLiveness(this.#deps.reachability, addressBook),
        nextTimestamp: (above: Version) => replica?.timestampAbove(above) ?? maxVersion(nextVersion(above), host.now()),
        decodeConfiguration: (payload) => {
          const replicas = replicasIn(host.codec.decodeCommands(payload))
          addressBook.onConfigurationAppended(replicas)
          return configurationOf(replicas)
        },
      },
    )
    const logBytes = (raftState.lastIndex - truncated.index) * BYTES_PER_ENTRY
    replica = new Replica(host, { ...init, invalidatedStorages, isRepairable, raft, addressBook, logBytes })
    return replica
  }
}

/** The indexes of the configuration entries after index `above`, except for corrupt ones. */
function intactConfigurations(raftState: Omit<RecoveredRange, 'checkpoint'>, above: LogIndex): LogIndex[] {
  const corrupt = new Set(raftState.corruptIndexes)
  return raftState.configurations.filter((index) => index > above && !corrupt.has(index))
}

const EMPTY_SPAN: Span = { start: '' as Key, end: '' as Key }

/** The range metadata for a replica that is waiting for its first snapshot. `span` is the range's last known span. */
export function placeholderBookkeeping(range: RangeId, span = EMPTY_SPAN): RangeMetadata {
  return initialBookkeeping({
    range,
    span,
    generation: 0 as Generation,
    epoch: 0,
    replicas: [],
    nextReplica: 0 as ReplicaId,
  })
}

/** The metadata of a range before its first entry. */
export function initialBookkeeping(descriptor: Descriptor): RangeMetadata {
  return {
    descriptor,
    clock: NO_VERSION,
    expiryThreshold: NO_VERSION,
    gcThreshold: NO_VERSION,
    rangeVersion: 1,
    lineage: null,
    splits: [],
    open: [],
    expiring: null,
    lastLogged: NO_VERSION,
    digest: 0,
  }
}

function replicasIn([command, ...others]: readonly Command[]): readonly ReplicaDescriptor[] {
  assert(
    command?.kind === 'replicas' && others.length === 0,
    'a configuration entry must hold exactly one membership command',
    command?.kind,
  )
  return command.replicas
}
