import { assert } from '../../common/base/assert.js'
import type { Descriptor, NodeInfo, ReplicaDescriptor, Span } from '../../common/base/descriptor.js'
import type { BootId, Generation, Key, LogIndex, RangeId, ReplicaId, Term, Version } from '../../common/base/ids.js'
import { NO_INDEX, NO_TERM, NO_VERSION } from '../../common/base/ids.js'
import type { Random } from '../../common/base/ports.js'
import { maxVersion, nextVersion } from '../../common/base/version.js'
import type { SessionTable } from '../kv/sessions.js'
import type { Bookkeeping, Command, SplitEffect } from '../kv/types.js'
import { Raft } from '../raft/raft.js'
import { Tails } from '../raft/tails.js'
import type { HardState, InitialState, LogReader } from '../raft/types.js'
import type { Checkpoint, Wal, RecoveredRange } from '../storage/types.js'
import { configurationOf } from './configuration.js'
import { AddressBook } from './index/address-book.js'
import { Replica } from './replica.js'
import type { ReplicaHost } from './replica-parts.js'
import { type Contacts, RangeLiveness } from './quiescence/contacts.js'

/** The nodes and ranges that a new cluster starts with. */
export interface Birth {
  readonly nodes: readonly NodeInfo[]
  readonly ranges: readonly Descriptor[]
}

export const NOTHING = { index: NO_INDEX, term: NO_TERM }
export const FRESH: Omit<RecoveredRange, 'checkpoint'> = {
  hardState: { term: NO_TERM, vote: null, commit: NO_INDEX },
  lastIndex: NO_INDEX,
  lastTerm: NO_TERM,
  lastTimestamp: NO_VERSION,
  configurations: [],
  corruptIndexes: [],
  hasLostData: false,
}

/** Assumed bytes per log entry found at the start; only new entries are measured. */
const BYTES_PER_ENTRY = 512

interface FactoryParts {
  readonly host: ReplicaHost
  readonly boot: BootId
  readonly random: Random
  readonly log: Wal
  readonly contacts: Contacts
}

/** Creates replicas: recovered from the log, from the cluster's bootstrap, by a split, or empty to receive a snapshot. */
export class ReplicaFactory {
  readonly #parts: FactoryParts
  readonly #tails: Tails

  constructor(parts: FactoryParts) {
    this.#parts = parts
    this.#tails = new Tails(parts.host.limits)
  }

  /**
   * A replica recovered from its checkpoint and the log after it. Both hold all its votes and acknowledgements, so it
   * may vote even without a state. The caller restores the sessions before anything is applied.
   */
  recovered(range: RangeId, found: Omit<RecoveredRange, 'checkpoint'>, checkpoint: Checkpoint): Replica {
    return this.#make({
      range,
      id: checkpoint.replica,
      found,
      bookkeeping: checkpoint.bookkeeping,
      sessions: null,
      ...(checkpoint.isInvalidated ? { storages: [], givenUp: checkpoint.storages } : { storages: checkpoint.storages }),
      // If the whole state database was lost after the damage, nothing is left to be mended.
      isRepairable: checkpoint.isRepairable === true && checkpoint.storages.length > 0,
      applied: checkpoint.applied,
      checkpoint,
      start: { kind: 'follow' },
      votesKnown: true,
    })
  }

  /** A replica without state, span or configuration, until it installs a snapshot. */
  empty(range: RangeId, id: ReplicaId): Replica {
    return this.#make({
      range,
      id,
      found: { ...FRESH },
      bookkeeping: unknownRange(range),
      sessions: null,
      storages: [],
      applied: NOTHING,
      checkpoint: null,
      start: { kind: 'follow' },
    })
  }

  /**
   * The replica of the child range created by a split, which was just applied. Null if this node has none: its id is
   * lower than `lowest`, so it was removed, or our log may have lost votes or acknowledgements. If the parent's split
   * is being replayed, our log may already hold the child's term, vote and entries, and these are kept.
   *
   * On the node that leads the parent, the child campaigns at once. Elsewhere it votes only for that node for one
   * election timeout, so that nobody else leads the child's keys while the parent's leader may still serve them. A
   * child that already existed before this start is an ordinary follower instead, as it may have confirmed a lease of
   * the child's own leader. If the parent's leader became a voter after the split, and applies the split only now, it
   * is a learner of the child: it can't campaign, and the others do after that timeout.
   *
   * The child has one replica on each node that has one of the parent, so each node finds its own.
   */
  child(
    parent: Replica,
    effect: SplitEffect,
    given: { storages: Checkpoint['storages']; lowest: ReplicaId },
  ): Replica | null {
    const { descriptor } = effect.bookkeeping
    const of = (replica: ReplicaId | null): ReplicaDescriptor | undefined => {
      const lives = parent.descriptor.replicas.find((each) => each.replica === replica)
      return descriptor.replicas.find(({ node }) => node === lives?.node)
    }
    const own = of(parent.id)
    const range = descriptor.range
    const found = this.#parts.log.recovered.get(range) ?? { ...FRESH, checkpoint: null }
    if (own === undefined || own.replica < given.lowest || found.hasLostData) return null
    assert(found.checkpoint === null, 'a child with a state of its own is not cut again', range)
    const first: InitialState['start'] =
      parent.leads && own.role !== 'learner'
        ? { kind: 'campaign' }
        : { kind: 'yield', to: of(parent.raft.leader)?.replica ?? null }
    return this.#make({
      range,
      id: own.replica,
      found,
      bookkeeping: effect.bookkeeping,
      sessions: effect.childSessions,
      storages: given.storages,
      applied: NOTHING,
      checkpoint: null,
      start: found.hardState.term === NO_TERM ? first : { kind: 'follow' },
    })
  }

  #make(parts: {
    range: RangeId
    id: ReplicaId
    found: Omit<RecoveredRange, 'checkpoint'>
    bookkeeping: Bookkeeping
    sessions: SessionTable | null
    storages: Checkpoint['storages']
    givenUp?: Checkpoint['storages']
    isRepairable?: boolean
    applied: { index: LogIndex; term: Term }
    checkpoint: Checkpoint | null
    start: InitialState['start']
    votesKnown?: boolean
  }): Replica {
    const { host, boot, random, log } = this.#parts
    const { limits } = host
    const { range, id, found, bookkeeping, givenUp = [], isRepairable = false } = parts
    const { truncated } = parts.checkpoint ?? { truncated: NOTHING }
    const reader: LogReader = log.reader(range)
    const hardState: HardState = found.hardState
    // The closures below live as long as the replica, and keep alive whatever any closure of this method uses.
    const { descriptor } = bookkeeping
    let replica: Replica | null = null
    const book = new AddressBook(() => replica?.descriptor ?? descriptor)
    const raft = new Raft(
      {
        range,
        replica: id,
        boot,
        heartbeatTicks: limits.heartbeatTicks,
        electionTicksMin: limits.electionTicksMin,
        electionTicksMax: limits.electionTicksMax,
        appendMessagesInFlightMax: limits.appendMessagesInFlightMax,
        appendBytesInFlightMax: limits.appendBytesInFlightMax,
        appendBytesMax: limits.appendBytesMax,
        deferredBytesMax: limits.deferredBytesMax,
        uncommittedBytesMax: limits.rangeProposalBytesMax,
        met: (limit) => limits.met(limit),
      },
      {
        hardState,
        configuration: configurationOf(descriptor.replicas),
        configurationEntries: intactConfigurations(found, parts.applied.index),
        truncated,
        lastIndex: found.lastIndex,
        lastTerm: found.lastTerm,
        lastTimestamp: maxVersion(found.lastTimestamp, bookkeeping.clock),
        applied: parts.applied.index,
        tick: host.tick(),
        start: parts.start,
        votesKnown: parts.votesKnown ?? false,
      },
      reader,
      {
        random,
        tails: this.#tails,
        liveness: new RangeLiveness(this.#parts.contacts, book),
        nextTimestamp: (above: Version) => replica?.timestampAbove(above) ?? maxVersion(nextVersion(above), host.now()),
        decodeConfiguration: (payload) => {
          const replicas = replicasIn(host.codec.decodeCommands(payload))
          book.logged(replicas)
          return configurationOf(replicas)
        },
      },
    )
    const logBytes = (found.lastIndex - truncated.index) * BYTES_PER_ENTRY
    replica = new Replica(host, { ...parts, givenUp, isRepairable, raft, book, logBytes })
    return replica
  }
}

function intactConfigurations(found: Omit<RecoveredRange, 'checkpoint'>, above: LogIndex): LogIndex[] {
  const damaged = new Set(found.corruptIndexes)
  return found.configurations.filter((index) => index > above && !damaged.has(index))
}

const NOWHERE: Span = { start: '' as Key, end: '' as Key }

/** The bookkeeping of a range whose state is yet to come. `span`: its last known span. */
export function unknownRange(range: RangeId, span = NOWHERE): Bookkeeping {
  return unwritten({
    range,
    span,
    generation: 0 as Generation,
    epoch: 0,
    replicas: [],
    nextReplica: 0 as ReplicaId,
  })
}

/** The bookkeeping of a range before its first entry. */
export function unwritten(descriptor: Descriptor): Bookkeeping {
  return {
    descriptor,
    clock: NO_VERSION,
    sessionFloor: NO_VERSION,
    collectionFloor: NO_VERSION,
    rangeVersion: 1,
    lineage: null,
    splits: [],
    digest: 0,
  }
}

function replicasIn([command, ...others]: readonly Command[]): readonly ReplicaDescriptor[] {
  assert(command?.kind === 'replicas' && others.length === 0, 'a configuration entry is one command', command?.kind)
  return command.replicas
}
