import { hash } from '../../app/model/entity/rows.js'
import { coalesced } from '../../app/runtime/base/timing.js'
import type { BatchOperation } from '../../client/types.js'
import { deployKeys } from '../../common/base/app-keys.js'
import { COPY_VERSION } from '../../common/base/brand.js'
import type { ErrorCode, HoldfastError } from '../../common/base/errors.js'
import type { Version } from '../../common/base/ids.js'
import { versionMs } from '../../common/base/version.js'
import { type RunnerHeartbeat, type RunnerRow, runsApp } from '../deploy/rows.js'
import { tryBatch } from '../deploy/spec.js'
import { type RunnerInfo, readRunnerRows } from '../deploy/status.js'
import type { RunnerPorts } from './ports.js'
import type { RunnerOptions } from './types.js'

/** A runner that has written no heartbeat for this long is removed, and its hosts are replaced. */
const EXPIRY_MS = 5_000
/** A longer gap between this runner's own heartbeats may be a store outage, which silences the others too. */
const GAP_MS = 2_500
/** The interval between heartbeats of a runner that has neither peers nor processes. */
const IDLE_HEARTBEAT_MS = 3_500
/** With up to this many peers, all their heartbeats are read every time. */
const FULL_MESH_PEERS_MAX = 8
/** Each runner has two monitors, because one of them may have a slow connection to the store. */
const MONITORED_PEERS = 2
/** Any other error is an answer. A store with a full disk, for example, rejects heartbeats but serves reads. */
const NO_ANSWER: readonly ErrorCode[] = ['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'OUTCOME_UNKNOWN']
/** A peer's heartbeat is normally younger than this when it is read. */
const RECENT_MS = 1_400
const MEMBERS_CHANGED: BatchOperation = { put: deployKeys.runnersChanged(), value: null }

type Peer = RunnerInfo & { readonly version: Version }

interface MembershipDeps {
  report(): RunnerHeartbeat
  /** Returns the runners to which any plan assigns a host. */
  plannedRunners(): ReadonlySet<string>
}

/**
 * Registers a runner, writes its heartbeats, and tracks the other runners. As in the host directory, time comes from the
 * versions of heartbeats, and the registrations are scanned only after their marker has changed (decision 0053).
 */
export class Membership {
  /** Writes a heartbeat, reads those of the peers, and removes silent peers. */
  readonly refresh = coalesced(() => this.#timeAnswer(() => this.#refresh()))
  readonly name: string
  /** Rises whenever a peer has joined or left. */
  epoch = 0
  readonly #ports: RunnerPorts
  readonly #row: RunnerRow
  readonly #report: () => RunnerHeartbeat
  readonly #plannedRunners: MembershipDeps['plannedRunners']
  #members = new Map<string, RunnerRow>()
  #markerVersion = 0
  #peers: readonly Peer[] = []
  /** The version of the marker for which `#peers` was read. */
  #peersVersion = 0
  #offsetMs = 0
  #joinedMs = 0
  /** Unlike `#joinedMs`, this moves when the runner registers again after it was removed. */
  #registeredMs = 0
  #heartbeatMs = 0
  #steadySinceMs = 0
  /** The monotonic time since which the store has left every refresh unanswered. */
  #unansweredSinceMs: number | null = null
  #hasLeft = false

  constructor(ports: RunnerPorts, options: RunnerOptions, { report, plannedRunners }: MembershipDeps) {
    const { name, apps, memoryMb, publicKey, platform, address, probeAddress, httpApps = [] } = options
    this.name = name
    this.#ports = ports
    this.#plannedRunners = plannedRunners
    this.#row = {
      apps,
      memoryMb,
      publicKey,
      httpApps,
      libraryVersion: COPY_VERSION,
      ...(platform && { platform }),
      ...(address && { address }),
      ...(probeAddress && { probeAddress }),
    }
    this.#report = () => ({ ...report(), joinedAt: this.#registeredMs || this.nowMs() })
  }

  /** Whether the next periodic heartbeat can be skipped, which keeps a cluster of sleeping apps nearly idle. */
  get maySkipHeartbeat(): boolean {
    const isIdle = this.#peers.length + this.#report().processes.length === 0
    return isIdle && this.nowMs() - this.#heartbeatMs < IDLE_HEARTBEAT_MS
  }

  /** How long this runner has been waiting for the store. */
  get unansweredMs(): number {
    return this.#unansweredSinceMs === null ? 0 : this.#ports.clock.monotonicMs() - this.#unansweredSinceMs
  }

  /** Whether this runner has been without the store for so long that its peers, if they have it, are replacing its hosts. */
  get isCutOff(): boolean {
    return this.#peers.length > 0 && this.unansweredMs >= EXPIRY_MS
  }

  /** The other live runners. */
  get peers(): readonly RunnerInfo[] {
    return this.#peers
  }

  /** Returns the estimated cluster time. */
  nowMs(): number {
    return Math.floor(this.#ports.clock.monotonicMs() + this.#offsetMs)
  }

  /** Returns the live runners of an app. This one comes first, and so wins ties: its hosts start fastest. */
  runnersOf(app: string): RunnerInfo[] {
    return [{ name: this.name, ...this.#row, ...this.#report() }, ...this.#peers.filter((peer) => runsApp(peer, app))]
  }

  /** An app's scaler is the first of its runners in rendezvous hash order. */
  isScalerOf(app: string): boolean {
    const weight = (name: string) => hash(`${name}/${app}`)
    const outranks = ({ name }: Peer) => (weight(name) - weight(this.name) || (name < this.name ? 1 : -1)) > 0
    return !this.#hasLeft && !this.#peers.some((peer) => runsApp(peer, app) && outranks(peer))
  }

  /** Whether a runner has written to this cluster since we joined. One that a backup has brought along has not. */
  isConfirmed(name: string): boolean {
    return (
      name === this.name || this.#peers.some((peer) => peer.name === name && versionMs(peer.version) >= this.#joinedMs)
    )
  }

  /** Whether a runner has missed a heartbeat. If it has died, it will be removed within seconds. */
  isLate(name: string): boolean {
    return this.#peers.some((peer) => peer.name === name && this.#heartbeatMs - versionMs(peer.version) > RECENT_MS)
  }

  async leave(timeout: number): Promise<void> {
    this.#hasLeft = true
    await this.#ports.db.batch(removal(this.name), { codec: 'msgpack', timeout })
  }

  async #timeAnswer(request: () => Promise<void>): Promise<void> {
    this.#unansweredSinceMs ??= this.#ports.clock.monotonicMs()
    try {
      await request()
      this.#unansweredSinceMs = null
    } catch (error) {
      if (!NO_ANSWER.includes((error as HoldfastError).code)) this.#unansweredSinceMs = null
      throw error
    }
  }

  async #refresh(): Promise<void> {
    const { db } = this.#ports
    while (!this.#hasLeft && !(await this.#maybeWriteHeartbeat())) {
      const marker = await db.getEntry(deployKeys.runnersChanged())
      this.#members = await readRunnerRows(db)
      this.#markerVersion = marker?.version ?? 0
    }
    const others = [...this.#members].filter(([name]) => name !== this.name && !this.#hasLeft)
    const skipped = this.#peersToSkip()
    const checks = others.map(([name, row]) => {
      const known = skipped.get(name)
      return known === undefined ? this.#checkPeer(name, row) : Promise.resolve([known])
    })
    const peers = (await Promise.all(checks)).flat()
    if (`${peers.map(({ name }) => name)}` !== `${this.#peers.map(({ name }) => name)}`) this.epoch++
    this.#peers = peers
    this.#peersVersion = this.#markerVersion
  }

  /**
   * Returns the peers whose heartbeats need not be read again. That of a runner without hosts only shows that it is
   * alive, which its predecessors in a ring by name check for everyone (decision 0166).
   */
  #peersToSkip(): Map<string, Peer> {
    const peers = this.#peers
    const haveChanged = this.#peersVersion !== this.#markerVersion
    if (peers.length <= FULL_MESH_PEERS_MAX || haveChanged || this.#report().isDraining) return new Map()
    const ring = [...peers.filter(({ name }) => name > this.name), ...peers.filter(({ name }) => name < this.name)]
    // A late runner has not monitored its own successors either.
    const isLate = ({ version }: Peer) => this.#heartbeatMs - versionMs(version) > GAP_MS
    if (ring.slice(0, MONITORED_PEERS).some(isLate)) return new Map()
    const planned = this.#plannedRunners()
    const isVacant = ({ name, processes, isDraining, version }: Peer) =>
      processes.length === 0 && !planned.has(name) && !isDraining && versionMs(version) >= this.#joinedMs
    const vacant = ring.slice(MONITORED_PEERS).filter(isVacant)
    return new Map(vacant.map((peer) => [peer.name, peer]))
  }

  /** Also registers this runner if it is new or has been removed. Returns false if the members have changed. */
  async #maybeWriteHeartbeat(): Promise<boolean> {
    const { db, clock } = this.#ports
    const isMember = this.#members.has(this.name)
    const version = await tryBatch(db, [
      { check: deployKeys.runnersChanged(), ifVersion: this.#markerVersion },
      { put: deployKeys.runnerHeartbeat(this.name), value: this.#report() },
      ...(isMember ? [] : [{ put: deployKeys.runner(this.name), value: this.#row }, MEMBERS_CHANGED]),
    ])
    if (version === null) return false
    const ms = versionMs(version as Version)
    if (ms - this.#heartbeatMs > GAP_MS) this.#steadySinceMs = ms
    this.#joinedMs ||= ms
    if (!isMember) this.#registeredMs = ms
    this.#heartbeatMs = ms
    this.#offsetMs = ms - clock.monotonicMs()
    return true
  }

  /** Returns the peer if it is alive, and removes it otherwise. */
  async #checkPeer(name: string, row: RunnerRow): Promise<Peer[]> {
    const { db, logger } = this.#ports
    const key = deployKeys.runnerHeartbeat(name)
    const heartbeat = await db.getEntry<RunnerHeartbeat>(key)
    if (heartbeat === undefined) return []
    const peer = { name, ...row, ...heartbeat.value, version: heartbeat.version as Version }
    // Removing a runner without processes by mistake costs nothing, so it gets no allowance for an outage.
    const silentSinceMs = Math.max(versionMs(peer.version), peer.processes.length > 0 ? this.#steadySinceMs : 0)
    if (this.#heartbeatMs - silentSinceMs < EXPIRY_MS) return [peer]
    if ((await tryBatch(db, [{ check: key, ifVersion: peer.version }, ...removal(name)])) === null) return [peer]
    logger.log('warn', `the runner ${name} sends no heartbeats, so other runners take over its apps`)
    return []
  }
}

function removal(name: string): BatchOperation[] {
  return [{ delete: deployKeys.runner(name) }, { delete: deployKeys.runnerHeartbeat(name) }, MEMBERS_CHANGED]
}
