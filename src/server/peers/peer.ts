import { assert } from '../../common/base/assert.js'
import type { NodeInfo } from '../../common/base/descriptor.js'
import type { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId } from '../../common/base/ids.js'
import type { Clock, Random } from '../../common/base/ports.js'
import type { Dialer } from '../../common/grpc/dialer.js'
import type { Channel } from '../../common/protocol/generated/peer.js'
import type { PeerMessage, SnapshotMessage } from '../../store/replicas/ports.js'
import { PeerChannel } from './peer-channel.js'
import { encodePeerMessages, type FrameHeader } from './peer-frames.js'
import type { PeerIdentity } from './peer-types.js'
import type { ProblemLog } from './problem-log.js'

/** A batch of messages smaller than this is sent as one frame on the control channel. */
const SMALL_BATCH_BYTES = 64 * 1024
/** New messages are dropped while a channel has this many unsent bytes. */
const CONTROL_UNSENT_BYTES_MAX = 4 * 1024 * 1024
const APPENDS_UNSENT_BYTES_MAX = 16 * 1024 * 1024
/** A chunk is requested only after the previous one has arrived, so at most one per snapshot is queued. */
const SNAPSHOTS_UNSENT_BYTES_MAX = 8 * 1024 * 1024

/**
 * The append and snapshot channels are opened this long after the control channel, because a node that has just started
 * has more urgent work. Until then, appends use the control channel, and snapshot messages are dropped and retried.
 */
const BULK_CHANNELS_DELAY_MS = 1_000

/**
 * The sending side of the link to one other node. It owns the control, append and snapshot channels, and picks one for
 * each message so that large data does not delay elections and acknowledgements.
 */
export class Peer {
  readonly info: NodeInfo
  readonly #identity: PeerIdentity
  readonly #header: () => FrameHeader
  readonly #control: PeerChannel
  readonly #appends: PeerChannel
  readonly #snapshots: PeerChannel
  #cancelTimer: () => void = () => {}

  constructor(options: {
    info: NodeInfo
    identity: PeerIdentity
    /** Returns the latest incarnation (run of the peer's process) that this node has seen. */
    lastSeen: () => IncarnationId | null
    /** Returns the number of this node's last synced WAL batch, from which the peer can detect a rolled-back disk. */
    lastBatch: () => number
    dialer: Dialer
    clock: Clock
    random: Random
    problems: ProblemLog
    onUp: () => void
    onDown: () => void
    onRejected: (error: HoldfastError) => void
  }) {
    this.info = options.info
    this.#identity = options.identity
    const { info, identity, lastSeen, lastBatch, clock, random, problems } = options
    // The header is evaluated for each frame, so that it names the latest synced WAL batch.
    this.#header = () => ({ wallMs: clock.wallMs(), batch: lastBatch() })
    const isControlUp = (): boolean => this.#control.isUp
    const channel = (
      kind: Channel,
      unsentBytesMax: number,
      { onUp = () => {}, onDown = () => {}, mayDial = isControlUp },
    ): PeerChannel => {
      const subject = `session to node ${info.node} (${kind})`
      const events = {
        onUp: () => {
          problems.maybeLog(subject, null)
          onUp()
        },
        onProblem: (problem: string) => void problems.maybeLog(subject, problem),
        onDown,
        onRejected: options.onRejected,
      }
      return new PeerChannel({
        kind,
        identity,
        peer: info,
        lastSeen,
        header: this.#header,
        dialer: options.dialer,
        clock,
        random,
        unsentBytesMax,
        events,
        mayDial,
      })
    }
    // The other channels are dialled only once the control channel is up, so a node that is down costs one connection
    // attempt at a time.
    const onUp = (): void => {
      this.#cancelTimer()
      this.#cancelTimer = clock.setTimer(BULK_CHANNELS_DELAY_MS, () => {
        this.#appends.wake()
        this.#snapshots.wake()
      })
      options.onUp()
    }
    const { onDown } = options
    this.#control = channel('control', CONTROL_UNSENT_BYTES_MAX, { onUp, onDown, mayDial: () => true })
    // Losing the append channel does not mark the node as down. Raft resends the lost appends after the next rejection.
    this.#appends = channel('appends', APPENDS_UNSENT_BYTES_MAX, {})
    this.#snapshots = channel('snapshots', SNAPSHOTS_UNSENT_BYTES_MAX, {})
  }

  get isConnected(): boolean {
    return this.#control.isUp
  }

  get connections(): number {
    return this.#channels.filter(({ isUp }) => isUp).length
  }

  get unsentBytes(): number {
    return this.#channels.reduce((sum, { unsentBytes }) => sum + unsentBytes, 0)
  }

  get #channels(): readonly PeerChannel[] {
    return [this.#control, this.#appends, this.#snapshots]
  }

  send(all: readonly PeerMessage[]): void {
    if (!this.#control.isUp) return
    const header = this.#header()
    const messages = this.#sendSnapshots(all, header)
    if (messages.length === 0) return
    const { bytes, appends } = this.#measure(messages)
    // Small appends normally use the control channel. But while earlier appends are in flight on the append channel,
    // later ones must follow them there. Otherwise they could arrive first, and the follower would see a gap in its
    // log.
    const useAppendChannel =
      appends > 0 && this.#appends.isUp && (bytes >= SMALL_BATCH_BYTES || !this.#appends.isDrained)
    if (!useAppendChannel) {
      this.#control.maybeSend(encodePeerMessages(messages, header))
      return
    }
    const large = messages.filter(hasEntries)
    this.#appends.maybeSend(encodePeerMessages(large, header))
    if (large.length === messages.length) return
    const rest = messages.filter((message) => !hasEntries(message))
    this.#control.maybeSend(encodePeerMessages(rest, header))
  }

  /**
   * Sends the snapshot messages and returns the rest. Snapshots never fall back to another channel; a dropped message
   * is requested again.
   */
  #sendSnapshots(messages: readonly PeerMessage[], header: FrameHeader): readonly PeerMessage[] {
    const snapshots = messages.filter(isSnapshotMessage)
    if (snapshots.length === 0) return messages
    this.#snapshots.maybeSend(encodePeerMessages(snapshots, header))
    return messages.filter((message) => !isSnapshotMessage(message))
  }

  /** Signals that the node is probably reachable, so that it is dialled without waiting for the backoff. */
  wake(): void {
    this.#control.wake()
  }

  close(): void {
    this.#cancelTimer()
    for (const channel of this.#channels) channel.close()
  }

  /** Estimates the encoded size, at 40 bytes per message plus payloads, and counts the appends that carry entries. */
  #measure(messages: readonly PeerMessage[]): { bytes: number; appends: number } {
    let bytes = 0
    let appends = 0
    for (const message of messages) {
      if ('incarnation' in message) {
        const own = message.incarnation === this.#identity.incarnation
        assert(own, 'a message belongs to another incarnation', message.incarnation, this.#identity.incarnation)
      }
      bytes += 40
      if (!hasEntries(message)) continue
      appends++
      for (const entry of message.entries) bytes += entry.payload.length
    }
    return { bytes, appends }
  }
}

function hasEntries(message: PeerMessage): message is Extract<PeerMessage, { type: 'append' }> {
  return message.type === 'append' && message.entries.length > 0
}

const snapshotTypes: readonly string[] = [
  'snapshotOffer',
  'snapshotPull',
  'snapshotChunk',
  'snapshotRejected',
] satisfies SnapshotMessage['type'][]

function isSnapshotMessage(message: PeerMessage): message is SnapshotMessage {
  return snapshotTypes.includes(message.type)
}
