import type { Span } from '../../common/base/descriptor.js'
import type { Generation, Key, LogIndex, RangeId, ReplicaId, StorageId, Term, Version } from '../../common/base/ids.js'
import type { Bookkeeping, JournalRecord, StateRecord, Stored } from '../kv/types.js'
import type { Row } from '../../common/protocol/rows.js'
import type { Entry, HardState, LogReader } from '../raft/types.js'
import type { StateExtent } from './corruption.js'

// ---- what storage needs: implemented in leveldb/, and for simulations in src/testing/simulator/world ----

export interface DbRow {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

/**
 * An ordered store of records that are written once. It has LevelDB's weak guarantees: a crash may lose an unsynced
 * batch and preserve a later one. Keys from FF FF FF FF on are its own.
 */
export interface StateDb {
  batch(puts: readonly DbRow[], done: (error: Error | null) => void): void
  /**
   * Call this only while no seek or range is open, and begin none before `done`: otherwise LevelDB may permanently lose
   * other keys.
   */
  remove(keys: readonly Uint8Array[], done: (error: Error | null) => void): void
  /** For each seek the first record with gte <= key < lt, or null. */
  seek(
    seeks: readonly { gte: Uint8Array; lt: Uint8Array }[],
    done: (error: Error | null, found: readonly (DbRow | null)[]) => void,
  ): void
  /** Up to `limit` records with gte <= key < lt, in order or reversed. */
  range(
    bounds: { gte: Uint8Array; lt: Uint8Array; reverse: boolean; limit: number; bytesMax: number },
    done: (error: Error | null, rows: readonly DbRow[]) => void,
  ): void
  /** About the bytes that these records take on disk, without reading them. The latest writes may be left out. */
  size(bounds: KeyBounds, done: (error: Error | null, bytes: number) => void): void
  /**
   * When this is done, every batch finished before the call is durable, in all log files. `marker` identifies the sync:
   * it is higher than all before, and can be found when the database is opened next.
   */
  sync(done: (error: Error | null, marker: number) => void): void
  /** The marker of the last sync known to be done; 0: none. */
  readonly marker: number
  /** A delete would now have to wait for compactions, and reads would wait for the delete. */
  readonly isBusy: boolean
  /**
   * Closes and reopens the database, after a failed batch or sync or to repair damaged tables. Checks, as at a start,
   * that no finished write is missing, and removes damaged data. `damage`: what was lost by that; it is recorded. If
   * the error satisfies `isDiskFull`, there is not enough room yet, and the database remains open for reads. If the
   * disk becomes full while the database is closed, `done` waits until there is room.
   */
  reopen(written: Omit<StateExtent, 'highestStorage'>, done: (error: Error | null, corruption: StateCorruption | null) => void): void
  /**
   * A read has found damaged data in these bounds: looks for the damaged table, which `reopen` will repair. False: none
   * was found.
   */
  findCorruptTable(bounds: { gte: Uint8Array; lt: Uint8Array }, done: (isFound: boolean) => void): void
  /** Called when the scrub finds damaged files. */
  onCorruptTable: () => void
  /** All places where records are known to be missing. */
  readonly gaps: readonly StateGap[]
  /**
   * Records the damage; `done` is called when that is durable. Later openings report it again, even if compactions have
   * hidden it.
   */
  markCorrupt(corruption: StateCorruption, done: (error: Error | null) => void): void
  /** Shortens the record of the damage. */
  markRepaired(what: CorruptionRepair): void
  readonly scrub: ScrubStatus
  close(): Promise<void>
}

/** Progress of the scrub, which checks the files of the state database. */
export interface ScrubStatus {
  /** Number of table files. */
  readonly tables: number
  /** Number of tables that were not checked since they were created. */
  readonly uncheckedTables: number
  /** Number of damaged tables found since the database was opened. */
  readonly corruptTables: number
}

/** Records are missing between these physical keys; the records of the two keys themselves may be missing too. */
export interface StateGap {
  readonly from: Uint8Array
  readonly to: Uint8Array
  /** Higher versions were written after the damage was found, so none of them is missing. */
  readonly upTo: Version
}

/** Physical keys with gte <= key < lt. */
export interface KeyBounds {
  readonly gte: Uint8Array
  readonly lt: Uint8Array
}

/**
 * Why data is no longer damaged: a storage id was deleted, no state here needs a range's journal any more, or what was
 * missing within some bounds was written again. In the last case, only gaps within the bounds in `needed` remain.
 */
export type CorruptionRepair =
  | { readonly storage: StorageId }
  | { readonly changeLog: RangeId }
  | { readonly filled: readonly KeyBounds[]; readonly needed: readonly KeyBounds[] }

/** Data that is damaged or may be missing. */
export interface StateCorruption {
  readonly reason: string
  readonly storages: readonly StorageId[]
  /** The ranges whose journal records may be missing. */
  readonly changeLogs: readonly RangeId[]
  readonly gaps: readonly StateGap[]
}

/**
 * The result of opening the state database. 'lost': data that a sync had made durable is missing or can't be read; the
 * database was replaced by an empty one. 'corrupt': it is open, but what `damage` names must be fetched from other
 * replicas.
 */
export type StateDbHealth =
  | { readonly kind: 'intact' }
  | { readonly kind: 'corrupt'; readonly corruption: StateCorruption }
  | { readonly kind: 'lost'; readonly reason: string }

export interface OpenedStateDb {
  readonly db: StateDb
  readonly health: StateDbHealth
}

// ---- our log ----

/** Keys that a replica had, and the generation of its range at that time. */
export interface VacatedSpan {
  readonly span: Span
  readonly generation: Generation
}

/** The state of a range as of D, the index up to which its state is durable in the state store. Replay starts after it. */
export interface Checkpoint {
  readonly replica: ReplicaId
  readonly applied: { readonly index: LogIndex; readonly term: Term }
  readonly bookkeeping: Bookkeeping
  /** For each part of the span, the storage id of its records. */
  readonly storages: readonly { readonly span: Span; readonly storage: StorageId }[]
  /**
   * No replica needs the log up to this entry any more. At most `applied`. If the log does not have this very entry,
   * because a snapshot was installed, it has no later ones either.
   */
  readonly truncated: { readonly index: LogIndex; readonly term: Term }
  /** The replica's span and generation before the first snapshot that may have skipped a split. Absent: there was none. */
  readonly vacated?: VacatedSpan
  /** The state is damaged and is not used. It is kept until it is repaired or another one has replaced it. */
  readonly isInvalidated?: true
  /** All that is wrong with it is that records are missing, at places that the state database knows. */
  readonly isRepairable?: true
}

/** The log's data about the node itself. The latest record counts. */
export interface NodeRecord {
  /** The next unused storage id. Must be durable before the first key is written under a new id. */
  readonly nextStorage: StorageId
  /** Token of the data directory to which the log belongs; empty before it is known. */
  readonly directoryToken: string
  /** Number of the node's last boot that is in the log. */
  readonly incarnationCounter: number
  /** Number of the last durable sync of the state store. */
  readonly stateMarker: number
}

export type WalItem =
  /** Replaces the range's log from entries[0].index on. */
  | { readonly kind: 'entries'; readonly range: RangeId; readonly entries: readonly Entry[] }
  | { readonly kind: 'hardState'; readonly range: RangeId; readonly hardState: HardState }
  | { readonly kind: 'checkpoint'; readonly range: RangeId; readonly checkpoint: Checkpoint }
  /**
   * The range's replica was removed: drops its hard state, entries and checkpoint, and remembers permanently the lowest
   * replica id that is allowed from now on. A later checkpoint with such an id starts the range again. The first
   * `vacated` of a range is remembered too.
   */
  | { readonly kind: 'tombstone'; readonly range: RangeId; readonly minReplicaId: ReplicaId; readonly vacated?: VacatedSpan }
  /** Replaces the payload of a damaged entry with the same index and term. Later entries stay. */
  | { readonly kind: 'repair'; readonly range: RangeId; readonly entry: Entry }
  | ({ readonly kind: 'node' } & NodeRecord)

export interface RecoveredRange {
  readonly hardState: HardState
  /** null: there is a log but no state yet, for a range whose parent's log must be replayed up to the split. */
  readonly checkpoint: Checkpoint | null
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
  readonly lastTimestamp: Version
  /** Indexes of the 'configuration' entries after the truncation point, ascending. */
  readonly configurations: readonly LogIndex[]
  /** Indexes of entries with a damaged payload but known index and term, ascending. A `repair` restores one. */
  readonly corruptIndexes: readonly LogIndex[]
  /**
   * The range's last checkpoint is damaged (then `checkpoint` is null), or entries are missing. So this replica may
   * have forgotten what it acknowledged, and must not use its id any more. This remains until there is a tombstone or a
   * new checkpoint for the range.
   */
  readonly hasLostData: boolean
}

/** The node's log, which all ranges share: one append and one fsync for all of them. */
export interface Wal {
  readonly recovered: ReadonlyMap<RangeId, RecoveredRange>
  /** For removed replicas: the lowest replica id allowed from now on. */
  readonly tombstones: ReadonlyMap<RangeId, ReplicaId>
  /** What removed replicas have left with their durable tombstones. One that is damaged on disk is missing. */
  readonly vacated: ReadonlyMap<RangeId, VacatedSpan>
  readonly node: NodeRecord
  /**
   * Appends one batch; calls `done` when it is durable. Only one call may be in progress: collect items meanwhile. A
   * failed write or fsync is fatal, so there is no error result.
   */
  append(items: readonly WalItem[], done: () => void): void
  /** The reader stops before the first damaged entry, and must not be asked to begin with one. */
  reader(range: RangeId): LogReader
  /** Indexes of the range's current 'configuration' entries, ascending. */
  configurations(range: RangeId): readonly LogIndex[]
  /** Indexes of the range's entries whose payload is damaged now, ascending. */
  corruptIndexes(range: RangeId): readonly LogIndex[]
  /**
   * The disk has no room for the next segment. Appends still succeed until the present one is full, so avoid all that
   * are not necessary. This is tried again every second.
   */
  readonly isFull: boolean
  /** Calls `action` once, as soon as the log is not full; at once if it isn't. */
  whenSpaceAvailable(action: () => void): void
  /** How long the present append has been waiting for the disk, in milliseconds; 0 if there is none. */
  readonly oldestUnsyncedMs: number
  /** Number of the last synced batch, counted from 1 over all starts. */
  readonly lastBatch: number
  /** Bytes appended since the log was opened; used to decide when to sync the state. */
  readonly appendedBytes: number
  /** Size of all segment files. */
  readonly diskBytes: number
  close(): Promise<void>
}

// ---- the state ----

export interface StateBatch {
  readonly records: readonly { readonly storage: StorageId; readonly record: StateRecord }[]
  readonly changeLogs: readonly { readonly range: RangeId; readonly record: JournalRecord }[]
}

/** Journal records of `range` with from < timestamp <= to. */
export interface ChangeLogSpan {
  readonly range: RangeId
  readonly from: Version
  readonly to: Version
}

/** A part of a range's state: all records of some keys, or a part of a journal. */
export type StateSlice =
  | { readonly kind: 'records'; readonly storage: StorageId; readonly span: Span }
  | ({ readonly kind: 'changeLog' } & ChangeLogSpan)

/** Asks for the newest record of a key up to a version. */
export interface KeyLookup {
  readonly storage: StorageId
  readonly key: string
  readonly upTo: Version
}

/**
 * Null: part of it is damaged, and `onDamage` was called. `lost`: the records that are lost for good, up to these
 * versions (see `StateDb.gaps`).
 */
export type FetchCallback = (found: readonly (Stored | null)[] | null, lost?: readonly KeyLookup[]) => void

/** Exactly one of the two is called, once. */
export interface PreparedFetch {
  start(done: FetchCallback): void
  cancel(): void
}

/** Identifies a record by its key and version. */
export interface RecordId {
  readonly storage: StorageId
  readonly key: Key
  readonly version: Version
}

/** A position among the records of a storage id: after this version of this key. */
export interface SnapshotPosition {
  readonly key: Key
  readonly version: Version
}

export interface StateChunk {
  readonly records: readonly StateRecord[]
  readonly changeLogs: readonly { readonly range: RangeId; readonly record: JournalRecord }[]
}

export interface SplitEstimate {
  readonly bytes: number
  /** `at`: a boundary of the key or group in the middle; of no use if `smallerBytes` is 0. */
  readonly split: { readonly key: Key; readonly smallerBytes: number } | null
}

export interface GcResult {
  /** Numbers of records. */
  readonly read: number
  readonly deleted: number
  /** The key where the next call continues; null at the span's end. */
  readonly next: Key | null
  /** Keys whose tombstones had to be left until a sync covers the deletes of what they hide: another pass can delete them then. */
  readonly deferredKeys: readonly Key[]
}

/** Records of a span, from a replica that has them, to be written where some are missing. */
export interface GapFill {
  readonly storage: StorageId
  readonly span: Span
  /** They begin after this place, and end at `next`; null: at the span's end. */
  readonly after: SnapshotPosition
  readonly next: SnapshotPosition | null
  /** They include all versions up to this one that any read may need. */
  readonly upTo: Version
  readonly records: readonly StateRecord[]
}

/** Restores records that are missing in the state database. */
export interface GapFiller {
  /** Nothing is missing. */
  readonly isEmpty: boolean
  /** The parts of these pieces in which records may be missing, one for each gap. */
  missing(pieces: readonly StateSlice[]): readonly StateSlice[]
  /** The part of this piece before the first missing record. Null: it begins with one. */
  readablePrefix<Piece extends StateSlice>(piece: Piece): Piece | null
  /** Whether all records of this storage id may be missing. Then a snapshot is better, as it can be interrupted. */
  lacksAll(storage: StorageId): boolean
  /**
   * Writes the records, and deletes all others up to the same version: they may have been hidden by missing ones, and
   * would return. Nobody may read these keys meanwhile. `done`: it is in LevelDB.
   */
  fill(filling: GapFill, done: () => void): void
  /**
   * Nothing is missing in these pieces any more, and that is durable. Other gaps are forgotten too, unless they concern
   * `needed`.
   */
  markFilled(pieces: readonly StateSlice[], needed: readonly StateSlice[]): void
}

export interface StateStore {
  readonly gaps: GapFiller
  /**
   * The latest record by entry order, from the cache or the overlay, without I/O. null: the key is known not to exist.
   * undefined: unknown, use `fetch`. For a deleted key the result has the value null.
   */
  peek(lookup: { storage: StorageId; key: string }): Stored | null | undefined
  /**
   * The latest records by entry order with version <= upTo, which must be what the range has applied: during replay
   * LevelDB may have later ones. Results enter the cache unless the key was written meanwhile.
   */
  fetch(lookups: readonly KeyLookup[], done: FetchCallback): void
  /**
   * Prepares a fetch of the present state that reads later, when it is started. Writes until then do not affect the
   * result and stay in the cache.
   */
  prepareFetch(lookups: readonly KeyLookup[]): PreparedFetch
  /**
   * Writes an applied batch. `peek` and `fetch` see it at once. It is passed to LevelDB when log batch `requiredWalBatch`
   * is durable.
   */
  write(batch: StateBatch, requiredWalBatch: number): void
  /** Log batches up to `logBatch` are durable. */
  onWalDurable(logBatch: number): void
  /** Marks these keys as lost up to their versions. */
  markLost(lookups: readonly KeyLookup[]): void
  /**
   * One page at a version: for each key the newest record <= at, without tombstones. Includes everything written before
   * the call. Null: damaged. A page may end early if many records are deleted: `next` is the start of the rest (in
   * reverse, its end), or null. Null with a `next`: the damaged records are lost for good, and reading can continue
   * there.
   */
  scan(
    page: {
      storage: StorageId
      span: Span
      at: Version
      reverse: boolean
      limit: number
      bytesMax: number
      keysOnly: boolean
    },
    done: (rows: readonly Row[] | null, next: Key | null) => void,
  ): void
  /**
   * Journal records of `range` with from < timestamp <= to, in order. If one of them is damaged, `whole` is false and
   * the later ones are not reported.
   */
  forEachChangeLogRecord(
    piece: { range: RangeId; from: Version; to: Version },
    each: (record: JournalRecord) => void,
    done: (isIntact: boolean) => void,
  ): void
  /**
   * A part of a snapshot, by entry order: all versions <= upTo of the span's keys after `after`, in key order, newest
   * version first. About `bytesMax` bytes, at least one record. Includes everything written before the call. Null:
   * damaged.
   */
  readSnapshot(
    page: { storage: StorageId; span: Span; after: SnapshotPosition | null; upTo: Version; bytesMax: number },
    done: (records: readonly StateRecord[] | null, more: boolean) => void,
  ): void
  /** The same for journal records with from < timestamp <= to. */
  readChangeLog(
    page: { range: RangeId; from: Version; to: Version; bytesMax: number },
    done: (records: readonly JournalRecord[] | null, more: boolean) => void,
  ): void
  /** Whether some of these journal records may have been lost. */
  hasChangeLogGap(span: ChangeLogSpan): boolean
  /**
   * Exactly these records, in this order: as many as amount to about `bytesMax` bytes, at least one. Null: one is
   * damaged or missing. `isKept` is for readers that do not prevent deletions: if it returns false when a record is
   * missing, that is no damage, and the records before it are returned, possibly none.
   */
  readRecordsById(
    ids: readonly RecordId[],
    options: { bytesMax: number; isKept?: () => boolean },
    done: (records: readonly StateRecord[] | null) => void,
  ): void
  /**
   * Writes part of a snapshot where nobody reads yet: under a new storage id, which our log must have durably, or above
   * the applied version of one in use. `done`: it is in LevelDB; it is durable after a sync that begins later. `allOf`:
   * the batch has all records of this part of the journal, and others found there are deleted.
   */
  ingest(batch: StateBatch & { readonly replaces?: ChangeLogSpan }, done: () => void): void
  /**
   * Makes the records that `ingest` wrote above the applied version the newest ones. False, and nothing changed: some
   * earlier write to these storages is not in LevelDB yet.
   */
  tryActivateIngested(storages: Checkpoint['storages']): boolean
  /**
   * Deletes these keys of a storage id, which nobody uses any more, in the background. Default: all of them, and the
   * record of their damage. Repeat this after each start until they are gone.
   */
  dropStorage(storage: StorageId, span?: Span): void
  /**
   * Deletes what no read at or above `floor` can see, in one pass of limited size from the span's start on. `floor` and
   * `durable`, the clock, are from the last durable checkpoint. `keys`, in order: the pass covers all of these, and no others.
   */
  gc(
    work: { storage: StorageId; span: Span; keys?: readonly Key[]; gcThreshold: Version; checkpointVersion: Version },
    done: (collected: GcResult) => void,
  ): void
  /** Measures a span, and finds its middle if it is larger than `aboveBytes`. Null: it can't be read now. */
  estimateSplit(work: { storage: StorageId; span: Span; aboveBytes: number }, done: (halving: SplitEstimate | null) => void): void
  /** Ranges that may have journal records here. */
  readonly changeLogs: ReadonlySet<RangeId>
  /** Adds to `journals` the ranges whose journal records were written before this start. */
  discoverChangeLogs(done: () => void): void
  /**
   * Deletes journal records of `range` with timestamp <= upTo, in one pass of limited size. `may` is called directly
   * before the delete, as a snapshot may have restored these records. `more`: there may be more; if none were deleted,
   * try again later. The next pass is faster if it goes on `from` the `last` one deleted.
   */
  gcChangeLog(
    work: { range: RangeId; from?: Version; upTo: Version; canDelete: () => boolean },
    done: (deleted: number, more: boolean, last?: Version) => void,
  ): void
  /**
   * The sum (32 bits) of the digests of all records in the span that a read at `at` sees, read from LevelDB. Null:
   * damaged. It is equal on all replicas, whatever each of them has collected below the floor.
   */
  digest(slice: { storage: StorageId; span: Span; at: Version }, done: (digest: number | null) => void): void
  /** Calls `done` when everything written before the call is durable. For that, the log batches must become durable meanwhile. */
  sync(done: () => void): void
  /**
   * The marker of the last finished sync. It is written to our log with the checkpoints that depend on that sync, and
   * must be found when the database is opened next.
   */
  readonly marker: number
  /** A read or a sync waits until earlier writes are in LevelDB, and so perhaps for `logDurable`. */
  readonly hasWaiters: boolean
  /** Size of the records that are not in LevelDB yet. */
  readonly writeBufferBytes: number
  /** The disk has no room for what was written, which stays in memory until there is. */
  readonly isFull: boolean
  /** Calls `action` once, as soon as `isFull` is false; at once if it is. */
  whenSpaceAvailable(action: () => void): void
  /** A snapshot has replaced the damaged journal of this range. (The damage of a storage id ends with dropStorage.) */
  markChangeLogRepaired(range: RangeId): void
  readonly scrub: ScrubStatus
  close(): Promise<void>
}
