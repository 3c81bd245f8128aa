import type { IncarnationId, LogIndex, RangeId, ReplicaId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import type { Random } from '../../../src/common/base/ports.js'
import { EntryCache } from '../../../src/store/raft/entry-cache.js'
import { Raft } from '../../../src/store/raft/raft.js'
import type {
  Configuration,
  Entry,
  InitialState,
  Liveness,
  Message,
  RaftConfig,
  Ready,
  SnapshotPoint,
} from '../../../src/store/raft/types.js'
import { decodeConfiguration, replica } from './configuration.js'
import { configurationOf, Disk, type State } from './disk.js'

export const RANGE = 7 as RangeId

export const testConfig = {
  heartbeatTicks: 2,
  electionTicksMin: 6,
  electionTicksMax: 12,
  appendMessagesInFlightMax: 4,
  appendBytesInFlightMax: 64,
  appendBytesMax: 16,
  uncommittedBytesMax: 1_000,
  onLimitHit() {},
} as const

/** `tailBytesMax` is the size of the entry cache. */
export type NodeConfig = Partial<RaftConfig> & { readonly tailBytesMax?: number }

/** mulberry32: a small seeded generator, good enough for timeouts. */
export function seededRandom(seed: number): Random {
  let state = seed >>> 0
  return {
    next() {
      state = (state + 0x6d2b79f5) >>> 0
      let mixed = Math.imul(state ^ (state >>> 15), state | 1)
      mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
      return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
    },
  }
}

/** A snapshot: its position and the complete state. */
export interface Snapshot {
  readonly point: SnapshotPoint
  readonly state: State
}

/** One replica with its disk. Readies wait in `inFlight` until `persist`; a crash loses them. */
export class Node {
  readonly id: ReplicaId
  readonly disk: Disk
  readonly #random: Random
  readonly #config: Partial<RaftConfig>
  readonly #tailBytesMax: number
  readonly inFlight: Ready[] = []
  readonly #staged = new Map<Ready, State>()
  #restored: State | null = null
  applied: readonly Entry[] = []
  /** The state store is lost or corrupt, but the log is intact. */
  isStateLost = false
  /** See `InitialState.votesKnown`. */
  votesKnown = false
  /** Null while the node is down. */
  maybeRaft: Raft | null = null
  starts = 0
  /** By default no peer is in contact, so a group of several replicas never quiesces. */
  liveness: Liveness = {
    incarnationOf: () => null,
    silentTicks: () => 0,
    isLeaseOver: () => false,
    canReach: () => false,
  }

  /** Without an initial configuration, the replica is uninitialized and waits for a snapshot. */
  constructor(
    id: number,
    initialConfiguration: Configuration | null,
    random: Random,
    { tailBytesMax = 300, ...config }: NodeConfig = {},
  ) {
    this.id = replica(id)
    this.disk = new Disk(initialConfiguration)
    this.#random = random
    this.#config = config
    this.#tailBytesMax = tailBytesMax
  }

  get raft(): Raft {
    if (this.maybeRaft === null) throw new Error(`replica ${this.id} is down`)
    return this.maybeRaft
  }

  get appliedIndex(): LogIndex {
    return this.applied.length as LogIndex
  }

  /**
   * Starts the replica from its disk. `skipStartup` ticks it past the period in which it may not vote, with the longest
   * election timeout so that it does not campaign meanwhile.
   */
  start(start: InitialState['start'] = { kind: 'follow' }, skipStartup = false): Raft {
    this.starts += 1
    let isSkippingStartup = skipStartup
    const identity = { range: RANGE, replica: this.id, incarnation: (this.id * 1000 + this.starts) as IncarnationId }
    const initial = { ...this.disk.initial(), start, votesKnown: this.votesKnown }
    this.maybeRaft = new Raft({ ...testConfig, ...this.#config, ...identity }, initial, this.disk, {
      random: { next: () => (isSkippingStartup ? 0.999 : this.#random.next()) },
      nextTimestamp: (above: Version) => (above + 1) as Version,
      decodeConfiguration,
      liveness: this.liveness,
      entryCache: new EntryCache({ ...limits, tailBytesMax: this.#tailBytesMax }),
    })
    isSkippingStartup = false
    for (let n = 0; skipStartup && n < testConfig.electionTicksMin; n += 1) this.maybeRaft.tick()
    // Drop the messages sent during startup.
    if (skipStartup && this.maybeRaft.role === 'follower') this.maybeRaft.takeReady()
    this.applied = this.disk.state?.applied ?? []
    if (this.isStateLost) this.maybeRaft.setEligibility({ mayCampaign: false, needsSnapshot: true })
    return this.maybeRaft
  }

  /** Crashes the node. The oldest `kept` writes in flight still reach the disk. */
  crash(kept = 0): void {
    for (const ready of this.inFlight.slice(0, kept)) this.#write(ready)
    this.inFlight.length = 0
    this.#staged.clear()
    this.#restored = null
    this.maybeRaft = null
  }

  /** Takes a `Ready` and queues its write for `persist`. */
  take(): Ready | null {
    const ready = this.raft.takeReady()
    if (ready === null) return null
    this.inFlight.push(ready)
    if (ready.restored !== null) {
      if (this.#restored === null) throw new Error('restored a snapshot that was not staged')
      this.#staged.set(ready, this.#restored)
      this.#restored = null
    }
    return ready
  }

  /** Completes the oldest unfinished write, and returns the messages that may be sent now. */
  persist(): readonly Message[] {
    const ready = this.inFlight.shift()
    if (ready === undefined) return []
    this.#write(ready)
    const last = ready.entries.at(-1)
    this.raft.persisted({
      hardState: ready.hardState,
      restored: ready.restored,
      lastEntry: last === undefined ? null : { index: last.index, term: last.term },
    })
    return ready.sendAfterPersist.filter((message) => this.raft.stillValid(message))
  }

  #write(ready: Ready): void {
    this.disk.write(ready, this.#staged.get(ready))
    if (this.#staged.delete(ready)) this.isStateLost = false
  }

  /** Applies all committed entries, in several small steps. */
  apply(): readonly Entry[] {
    const fresh: Entry[] = []
    while (!this.isStateLost || this.#isRestoring) {
      const from = (this.appliedIndex + 1) as LogIndex
      const entries = this.raft.committedEntries({ from, bytesMax: 20 })
      if (entries.length === 0) break
      fresh.push(...entries)
      this.applied = [...this.applied, ...entries]
      this.raft.appliedTo(this.appliedIndex)
    }
    return fresh
  }

  /** A staged snapshot is in effect, but the switch is not on disk yet. */
  get #isRestoring(): boolean {
    return this.#restored !== null || this.#staged.size > 0
  }

  snapshot(): Snapshot | null {
    const { applied } = this
    const initialConfiguration = this.disk.state?.initialConfiguration
    const last = applied.at(-1)
    if (initialConfiguration === undefined || last === undefined || this.isStateLost) return null
    const state = { initialConfiguration, applied }
    return { state, point: { ...last, configuration: configurationOf(state) } }
  }

  /** Returns false if the snapshot had nothing new. */
  restore({ point, state }: Snapshot): boolean {
    if (!this.raft.restore(point)) return false
    this.raft.setEligibility({ mayCampaign: true, needsSnapshot: false })
    this.#restored = state
    this.applied = state.applied
    return true
  }

  /** Writes a checkpoint of what is applied and persisted, and truncates the log up to `keep` entries before it. */
  checkpoint(keep: number): void {
    const index = Math.min(this.appliedIndex, this.raft.status().persisted)
    if (this.isStateLost || this.#isRestoring || this.disk.state === null || index <= this.disk.checkpoint) return
    this.disk.checkpointTo(this.applied.slice(0, index))
    this.truncateTo(index - keep)
  }

  truncateTo(index: number): void {
    if (index <= this.disk.truncated.index) return
    this.raft.truncatedTo({ index: index as LogIndex, term: this.raft.termAt(index as LogIndex) })
    this.disk.truncateTo(index as LogIndex)
  }
}
