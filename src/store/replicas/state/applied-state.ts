import { assert } from '../../../common/base/assert.js'
import type { Key, LogIndex, RangeId, StorageId, Term, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import { RangeMachine } from '../../kv/machine.js'
import { keysNeeded, keysWritten } from '../../kv/needs.js'
import type { AppliedEntry, Command, JournalRecord, SplitEffect, Stored } from '../../kv/types.js'
import type { Entry } from '../../raft/types.js'
import { contains } from '../../../common/range/span.js'
import type { Checkpoint } from '../../storage/types.js'
import type { ReplicaHost, ReplicaInit, StagedState } from '../replica-types.js'
import { isSoleVoter } from './lost-state.js'
import { clipStorages } from './storages.js'

const NONE: ReadonlyMap<Key, Version> = new Map()

interface Lookup {
  readonly storage: StorageId
  readonly key: Key
  readonly upTo: Version
}

/**
 * The applied state of a replica: its state machine, the storages of its records, and the fetching of records that the
 * next entry needs.
 */
export class AppliedState {
  readonly #range: RangeId
  readonly #host: Pick<ReplicaHost, 'state' | 'codec' | 'walBatch'>
  readonly #self: Pick<ReplicaInit, 'id' | 'raft'>
  readonly #onFetched: () => void
  #machine: RangeMachine
  #storages: Checkpoint['storages']
  #invalidatedStorages: Checkpoint['storages']
  #isRepairable: boolean
  #applied: { readonly index: LogIndex; readonly term: Term }
  /** Incremented with each new state: results read from an earlier one, and checkpoints made of it, are void. */
  #stateEpoch = 0
  #fetching = false
  /** All records that the next entry reads, once they are complete. */
  #prefetched: ReadonlyMap<Key, Stored | null> | null = null
  /** Those of its keys that are lost for good, and up to which version. */
  #lost: ReadonlyMap<Key, Version> = NONE

  /** `onFetched`: the records that the next entry needs are in memory. */
  constructor(host: ReplicaHost, deps: ReplicaInit, onFetched: () => void) {
    this.#host = host
    this.#self = { id: deps.id, raft: deps.raft }
    this.#onFetched = onFetched
    this.#range = deps.range
    const ports = { recordDigest: host.codec.recordDigest, rangeVersion: host.codec.rangeVersion, limits: host.limits }
    this.#machine = new RangeMachine(deps.range, deps.bookkeeping, ports, deps.sessions ?? undefined)
    this.#storages = deps.storages
    this.#invalidatedStorages = deps.invalidatedStorages
    this.#isRepairable = deps.isRepairable
    this.#applied = deps.applied
  }

  get machine(): RangeMachine {
    return this.#machine
  }

  /** Empty: the replica has no state. */
  get storages(): Checkpoint['storages'] {
    return this.#storages
  }

  /** The storages of a damaged state that no other one has replaced yet. */
  get invalidatedStorages(): Checkpoint['storages'] {
    return this.#invalidatedStorages
  }

  /** That state only lacks records, at places that the state database knows. */
  get isRepairable(): boolean {
    return this.#isRepairable
  }

  get applied(): { readonly index: LogIndex; readonly term: Term } {
    return this.#applied
  }

  get stateEpoch(): number {
    return this.#stateEpoch
  }

  /** The next entry waits for the disk. */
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
    const needs = this.#machine.needs(commands)
    if (needs.length === 0) return
    const { missing } = this.#lookUpInMemory(needs)
    if (missing.length > 0) this.#host.state.fetch(missing, () => {})
  }

  /**
   * Looks up these keys in memory. Returns the records found and those that must be read from disk. Keys outside the
   * range are skipped.
   */
  #lookUpInMemory(keys: readonly Key[]): { prefetched: Map<Key, Stored | null>; missing: Lookup[] } {
    const { descriptor, clock } = this.#machine.bookkeeping
    const prefetched = new Map<Key, Stored | null>()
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
   * Applies the next entry. Null: it needs records from disk; call again after `onFetched`. Records found in memory are
   * kept as well until then, as the cache may evict them meanwhile. They can't become outdated, as only this method
   * writes the range's keys.
   */
  apply(entry: Entry, commands: readonly Command[]): AppliedEntry | null {
    assert(entry.index === this.#applied.index + 1, 'entries apply in order', this.#range, entry.index)
    const needs = this.#prefetched === null ? this.#machine.needs(commands) : []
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
      { latest: (key) => this.#latest(key), lost: this.#lost },
    )
    let { journal: changeLogRecord } = applied
    for (const [at, { kind }] of applied.outcomes.entries()) {
      if (kind === 'lost') changeLogRecord = withChanges(changeLogRecord, entry.timestamp, this.#markWritesLost(commands[at]!))
    }
    this.#prefetched = null
    this.#lost = NONE
    this.#applied = { index: entry.index, term: entry.term }
    this.#write(applied, changeLogRecord)
    return applied
  }

  #fetch(prefetched: Map<Key, Stored | null>, missing: readonly Lookup[]): void {
    this.#fetching = true
    const stateEpoch = this.#stateEpoch
    this.#host.state.fetch(missing, (found, lost = []) => {
      if (stateEpoch !== this.#stateEpoch) return
      if (lost.length > 0 && isSoleVoter(this.#self)) {
        this.#lost = new Map([...this.#lost, ...lost.map(({ key, upTo }) => [key as Key, upTo] as const)])
        const others = missing.filter(({ key }) => !this.#lost.has(key))
        return this.#fetch(prefetched, others)
      }
      // Damaged: this state is given up as soon as the damage is reported.
      if (found === null) return
      this.#fetching = false
      missing.forEach(({ key }, at) => {
        prefetched.set(key, found[at] ?? null)
      })
      this.#prefetched = prefetched
      this.#onFetched()
    })
  }

  /**
   * The outcome of the command depends on lost data. It may have been applied and answered before the loss was noticed,
   * so now the keys that it writes count as lost too (test: 'does not report an earlier write as done if data that its
   * condition needed is lost'). Returns them: the journal must name them, or watchers would skip the command.
   */
  #markWritesLost(command: Command): JournalRecord['changes'] {
    const { version } = command
    if (!keysNeeded([command]).some((key) => (this.#lost.get(key) ?? NO_VERSION) >= version)) return []
    this.#host.state.markLost(keysWritten(command).map((key) => ({ storage: this.storageOf(key), key, upTo: version })))
    return keysWritten(command).map((key) => ({ key, version }))
  }

  #latest(key: Key): Stored | null {
    const stored = this.#prefetched?.get(key)
    assert(stored !== undefined, 'apply reads only what it named', this.#range)
    return stored
  }

  #write(applied: AppliedEntry, changeLogRecord: JournalRecord | null): void {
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
    assert(machine.bookkeeping.descriptor.range === this.#range, 'a state of another range', this.#range)
    this.#nextEpoch()
    this.#machine = machine
    this.#storages = storages
    this.#invalidatedStorages = []
    this.#isRepairable = false
    this.#applied = applied
  }

  /** The state is not read any more, but kept until it is repaired or another one is installed. */
  invalidate({ isRepairable }: { readonly isRepairable: boolean }): void {
    this.#nextEpoch()
    this.#invalidatedStorages = [...this.#invalidatedStorages, ...this.#storages]
    this.#isRepairable = isRepairable
    this.#storages = []
  }

  /** Results of reads in progress are void. */
  #nextEpoch(): void {
    this.#stateEpoch++
    this.#fetching = false
    this.#prefetched = null
    this.#lost = NONE
  }
}

function withChanges(
  changeLogRecord: JournalRecord | null,
  timestamp: Version,
  added: JournalRecord['changes'],
): JournalRecord | null {
  if (added.length === 0) return changeLogRecord
  const changes = [...(changeLogRecord?.changes ?? []), ...added].sort((a, b) => a.version - b.version)
  return { timestamp, outcomes: changeLogRecord?.outcomes ?? [], changes }
}
