import { assert } from '../../../common/base/assert.js'
import type { Descriptor, Span } from '../../../common/base/descriptor.js'
import type { LogIndex, RangeId, ReplicaId, Term } from '../../../common/base/ids.js'
import { META_RANGE, NO_VERSION } from '../../../common/base/ids.js'
import type { IdCounters } from '../../../common/base/recovery.js'
import { maxVersion, nextVersion, versionAt } from '../../../common/base/version.js'
import { counterKey, encodeMeta } from '../../kv/meta.js'
import type { Bookkeeping } from '../../kv/types.js'
import type { Entry } from '../../raft/types.js'
import type { Checkpoint, WalItem } from '../../storage/types.js'
import { EMPTY_RAFT_STATE, LOG_START, initialBookkeeping } from '../factory.js'
import type { Replica } from '../replica.js'
import { clipStorages } from '../state/storages.js'
import type { RecoveryDeps } from './deps.js'

export interface ReplacementRange {
  readonly range: RangeId
  readonly span: Span
}

/**
 * Replaces a replica by new ranges over the same stored records, each with its only voter here. Without a source they
 * are empty. The source's tombstone and their checkpoints are one log batch, so a start finds either it or them.
 */
export function forceQuorum(
  deps: RecoveryDeps,
  { source, replacements, next }: { source: Replica | null; replacements: readonly ReplacementRange[]; next: IdCounters },
  done: () => void,
): void {
  const { writer, state, factory, logger } = deps
  const storages =
    source?.checkpoint().storages ?? replacements.map(({ span }) => ({ span, storage: writer.allocateStorage() }))
  const created = replacements.map((replacement) => {
    const bookkeeping = bookkeepingOf(deps, { source, replacement, next })
    const { replica } = bookkeeping.descriptor.replicas[0]!
    const own = clipStorages(storages, replacement.span)
    const checkpoint = { replica, bookkeeping, storages: own, applied: LOG_START, truncated: LOG_START }
    const entry = replacement.range === META_RANGE ? countersEntry(deps, bookkeeping, next) : null
    return { range: replacement.range, checkpoint, ...initialLog(replacement.range, checkpoint, entry) }
  })
  const items = created.flatMap((each) => each.items)
  const open = (): void => {
    // The new clock uncovers committed records from an unfinished snapshot, or from before a crash.
    assert(state.tryActivateIngested(storages), 'a removed replica has written after a state sync', source?.range)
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
 * The history ends here, as some of it may be missing. With both floors at the present, a write that was first sent
 * earlier is not executed (it may have been), and watchers and scans that have seen lost writes must start again.
 */
function bookkeepingOf(
  { self, time, clock }: RecoveryDeps,
  { source, replacement, next }: { source: Replica | null; replacement: ReplacementRange; next: IdCounters },
): Bookkeeping {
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
  return { ...empty, rangeVersion, digest, clock: threshold, expiryThreshold: threshold, gcThreshold: threshold }
}

/** The meta range may have missed allocations. As its first entry, this precedes every new one. */
function countersEntry({ codec }: RecoveryDeps, { clock, descriptor }: Bookkeeping, next: IdCounters): Entry {
  const version = nextVersion(clock)
  const writes = (['range', 'node'] as const).map(
    (counter) => ({ kind: 'put', key: counterKey(counter), codec: 'json', value: encodeMeta(next[counter]) }) as const,
  )
  const { generation } = descriptor
  const payload = codec.encodeCommands([
    { kind: 'write', version, origin: null, generation, conditions: [], writes, returnCurrent: false },
  ])
  return { index: 1 as LogIndex, term: 1 as Term, timestamp: version, kind: 'commands', payload }
}

/** What begins the log of a new range, and what a start would find of it. */
function initialLog(range: RangeId, checkpoint: Checkpoint, entry: Entry | null): { items: WalItem[]; raftState: typeof EMPTY_RAFT_STATE } {
  const items: WalItem[] = [{ kind: 'checkpoint', range, checkpoint }]
  if (entry === null) return { items, raftState: EMPTY_RAFT_STATE }
  const hardState = { ...EMPTY_RAFT_STATE.hardState, term: entry.term }
  return {
    items: [
      // The meta range keeps its id, so the log may have remains of it.
      { kind: 'tombstone', range, minReplicaId: checkpoint.replica },
      ...items,
      { kind: 'hardState', range, hardState },
      { kind: 'entries', range, entries: [entry] },
    ],
    raftState: { ...EMPTY_RAFT_STATE, hardState, lastIndex: entry.index, lastTerm: entry.term, lastTimestamp: entry.timestamp },
  }
}
