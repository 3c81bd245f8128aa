import { assert } from '../../../common/base/assert.js'
import type { Key, LogIndex, RangeId, StorageId, Term, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import { contains, covers } from '../../../common/base/span.js'
import { type SpanCondition, spanOfCondition } from '../../../common/protocol/conditions.js'
import { keysRead, keysWritten, spanConditionsOf } from '../../kv/command-keys.js'
import type { AppliedEntry, SplitEffect } from '../../kv/state-machine.js'
import { changeLogHead, RangeStateMachine } from '../../kv/state-machine.js'
import type { ChangeLogRecord, Command, SpanVerdict, StoredValue } from '../../kv/types.js'
import type { Entry } from '../../raft/types.js'
import type { Checkpoint } from '../../storage/types.js'
import { isSoleVoter } from '../base/configuration.js'
import { clipStorages } from '../base/state/storages.js'
import { checkSpans } from './span-checks.js'
import type { ReplicaHost, ReplicaInit, StagedState } from './types.js'

const NONE: ReadonlyMap<Key, Version> = new Map()

interface Lookup {
  readonly storage: StorageId
  readonly key: Key
  readonly upTo: Version
}

/**
 * A replica's applied state: its state machine and the storages that hold its records. The state machine is
 * synchronous, so this class fetches the records that an entry reads before applying it, and then writes the results to
 * the state store.
 *
 * A replica's `storages` say under which storage id (a node-local LevelDB key prefix) each part of its span is stored.
 */
export class ReplicaAppliedState {
  readonly #range: RangeId
  readonly #host: Pick<ReplicaHost, 'state' | 'codec' | 'walBatch' | 'allocateStorage' | 'limits'>
  readonly #self: Pick<ReplicaInit, 'id' | 'raft'>
  readonly #onFetched: () => void
  #machine: RangeStateMachine
  #storages: Checkpoint['storages']
  #invalidatedStorages: Checkpoint['storages']
  #isRepairable: boolean
  #applied: { readonly index: LogIndex; readonly term: Term }
  /**
   * Incremented whenever the state is replaced or invalidated. Reads and checkpoints from an earlier epoch must be
   * discarded.
   */
  #stateEpoch = 0
  #fetching = false
  /** The commands of the next entry, while it waits for the disk. */
  #commands: readonly Command[] | null = null
  /** All records that the next entry reads, once they are complete. */
  #prefetched: ReadonlyMap<Key, StoredValue | null> | null = null
  /** The keys that the next entry reads and that are permanently lost, each with the version up to which it is lost. */
  #lost: ReadonlyMap<Key, Version> = NONE
  /** The verdicts on the next entry's span conditions, once they are complete. */
  #spans: ReadonlyMap<SpanCondition, SpanVerdict> | null = null
  /** The commands up to this version may already have been applied before a restart. */
  readonly #replayEnd: Version

  /** `onFetched` is called when the records that the next entry needs have been read from disk. */
  constructor(host: ReplicaHost, deps: ReplicaInit, onFetched: () => void) {
    this.#host = host
    this.#self = { id: deps.id, raft: deps.raft }
    this.#onFetched = onFetched
    this.#range = deps.range
    this.#replayEnd = deps.raft.lastTimestamp
    const ports = { recordDigest: host.codec.recordDigest, rangeVersion: host.codec.rangeVersion, limits: host.limits }
    this.#machine = new RangeStateMachine(
      deps.range,
      deps.bookkeeping,
      ports,
      deps.sessions ?? undefined,
      deps.transactions,
    )
    this.#storages = deps.storages
    this.#invalidatedStorages = deps.invalidatedStorages
    this.#isRepairable = deps.isRepairable
    this.#applied = deps.applied
  }

  get machine(): RangeStateMachine {
    return this.#machine
  }

  /** The storages that hold the range's records. Empty if the replica has no state. */
  get storages(): Checkpoint['storages'] {
    return this.#storages
  }

  /** The storages of a corrupt state that has not been repaired or replaced yet. */
  get invalidatedStorages(): Checkpoint['storages'] {
    return this.#invalidatedStorages
  }

  /** Whether the invalidated state only has known gaps, which can be fetched from other replicas. */
  get isRepairable(): boolean {
    return this.#isRepairable
  }

  get applied(): { readonly index: LogIndex; readonly term: Term } {
    return this.#applied
  }

  get stateEpoch(): number {
    return this.#stateEpoch
  }

  /** Whether the next entry is waiting for a disk read. */
  get isFetching(): boolean {
    return this.#fetching
  }

  storageOf(key: Key): StorageId {
    const found = this.#storages.find((each) => contains(each.span, key))
    assert(found !== undefined, 'no storage covers the key', this.#range)
    return found.storage
  }

  /** Starts reading the records that the commands' conditions will need, while the entry is being replicated. */
  prefetch(commands: readonly Command[]): void {
    const needs = this.#machine.keysToRead(commands)
    if (needs.length === 0) return
    const { missing } = this.#lookUpInMemory(needs)
    if (missing.length > 0) this.#host.state.fetch(missing, () => {})
  }

  /**
   * Looks up these keys in memory. Returns the records found and those that must be read from disk. Keys outside the
   * range are skipped.
   */
  #lookUpInMemory(keys: readonly Key[]): { prefetched: Map<Key, StoredValue | null>; missing: Lookup[] } {
    const { descriptor, clock } = this.#machine.bookkeeping
    const prefetched = new Map<Key, StoredValue | null>()
    const missing: Lookup[] = []
    for (const key of keys) {
      if (!contains(descriptor.span, key)) continue
      const storage = this.storageOf(key)
      const known = this.#host.state.peek({ storage, key })
      if (known === undefined) missing.push({ storage, key, upTo: clock })
      else prefetched.set(key, known)
    }
    return { prefetched, missing }
  }

  /**
   * Applies the next entry. Returns null if it needs records from disk, in which case call again after `onFetched`.
   * Records found in memory are held until then, because the cache may evict them. They cannot become stale, because
   * only this method writes the range's keys.
   */
  apply(entry: Entry, decode: () => readonly Command[]): AppliedEntry | null {
    assert(entry.index === this.#applied.index + 1, 'entries apply in order', this.#range, entry.index)
    this.#commands ??= decode()
    const commands = this.#commands
    if (this.#spans === null && this.#maybeCheckSpans(commands)) return null
    const needs = this.#prefetched === null ? this.#machine.keysToRead(commands) : []
    if (needs.length > 0) {
      const { prefetched, missing } = this.#lookUpInMemory(needs)
      if (missing.length > 0) {
        this.#fetch(prefetched, missing)
        return null
      }
      this.#prefetched = prefetched
    }
    const applied = this.#machine.apply(
      { index: entry.index, term: entry.term, timestamp: entry.timestamp, commands },
      { latest: (key) => this.#latest(key), lost: this.#lost, spans: this.#spans },
    )
    let { changeLog: changeLogRecord } = applied
    for (const [index, { kind }] of applied.outcomes.entries()) {
      if (kind === 'lost')
        changeLogRecord = withChanges(changeLogRecord, this.#machine, this.#markWritesLost(commands[index]!))
    }
    this.#prefetched = null
    this.#commands = null
    this.#spans = null
    this.#lost = NONE
    this.#applied = { index: entry.index, term: entry.term }
    this.#write(applied, changeLogRecord)
    if (applied.hasAbsorbed) this.#startEmpty()
    return applied
  }

  /**
   * Moves the merged span to a new storage id. The old id may still hold rows of the right range from before a split,
   * without their later deletes, or be in the process of deleting them.
   *
   * The old records stay until a checkpoint covers the merge, so a restart can replay it, with yet another id. Local
   * replicas of other ranges are left alone, although their spans may overlap this one for a while. An older one may
   * still have to apply a split, and a newer one has more data. They share no storage id with it, so no harm results.
   */
  #startEmpty(): void {
    this.#storages = [{ span: this.#machine.bookkeeping.descriptor.span, storage: this.#host.allocateStorage() }]
  }

  /** Starts scanning for the commands' span conditions. Those outside the range are skipped. */
  #maybeCheckSpans(commands: readonly Command[]): boolean {
    const { descriptor, clock } = this.#machine.bookkeeping
    const conditions = spanConditionsOf(commands).filter((each) => covers(descriptor.span, spanOfCondition(each)))
    if (conditions.length === 0) return false
    this.#fetching = true
    const stateEpoch = this.#stateEpoch
    const { state, limits } = this.#host
    const isCurrent = () => stateEpoch === this.#stateEpoch
    checkSpans(
      { state, limits, at: clock, storageOf: (key) => this.storageOf(key), isCurrent },
      conditions,
      (verdicts) => {
        // The state store reports corruption separately, and the state is then invalidated.
        if ([...verdicts.values()].includes('corrupt') && !isSoleVoter(this.#self)) return
        this.#fetching = false
        this.#spans = verdicts
        this.#onFetched()
      },
    )
    return true
  }

  #fetch(prefetched: Map<Key, StoredValue | null>, missing: readonly Lookup[]): void {
    this.#fetching = true
    const stateEpoch = this.#stateEpoch
    this.#host.state.fetch(missing, (found, lost = []) => {
      if (stateEpoch !== this.#stateEpoch) return
      if (lost.length > 0 && isSoleVoter(this.#self)) {
        this.#lost = new Map([...this.#lost, ...lost.map(({ key, upTo }) => [key as Key, upTo] as const)])
        const others = missing.filter(({ key }) => !this.#lost.has(key))
        return this.#fetch(prefetched, others)
      }
      // A record is corrupt. The state store reports that separately, and the state is then invalidated.
      if (found === null) return
      this.#fetching = false
      missing.forEach(({ key }, index) => {
        prefetched.set(key, found[index] ?? null)
      })
      this.#prefetched = prefetched
      this.#onFetched()
    })
  }

  /**
   * Handles a command that could not be evaluated because it reads a key lost to corruption, in a range with no other
   * copy.
   *
   * During replay, such a command may already have succeeded and been acknowledged before the loss. If it was "set y if
   * x is 1" and x is lost, the old value of y can no longer be trusted either. So the keys that it writes are marked as
   * lost too (tested in test/sim/disk-faults/single-replica.test.ts). Returns those keys, which must go into the change
   * log so that watchers do not silently skip the command.
   */
  #markWritesLost(command: Command): ChangeLogRecord['changes'] {
    const { version } = command
    const mayHaveSucceeded =
      keysRead([command]).some((key) => (this.#lost.get(key) ?? NO_VERSION) >= version) ||
      (version <= this.#replayEnd && spanConditionsOf([command]).some((each) => this.#spans?.get(each) === 'corrupt'))
    if (!mayHaveSucceeded) return []
    this.#host.state.markLost(keysWritten(command).map((key) => ({ storage: this.storageOf(key), key, upTo: version })))
    return keysWritten(command).map((key) => ({ key, version }))
  }

  #latest(key: Key): StoredValue | null {
    const stored = this.#prefetched?.get(key)
    assert(stored !== undefined, 'apply read a key that was not prefetched', this.#range)
    return stored
  }

  #write(applied: AppliedEntry, changeLogRecord: ChangeLogRecord | null): void {
    if (applied.records.length === 0 && changeLogRecord === null) return
    const records = applied.records.map((record) => ({ storage: this.storageOf(record.key), record }))
    const changeLogs = changeLogRecord === null ? [] : [{ range: this.#range, record: changeLogRecord }]
    this.#host.state.write({ records, changeLogs }, this.#host.walBatch())
  }

  /** Returns the child's storages. A split moves no data: both ranges read the same storage ids. */
  split(effect: SplitEffect): Checkpoint['storages'] {
    const childStorages = clipStorages(this.#storages, effect.bookkeeping.descriptor.span)
    this.#storages = clipStorages(this.#storages, this.#machine.bookkeeping.descriptor.span)
    return childStorages
  }

  install({ machine, storages, applied }: StagedState): void {
    assert(
      machine.bookkeeping.descriptor.range === this.#range,
      'cannot install the state of another range',
      this.#range,
    )
    this.#nextEpoch()
    this.#machine = machine
    this.#storages = storages
    this.#invalidatedStorages = []
    this.#isRepairable = false
    this.#applied = applied
  }

  /** Stops using the state. Its data is kept until it is repaired or replaced. */
  invalidate({ isRepairable }: { readonly isRepairable: boolean }): void {
    this.#nextEpoch()
    this.#invalidatedStorages = [...this.#invalidatedStorages, ...this.#storages]
    this.#isRepairable = isRepairable
    this.#storages = []
  }

  /** Starts a new state epoch, which discards the results of fetches in progress. */
  #nextEpoch(): void {
    this.#stateEpoch++
    this.#fetching = false
    this.#prefetched = null
    this.#commands = null
    this.#spans = null
    this.#lost = NONE
  }
}

/** Adds changed keys to an entry's change log record, and creates the record if the entry has none. */
function withChanges(
  changeLogRecord: ChangeLogRecord | null,
  { bookkeeping, transactions }: RangeStateMachine,
  added: ChangeLogRecord['changes'],
): ChangeLogRecord | null {
  if (added.length === 0) return changeLogRecord
  const changes = [...(changeLogRecord?.changes ?? []), ...added].sort((a, b) => a.version - b.version)
  return {
    timestamp: bookkeeping.clock,
    previous: changeLogHead(bookkeeping),
    outcomes: [],
    oldestLock: transactions.oldestWriteLock(),
    ...changeLogRecord,
    changes,
  }
}
