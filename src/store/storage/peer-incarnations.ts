import { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId, NodeId } from '../../common/base/ids.js'
import type { Clock, Logger } from '../../common/base/ports.js'
import type { NodeRejoins, PeerInventory, RecoveryRecord } from '../../common/base/recovery.js'
import { decodeChecksummedJson, encodeChecksummedJson } from './checksummed-json.js'
import type { Files } from './files.js'
import { isMadeBefore } from './rejoin-mark.js'

const FILE = 'peers.json'
const FORMAT = 1
/**
 * Interval for writing the positions that other nodes' logs have reached. A restart may lose this much of them, which
 * is harmless: they grow with every write, and other nodes know them too.
 */
const WRITE_EVERY_MS = 10_000
/** A node sends something every 250 ms. After this silence it counts as gone, even if its connection is still open. */
const SILENT_MS_MAX = 2_000
/** By then everything that a stopped process had sent has been read, also by a node that reads slowly. */
const LATE_MS_MAX = 10_000

/** What a node reports of itself. Its current boot is the last one in its history. */
export interface PeerClaim {
  readonly node: NodeId
  readonly boot: IncarnationId
  readonly history: {
    readonly boots: readonly IncarnationId[]
    /** For each boot, the number of the log batch that recorded it. */
    readonly batches: readonly number[]
    readonly rejoins: readonly IncarnationId[]
  }
  /** Another boot of that node with an open session here. Default: none. */
  readonly rival?: IncarnationId | null
}

interface Seen {
  readonly boot: IncarnationId
  readonly rejoins: readonly IncarnationId[]
  /** The last batch of its log that it reported. Everything that it sent until then is in this batch or in earlier ones. */
  batch: number
}

export interface PeerIncarnationsOptions {
  readonly clock: Clock
  readonly logger: Logger
  /** Default 10 s. */
  readonly writeEveryMs?: number
}

/**
 * Remembers the last boot of every other node, and how far its log had reached (peers.json). A node is refused if its
 * history lacks that boot, or if its log ended earlier: its directory was restored from an old copy, or belongs to
 * another node. So it may have forgotten a vote or an acknowledgement that was counted here. It is accepted again once
 * its history has a new rejoin mark, which shows that it came back without its former replicas and will not use their
 * ids any more.
 *
 * If two processes run on copies of one directory and claim to be the same node, the one that is connected stays as
 * long as it sends anything, whatever the history of the other one. Both copies have the same past, and only one may
 * act for the node.
 *
 * The file also has the records of recoveries from a lost majority. A node that one of them has given up is refused
 * until it has a rejoin mark from after that: its replicas belong to groups that were replaced.
 */
export class PeerIncarnations {
  readonly #files: Files
  readonly #clock: Clock
  readonly #writeEveryMs: number
  readonly #seen: Map<NodeId, Seen>
  #records: readonly RecoveryRecord[]
  #durableRecords: readonly RecoveryRecord[]
  #writing: Promise<void> = Promise.resolve()
  /** There are changes in memory that are not on disk. */
  #isUnwritten = false
  /** Null: no write is scheduled. */
  #cancelWrite: (() => void) | null = null
  #isClosed = false
  /** For each node, the time and boot of its last frame. */
  readonly #heard = new Map<NodeId, { readonly boot: IncarnationId; readonly atMs: number }>()
  /** For each node, another boot that tried to connect while one was connected, and since when. */
  readonly #claims = new Map<NodeId, { readonly boot: IncarnationId; readonly sinceMs: number }>()

  private constructor(
    files: Files,
    { clock, writeEveryMs = WRITE_EVERY_MS }: PeerIncarnationsOptions,
    seen: Map<NodeId, Seen>,
    records: readonly RecoveryRecord[] = [],
  ) {
    this.#files = files
    this.#clock = clock
    this.#writeEveryMs = writeEveryMs
    this.#seen = seen
    this.#records = records
    this.#durableRecords = records
  }

  /**
   * A damaged file is treated like a missing one. Until the other nodes have connected again, a node that was restored
   * from an old copy is not noticed; that is only worth a warning.
   */
  static async open(files: Files, options: PeerIncarnationsOptions): Promise<PeerIncarnations> {
    const bytes = await files.read(FILE)
    if (bytes === null) return new PeerIncarnations(files, options, new Map())
    const contents = decodeChecksummedJson(bytes)
    if (contents?.format !== FORMAT) {
      options.logger.log(
        'warn',
        `${FILE} is damaged and was created anew: until the other nodes have connected again, rolled-back disks of theirs go unnoticed`,
      )
      return new PeerIncarnations(files, options, new Map())
    }
    // The checksum shows that the content is as it was written here.
    const peers = contents.peers as ({ node: NodeId } & Seen)[]
    return new PeerIncarnations(
      files,
      options,
      new Map(peers.map(({ node, ...seen }) => [node, seen])),
      contents.recoveries as RecoveryRecord[] | undefined,
    )
  }

  /** Whether any other node has ever connected. */
  get hasKnownPeers(): boolean {
    return this.#seen.size > 0
  }

  get records(): readonly RecoveryRecord[] {
    return this.#records
  }

  get durableRecords(): readonly RecoveryRecord[] {
    return this.#durableRecords
  }

  /** The nodes that have ever connected, or were given up. */
  get peers(): readonly PeerInventory[] {
    const lost = this.#records.flatMap((record) => record.lost.map(({ node }) => node))
    const sinceMs = this.#clock.monotonicMs() - SILENT_MS_MAX
    return [...new Set([...this.#seen.keys(), ...lost])].map((node) => {
      const rejoins = this.#seen.get(node)?.rejoins ?? []
      const isHeard = (this.#heard.get(node)?.atMs ?? sinceMs) > sinceMs
      return { node, rejoins, isReachable: isHeard, isFenced: this.isFenced(node) }
    })
  }

  /** Keeps the record's lost nodes out from now on. Calls `done` when it is on disk, or that has failed. */
  keep(record: RecoveryRecord, done: () => void): void {
    if (!this.#records.some(({ atMs }) => atMs === record.atMs)) {
      this.#records = [...this.#records, record]
      this.#isUnwritten = true
    }
    this.#written().then(done, done)
  }

  /** Whether the node was given up since it was admitted. Check this for each frame: its session may still be open. */
  isFenced(node: NodeId): boolean {
    return this.#records.length > 0 && this.#isLost({ node, rejoins: this.#seen.get(node)?.rejoins ?? [] })
  }

  /**
   * A mark that the record lacks may be from while the survivors were down, and the node has had replicas of the old
   * groups since. So its time counts, too. That needs only the mark and the record, so all nodes decide alike.
   */
  #isLost({ node, rejoins }: NodeRejoins): boolean {
    return this.#records.some(({ atMs, lost }) => {
      const known = lost.find((each) => each.node === node)?.rejoins
      return known !== undefined && rejoins.every((mark) => known.includes(mark) || isMadeBefore(mark, atMs))
    })
  }

  /** The last known boot of that node. */
  bootOf(node: NodeId): IncarnationId | null {
    return this.#seen.get(node)?.boot ?? null
  }

  /**
   * Resolves once the boot is durably recorded. Rejects with PERMISSION_DENIED if the node must be kept out, and with
   * UNAVAILABLE as long as another boot of it may still be running.
   */
  async admit({ node, boot, history, rival = null }: PeerClaim): Promise<void> {
    if (this.#isLost({ node, rejoins: history.rejoins })) throw givenUp(node)
    if (rival !== null) this.#refuseSecond({ node, boot, rival })
    const known = this.#seen.get(node)
    if (known !== undefined) refuseOlder(known, { node, boot, history })
    const isNews = known?.boot !== boot || history.rejoins.some((mark) => !known.rejoins.includes(mark))
    if (isNews) {
      const rejoins = [...new Set([...(known?.rejoins ?? []), ...history.rejoins])]
      this.#seen.set(node, { boot, rejoins, batch: history.batches.at(-1)! })
      this.#isUnwritten = true
    }
    // Counts as a sign of life before the first frame: that may take as long as a node with a new identity needs.
    this.#heard.set(node, { boot, atMs: this.#clock.monotonicMs() })
    await this.#written()
  }

  /** Throws if the other boot is still running, or may be. */
  #refuseSecond({ node, boot, rival }: { node: NodeId; boot: IncarnationId; rival: IncarnationId }): void {
    const onFrame = this.#heard.get(node)
    const nowMs = this.#clock.monotonicMs()
    if (onFrame === undefined || onFrame.boot !== rival || nowMs - onFrame.atMs >= SILENT_MS_MAX) return
    const known = this.#claims.get(node)
    const claim = known?.boot === boot ? known : { boot, sinceMs: nowMs }
    this.#claims.set(node, claim)
    if (onFrame.atMs <= claim.sinceMs + LATE_MS_MAX) {
      throw new HoldfastError(
        'UNAVAILABLE',
        `node ${node} is still connected with an earlier start, and is accepted once that connection is silent`,
      )
    }
    throw new HoldfastError(
      'PERMISSION_DENIED',
      `node ${node} already runs in another process, which is connected here: of two processes on copies of a data directory the first one stays`,
    )
  }

  /**
   * Each frame of an accepted boot says up to which batch its log is synced. That is kept in memory at once and written
   * with the next scheduled write.
   */
  onFrame({ node, boot, batch }: { node: NodeId; boot: IncarnationId; batch: number }): void {
    this.#heard.set(node, { boot, atMs: this.#clock.monotonicMs() })
    const seen = this.#seen.get(node)
    if (seen === undefined || seen.boot !== boot || batch <= seen.batch) return
    seen.batch = batch
    this.#isUnwritten = true
    if (this.#isClosed) return
    this.#cancelWrite ??= this.#clock.setTimer(this.#writeEveryMs, () => {
      this.#cancelWrite = null
      // If this fails, the next write includes it.
      this.#written().catch(() => {})
    })
  }

  /** Writes what is not on disk yet, if possible. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#cancelWrite?.()
    await this.#written().catch(() => {})
  }

  /** Writes run one after another, so that an older state is never written last. */
  #written(): Promise<void> {
    this.#writing = this.#writing.catch(() => {}).then(() => this.#write())
    return this.#writing
  }

  async #write(): Promise<void> {
    if (!this.#isUnwritten) return
    this.#isUnwritten = false
    const peers = [...this.#seen].map(([node, seen]) => ({ node, ...seen }))
    const recoveries = this.#records
    try {
      await this.#files.replace(FILE, encodeChecksummedJson({ format: FORMAT, peers, recoveries }))
      this.#durableRecords = recoveries
    } catch (error) {
      this.#isUnwritten = true
      throw new HoldfastError('UNAVAILABLE', `the boot of a node can't be written down: ${String(error)}`, {
        cause: error,
      })
    }
  }
}

/** Throws PERMISSION_DENIED. */
function refuseOlder(known: Seen, { node, history: { boots, batches, rejoins } }: PeerClaim): void {
  const latest = rejoins.at(-1)
  if (latest !== undefined && !known.rejoins.includes(latest)) return
  const at = boots.indexOf(known.boot)
  if (at < 0) throw rejected(node, 'in a start that its data directory does not contain')
  // Compares the boot after the known one, not the current one: an old copy that is started often enough has many
  // batches too.
  const next = batches[at + 1]
  if (next === undefined || next > known.batch) return
  throw rejected(node, `with a log that reached batch ${known.batch}, but its next start was recorded in batch ${next}`)
}

export function givenUp(node: NodeId): HoldfastError {
  return new HoldfastError(
    'PERMISSION_DENIED',
    `node ${node} was given up as lost by \`holdfast recover\`, and its ranges have continued without it. Its data ` +
      'may have the only copy of writes that they lack. It is refused until it rejoins',
  )
}

function rejected(node: NodeId, how: string): HoldfastError {
  return new HoldfastError(
    'PERMISSION_DENIED',
    `node ${node} was seen here ${how}: its data directory was rolled back to ` +
      'an older copy, or replaced. It may have forgotten votes and acknowledged writes, so it is refused until it rejoins',
  )
}
