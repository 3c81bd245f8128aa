import { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId, NodeId } from '../../common/base/ids.js'
import type { Clock, Logger } from '../../common/base/ports.js'
import type { NodeRejoins, PeerInventory, RecoveryRecord } from '../../common/base/recovery.js'
import { decodeChecksummedJson, encodeChecksummedJson } from './checksummed-json.js'
import type { Files } from './files.js'
import { isCreatedBefore } from './rejoin-mark.js'

const FILE = 'peers.json'
const FORMAT = 1
/**
 * How often the peers' WAL positions are persisted. A crash may lose this much progress, which only weakens rollback
 * detection slightly: positions advance with every write, and other nodes track them too.
 */
const WRITE_INTERVAL_MS = 10_000
/**
 * A node sends a frame every 250 ms. After this much silence it counts as down, even if its connection is still open.
 */
const SILENT_MS_MAX = 2_000
/** How long after a process has stopped its last frames may still arrive, allowing for a receiver that reads slowly. */
const FRAME_DELAY_MS_MAX = 10_000

/** What a peer reports about itself in the handshake. Its current incarnation is the last one in its history. */
export interface PeerClaim {
  readonly node: NodeId
  readonly incarnation: IncarnationId
  readonly history: {
    readonly incarnations: readonly IncarnationId[]
    /** For each incarnation, the number of the WAL batch that recorded it. */
    readonly batches: readonly number[]
    readonly rejoins: readonly IncarnationId[]
  }
  /** Another incarnation of the same node that still has an open session here, if any. */
  readonly duplicate?: IncarnationId | null
}

interface PeerRecord {
  readonly incarnation: IncarnationId
  readonly rejoins: readonly IncarnationId[]
  /**
   * The last synced WAL batch that the peer reported. Every vote and acknowledgement it had sent by then is in this
   * batch or an earlier one.
   */
  batch: number
}

export interface PeerIncarnationsOptions {
  readonly clock: Clock
  readonly logger: Logger
  /** How often the peers' WAL positions are persisted. Defaults to 10 s. */
  readonly writeIntervalMs?: number
}

/**
 * Fences off peers whose disk can no longer be trusted. For each peer, peers.json stores its last known incarnation
 * (process start) and how far its WAL had advanced. A peer is rejected in three cases:
 *
 * 1. Its history lacks that incarnation, or its WAL ended earlier. Its data directory was then restored from an old
 *   copy or belongs to another node, so it may have forgotten a vote or an acknowledgement that was counted here. It is
 *   accepted again once its history has a new rejoin mark, which proves that it discarded its replicas and will not
 *   reuse their ids.
 * 2. Another process, running on a copy of the same directory, is already connected. Only one may act for the node, so
 *   the connected one wins for as long as it keeps sending, whatever the newcomer's history.
 * 3. A recovery from quorum loss declared it lost, so its replicas belong to Raft groups that were replaced. It is
 *   accepted again once it has a rejoin mark newer than the recovery. peers.json stores the recovery records too.
 *
 * A rejoin mark is a timestamped id that a node adds to its history whenever it discards all its replicas.
 */
export class PeerIncarnations {
  readonly #files: Files
  readonly #clock: Clock
  readonly #writeIntervalMs: number
  readonly #peers: Map<NodeId, PeerRecord>
  /** The known recoveries from quorum loss. `#durableRecords` holds those that are already in peers.json. */
  #records: readonly RecoveryRecord[]
  #durableRecords: readonly RecoveryRecord[]
  #writing: Promise<void> = Promise.resolve()
  /** There are changes in memory that are not on disk. */
  #isDirty = false
  /** Null if no write is scheduled. */
  #cancelWrite: (() => void) | null = null
  #isClosed = false
  /** For each peer, when its last frame arrived and which incarnation sent it. */
  readonly #lastFrames = new Map<NodeId, { readonly incarnation: IncarnationId; readonly atMs: number }>()
  /**
   * For each peer, an incarnation that tried to connect while another was connected, and the time of its first attempt.
   */
  readonly #contenders = new Map<NodeId, { readonly incarnation: IncarnationId; readonly sinceMs: number }>()

  private constructor(
    files: Files,
    { clock, writeIntervalMs = WRITE_INTERVAL_MS }: PeerIncarnationsOptions,
    known: Map<NodeId, PeerRecord>,
    records: readonly RecoveryRecord[] = [],
  ) {
    this.#files = files
    this.#clock = clock
    this.#writeIntervalMs = writeIntervalMs
    this.#peers = known
    this.#records = records
    this.#durableRecords = records
  }

  /**
   * Loads peers.json. A corrupt file is treated as missing, with a warning: a peer's rolled-back disk cannot be
   * detected until that peer has connected once more.
   */
  static async open(files: Files, options: PeerIncarnationsOptions): Promise<PeerIncarnations> {
    const bytes = await files.read(FILE)
    if (bytes === null) return new PeerIncarnations(files, options, new Map())
    const contents = decodeChecksummedJson(bytes)
    if (contents?.format !== FORMAT) {
      options.logger.log(
        'warn',
        `${FILE} is corrupt and was reset: a rollback of another node's disk cannot be detected until that node has reconnected`,
      )
      return new PeerIncarnations(files, options, new Map())
    }
    // The cast is safe: the checksum proves that this class wrote the content.
    const peers = contents.peers as ({ node: NodeId } & PeerRecord)[]
    return new PeerIncarnations(
      files,
      options,
      new Map(peers.map(({ node, ...known }) => [node, known])),
      contents.recoveries as RecoveryRecord[] | undefined,
    )
  }

  /** Whether any other node has ever connected. */
  get hasKnownPeers(): boolean {
    return this.#peers.size > 0
  }

  get records(): readonly RecoveryRecord[] {
    return this.#records
  }

  get durableRecords(): readonly RecoveryRecord[] {
    return this.#durableRecords
  }

  /** Every node that has ever connected or that a recovery declared lost. */
  get peers(): readonly PeerInventory[] {
    const lost = this.#records.flatMap((record) => record.lost.map(({ node }) => node))
    const sinceMs = this.#clock.monotonicMs() - SILENT_MS_MAX
    return [...new Set([...this.#peers.keys(), ...lost])].map((node) => {
      const rejoins = this.#peers.get(node)?.rejoins ?? []
      const isReachable = (this.#lastFrames.get(node)?.atMs ?? sinceMs) > sinceMs
      return { node, rejoins, isReachable, isFenced: this.isFenced(node) }
    })
  }

  /**
   * Adds a recovery record and fences its lost nodes immediately. Calls `done` once the write to disk has succeeded or
   * failed.
   */
  saveRecovery(record: RecoveryRecord, done: () => void): void {
    if (!this.#records.some(({ atMs }) => atMs === record.atMs)) {
      this.#records = [...this.#records, record]
      this.#isDirty = true
    }
    this.#flush().then(done, done)
  }

  /**
   * Whether a recovery declared the node lost after it was admitted. Check this for every frame, because the node's
   * session may still be open.
   */
  isFenced(node: NodeId): boolean {
    return this.#records.length > 0 && this.#isLost({ node, rejoins: this.#peers.get(node)?.rejoins ?? [] })
  }

  /**
   * Whether a recovery declared the node lost and the node has not rejoined since. A rejoin mark unknown to the record
   * is not enough: the node may have rejoined while the survivors were down, and received replicas of the old Raft
   * groups again. So the mark must also be newer than the recovery. This depends only on the mark and the record, so
   * all nodes agree.
   */
  #isLost({ node, rejoins }: NodeRejoins): boolean {
    return this.#records.some(({ atMs, lost }) => {
      const known = lost.find((each) => each.node === node)?.rejoins
      return known !== undefined && rejoins.every((mark) => known.includes(mark) || isCreatedBefore(mark, atMs))
    })
  }

  /** The node's last known incarnation, or null if it has never connected. */
  lastIncarnationOf(node: NodeId): IncarnationId | null {
    return this.#peers.get(node)?.incarnation ?? null
  }

  /**
   * Checks a peer's handshake, and resolves once its incarnation is durably recorded. Rejects with PERMISSION_DENIED if the
   * peer is fenced, and with UNAVAILABLE while another incarnation of it may still be running.
   */
  async admit({ node, incarnation, history, duplicate = null }: PeerClaim): Promise<void> {
    if (this.#isLost({ node, rejoins: history.rejoins })) throw declaredLostError(node)
    if (duplicate !== null) this.#rejectDuplicate({ node, incarnation, duplicate })
    const known = this.#peers.get(node)
    if (known !== undefined) rejectRollback(known, { node, incarnation, history })
    const hasChanged =
      known?.incarnation !== incarnation || history.rejoins.some((mark) => !known.rejoins.includes(mark))
    if (hasChanged) {
      const rejoins = [...new Set([...(known?.rejoins ?? []), ...history.rejoins])]
      this.#peers.set(node, { incarnation, rejoins, batch: history.batches.at(-1)! })
      this.#isDirty = true
    }
    // The handshake counts as a sign of life, because a node that is still starting may take a while to send its first
    // frame.
    this.#lastFrames.set(node, { incarnation, atMs: this.#clock.monotonicMs() })
    await this.#flush()
  }

  /** Throws if the incarnation that is already connected may still be running. */
  #rejectDuplicate({
    node,
    incarnation,
    duplicate,
  }: {
    node: NodeId
    incarnation: IncarnationId
    duplicate: IncarnationId
  }): void {
    const lastFrame = this.#lastFrames.get(node)
    const nowMs = this.#clock.monotonicMs()
    if (lastFrame === undefined || lastFrame.incarnation !== duplicate || nowMs - lastFrame.atMs >= SILENT_MS_MAX)
      return
    const known = this.#contenders.get(node)
    const claim = known?.incarnation === incarnation ? known : { incarnation, sinceMs: nowMs }
    this.#contenders.set(node, claim)
    // After an ordinary restart, delayed frames of the old process may still arrive, so the newcomer is told to retry.
    // Frames that arrive long after the newcomer's first attempt prove that both processes are running.
    if (lastFrame.atMs <= claim.sinceMs + FRAME_DELAY_MS_MAX) {
      throw new HoldfastError(
        'UNAVAILABLE',
        `an earlier incarnation of node ${node} is still connected; the new one is accepted once that connection falls silent`,
      )
    }
    throw new HoldfastError(
      'PERMISSION_DENIED',
      `node ${node} already runs in another process, which is connected here. Do not run two processes on copies of one data directory`,
    )
  }

  /**
   * Records a frame from an admitted peer. Each frame carries the number of the sender's last synced WAL batch, which
   * takes effect immediately and is persisted by the next periodic write.
   */
  onFrame({ node, incarnation, batch }: { node: NodeId; incarnation: IncarnationId; batch: number }): void {
    this.#lastFrames.set(node, { incarnation, atMs: this.#clock.monotonicMs() })
    const known = this.#peers.get(node)
    if (known === undefined || known.incarnation !== incarnation || batch <= known.batch) return
    known.batch = batch
    this.#isDirty = true
    if (this.#isClosed) return
    this.#cancelWrite ??= this.#clock.setTimer(this.#writeIntervalMs, () => {
      this.#cancelWrite = null
      // If this write fails, the next one includes the change.
      this.#flush().catch(() => {})
    })
  }

  /** Persists any pending changes, ignoring failure. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#cancelWrite?.()
    await this.#flush().catch(() => {})
  }

  /** Writes are serialized, so that an older state never overwrites a newer one. */
  #flush(): Promise<void> {
    this.#writing = this.#writing.catch(() => {}).then(() => this.#write())
    return this.#writing
  }

  async #write(): Promise<void> {
    if (!this.#isDirty) return
    this.#isDirty = false
    const peers = [...this.#peers].map(([node, known]) => ({ node, ...known }))
    const recoveries = this.#records
    try {
      await this.#files.replace(FILE, encodeChecksummedJson({ format: FORMAT, peers, recoveries }))
      this.#durableRecords = recoveries
    } catch (error) {
      this.#isDirty = true
      throw new HoldfastError('UNAVAILABLE', `cannot write ${FILE}: ${String(error)}`, {
        cause: error,
      })
    }
  }
}

/** Throws PERMISSION_DENIED if the claimed history is behind what this node has already seen of the peer. */
function rejectRollback(known: PeerRecord, { node, history: { incarnations, batches, rejoins } }: PeerClaim): void {
  const latest = rejoins.at(-1)
  // A new rejoin mark means that the peer has discarded its replicas, so it does not matter what it has forgotten.
  if (latest !== undefined && !known.rejoins.includes(latest)) return
  const index = incarnations.indexOf(known.incarnation)
  if (index < 0) throw rollbackError(node, 'in an incarnation that its data directory does not contain')
  // A rollback within one incarnation shows in the batch numbers. If the peer was seen at batch 500 but recorded its
  // next start in batch 300, its WAL lost the batches in between. Check that next start, not the current one: an old
  // copy that is restarted often enough reaches high batch numbers too.
  const next = batches[index + 1]
  if (next === undefined || next > known.batch) return
  throw rollbackError(
    node,
    `with a WAL that reached batch ${known.batch}, but its next start was recorded in batch ${next}`,
  )
}

export function declaredLostError(node: NodeId): HoldfastError {
  return new HoldfastError(
    'PERMISSION_DENIED',
    `node ${node} was declared lost by \`holdfast recovery apply\`, and its ranges have continued without it. Its data ` +
      'may have the only copy of writes that they lack. It is rejected until it rejoins',
  )
}

function rollbackError(node: NodeId, evidence: string): HoldfastError {
  return new HoldfastError(
    'PERMISSION_DENIED',
    `node ${node} was seen here ${evidence}: its data directory was rolled back to ` +
      'an older copy, or replaced. It may have forgotten votes and acknowledged writes, so it is rejected until it rejoins',
  )
}
