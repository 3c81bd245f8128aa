import type { NodeInfo } from '../../../common/base/descriptor.js'
import type { RangeId, StorageId } from '../../../common/base/ids.js'
import { META_RANGE } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Logger } from '../../../common/base/ports.js'
import { mustKnow } from '../../../common/base/range-version.js'
import { journalsOf } from '../../kv/lineage.js'
import type { Checkpoint, Wal, RecoveredRange, StateStore, StateDbHealth } from '../../storage/types.js'
import { type Birth, FRESH, NOTHING, type ReplicaFactory, unwritten } from '../factory.js'
import { readIndex } from '../index/index-rows.js'
import type { MetaIndex } from '../index/meta-index.js'
import type { LogWriter } from '../log/log-writer.js'
import type { Replica } from '../replica.js'
import type { EntryCodec } from '../replica-parts.js'
import { isSoleIn, logDamagedState, logLostState } from './lost-state.js'
import { restoreAllSessions } from './sessions-restore.js'

interface OpenParts {
  readonly limits: Limits
  readonly self: NodeInfo
  readonly birth: Birth
  readonly log: Wal
  readonly state: StateStore
  readonly stateVerdict: StateDbHealth
  readonly writer: LogWriter
  readonly factory: ReplicaFactory
  readonly index: MetaIndex
  readonly codec: Pick<EntryCodec, 'rangeVersion'>
  readonly logger: Logger
}

const FORGOT =
  'the log may have lost votes or acknowledgements of a replica, so it is not started: its range replaces it'

interface Found {
  readonly recovered: Omit<RecoveredRange, 'checkpoint'>
  readonly checkpoint: Checkpoint
}

/**
 * Restores a node's replicas at its start. The ranges that a new cluster starts with get a checkpoint, which contains
 * the storage id of their state, before anything is written under that id. A range that is in the log but has no
 * checkpoint was created by a split: replaying the parent's log will create its replica. If a range's log may have lost
 * votes or acknowledgements, its replica is not restored, and the range replaces it by one with a new id.
 *
 * If the state store has lost data that a checkpoint refers to, a new checkpoint records that durably before the node
 * sends anything. Such a replica keeps its term, vote and log, and waits for the missing records or a snapshot, also
 * after further restarts.
 *
 * @throws HoldfastError NOT_PERMITTED, before anything is written, if a range has a newer range version than this
 * program supports.
 */
export function openReplicas(
  parts: OpenParts,
  done: (opened: { replicas: readonly Replica[]; broken: readonly Replica[] }) => void,
): void {
  for (const [range, { checkpoint }] of parts.log.recovered) {
    if (checkpoint !== null) mustKnow(checkpoint.bookkeeping.rangeVersion, { known: parts.codec.rangeVersion, range })
  }
  const found = new Map<RangeId, Found>()
  const written: { range: RangeId; checkpoint: Checkpoint }[] = []
  for (const [range, recovered] of parts.log.recovered) {
    if (recovered.hasLostData) parts.logger.log('error', FORGOT, { range })
    if (recovered.checkpoint === null || recovered.hasLostData) continue
    const checkpoint = judged(recovered.checkpoint, parts)
    if (checkpoint !== recovered.checkpoint) written.push({ range, checkpoint })
    found.set(range, { recovered, checkpoint })
  }
  const born = bornCheckpoints(parts)
  for (const { range, checkpoint } of born) found.set(range, { recovered: FRESH, checkpoint })
  written.push(...born)
  if (written.length === 0) return restoreAll(parts, found, done)
  const nextStorage = (parts.log.node.nextStorage + born.length) as StorageId
  parts.writer.node({ nextStorage, stateMarker: parts.state.marker })
  parts.writer.checkpoints(written, () => restoreAll(parts, found, done))
}

/** The checkpoint, changed if the state that it refers to was lost. */
function judged(
  checkpoint: Checkpoint,
  { state, stateVerdict: verdict }: Pick<OpenParts, 'state' | 'stateVerdict'>,
): Checkpoint {
  if (checkpoint.storages.length === 0 || !isHit(verdict, checkpoint)) return checkpoint
  if (verdict.kind === 'lost') return { ...checkpoint, storages: [] }
  // There is no other copy: the intact part is served.
  if (isSoleIn(checkpoint)) return checkpoint
  if (checkpoint.isInvalidated) return checkpoint
  const isRepairable = !checkpoint.storages.some(({ storage }) => state.gaps.lacksAll(storage))
  return { ...checkpoint, isInvalidated: true, ...(isRepairable ? { isRepairable } : {}) }
}

function whatWasLost(verdict: StateDbHealth): string {
  if (verdict.kind === 'intact') return 'it was lost before this start'
  return verdict.kind === 'lost' ? verdict.reason : verdict.corruption.reason
}

/** Whether data that the checkpoint refers to is lost, or may be. */
function isHit(verdict: StateDbHealth, { storages, bookkeeping }: Checkpoint): boolean {
  if (verdict.kind !== 'corrupt') return verdict.kind === 'lost'
  const { storages: hit } = verdict.corruption
  return storages.some(({ storage }) => hit.includes(storage)) || isJournalHit(verdict, { bookkeeping })
}

function isJournalHit(verdict: StateDbHealth, { bookkeeping }: Pick<Checkpoint, 'bookkeeping'>): boolean {
  return verdict.kind === 'corrupt' && journalsOf(bookkeeping).some((each) => verdict.corruption.changeLogs.includes(each))
}

function restoreAll(
  parts: OpenParts,
  found: ReadonlyMap<RangeId, Found>,
  done: (opened: { replicas: readonly Replica[]; broken: readonly Replica[] }) => void,
): void {
  const replicas: Replica[] = []
  for (const [range, { recovered, checkpoint }] of found) {
    const replica = parts.factory.recovered(range, recovered, checkpoint)
    replicas.push(replica)
    const wasPlaced = replica.descriptor.replicas.length > 0
    const what = whatWasLost(parts.stateVerdict)
    if (!replica.hasState && wasPlaced) logLostState(parts.logger, replica, { what, isRepairable: replica.isRepairable })
    else if (isHit(parts.stateVerdict, checkpoint)) logDamagedState(parts.logger, replica, what)
  }
  const withState = replicas.filter(({ hasState }) => hasState)
  const machines = withState.map(({ machine }) => machine)
  const meta = withState.find(({ range }) => range === META_RANGE)
  restoreAllSessions(parts.state, machines, (incomplete) =>
    restoreIndex(parts, meta, (isIndexWhole) => {
      const isBroken = ({ machine }: Replica) =>
        incomplete.has(machine) ||
        isJournalHit(parts.stateVerdict, machine) ||
        (machine === meta?.machine && !isIndexWhole)
      done({ replicas, broken: withState.filter(isBroken) })
    }),
  )
}

function bornCheckpoints(parts: OpenParts): { range: RangeId; checkpoint: Checkpoint }[] {
  const { log, birth, self } = parts
  const born: { range: RangeId; checkpoint: Checkpoint }[] = []
  for (const descriptor of birth.ranges) {
    const own = descriptor.replicas.find((each) => each.node === self.node)
    // Created only once: a range that is in our log existed before, or was removed.
    if (own === undefined || log.recovered.has(descriptor.range) || log.tombstones.has(descriptor.range)) continue
    const storage = (log.node.nextStorage + born.length) as StorageId
    const bookkeeping = unwritten(descriptor)
    const storages = [{ span: descriptor.span, storage }]
    born.push({
      range: descriptor.range,
      checkpoint: { replica: own.replica, applied: NOTHING, bookkeeping, storages, truncated: NOTHING },
    })
  }
  return born
}

/** Rebuilds the meta index as of the checkpoint. `done(false)`: some of the data for it is damaged. */
function restoreIndex(parts: OpenParts, meta: Replica | undefined, done: (whole: boolean) => void): void {
  if (meta === undefined) return done(true)
  const { span } = meta.descriptor
  readIndex(parts, { storage: meta.storageOf(span.start), at: meta.clock, span }, (rows) => {
    for (const row of rows ?? []) parts.index.applied(row)
    done(rows !== null)
  })
}
