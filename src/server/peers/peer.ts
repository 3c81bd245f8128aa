import { assert } from '../../common/base/assert.js'
import type { NodeInfo } from '../../common/base/descriptor.js'
import type { HoldfastError } from '../../common/base/errors.js'
import type { IncarnationId } from '../../common/base/ids.js'
import type { Clock, Random } from '../../common/base/ports.js'
import type { Dialer } from '../../common/grpc/dialer.js'
import type { Channel } from '../../common/protocol/generated/peer.js'
import type { PeerMessage } from '../../store/replicas/base/ports.js'
import { isLarge, payloadBytes } from './in-flight-messages.js'
import { PeerChannel } from './peer-channel.js'
import type { PeerIdentity } from './peer-types.js'
import type { ProblemLog } from './problem-log.js'

/** A batch of appends smaller than this may use the control channel. */
const SMALL_BATCH_BYTES = 64 * 1024
/** The approximate encoded size of an append without its payloads. */
const APPEND_OVERHEAD_BYTES = 40
/** New messages are dropped while a channel has this many unsent bytes. */
const CONTROL_UNSENT_BYTES_MAX = 4 * 1024 * 1024
const APPENDS_UNSENT_BYTES_MAX = 16 * 1024 * 1024
/** A chunk is requested only after the previous one has arrived, so at most one per snapshot is queued. */
const SNAPSHOTS_UNSENT_BYTES_MAX = 8 * 1024 * 1024

/**
 * The append and snapshot channels are opened this long after the control channel, because a node that has just started
 * has more urgent work. A message that needs them earlier opens them, and is dropped and retried.
 */
const BULK_CHANNELS_DELAY_MS = 1_000

/**
 * The sending side of the link to one other node. It owns the control, append and snapshot channels, and picks one for
 * each message so that large data does not delay elections and acknowledgements.
 */
export class Peer {
  readonly info: NodeInfo
  readonly #identity: PeerIdentity
  readonly #control: PeerChannel
  readonly #appends: PeerChannel
  readonly #snapshots: PeerChannel
  /** Null unless the append and snapshot channels are waiting to be opened. */
  #cancelDelay: (() => void) | null = null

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
    const header = () => ({ wallMs: clock.wallMs(), batch: lastBatch() })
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
        header,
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
      this.#cancelDelay = clock.setTimer(BULK_CHANNELS_DELAY_MS, () => this.#openBulkChannels())
      options.onUp()
    }
    const onDown = (): void => {
      this.#closeBulkChannels()
      options.onDown()
    }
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
    let messages = this.#divert(all, isRecoveryData, this.#snapshots)
    // Small appends normally use the control channel. But while earlier appends are in flight on the append channel,
    // later ones, even empty ones, must follow them there. Otherwise they could arrive first, and the follower would
    // see a gap in its log.
    if (this.#appendBytes(messages) >= SMALL_BATCH_BYTES || (this.#appends.isUp && !this.#appends.isDrained))
      messages = this.#divert(messages, isAppend, this.#appends)
    this.#control.maybeSend(messages)
  }

  /**
   * Sends the matching messages on a bulk channel and returns the rest. They never fall back to the control channel,
   * because on a slow link they would hold up its pings until the peer is declared dead.
   */
  #divert(
    messages: readonly PeerMessage[],
    matches: (message: PeerMessage) => boolean,
    channel: PeerChannel,
  ): readonly PeerMessage[] {
    if (!messages.some(matches)) return messages
    if (this.#cancelDelay !== null) this.#openBulkChannels()
    channel.maybeSend(messages.filter(matches))
    return messages.filter((message) => !matches(message))
  }

  #openBulkChannels(): void {
    this.#endDelay()
    this.#appends.wake()
    this.#snapshots.wake()
  }

  #closeBulkChannels(): void {
    this.#endDelay()
    this.#appends.close()
    this.#snapshots.close()
  }

  #endDelay(): void {
    this.#cancelDelay?.()
    this.#cancelDelay = null
  }

  /** Signals that the node is probably reachable, so that it is dialled without waiting for the backoff. */
  wake(): void {
    this.#control.wake()
  }

  close(): void {
    this.#control.close()
    this.#closeBulkChannels()
  }

  /** Estimates the encoded size of the appends among the messages. */
  #appendBytes(messages: readonly PeerMessage[]): number {
    let bytes = 0
    for (const message of messages) {
      if ('incarnation' in message) {
        const own = message.incarnation === this.#identity.incarnation
        assert(own, 'a message belongs to another incarnation', message.incarnation, this.#identity.incarnation)
      }
      if (isAppend(message)) bytes += APPEND_OVERHEAD_BYTES + payloadBytes(message)
    }
    return bytes
  }
}

function isAppend({ type }: PeerMessage): boolean {
  return type === 'append'
}

/**
 * Whether a message is a snapshot chunk or a large reply to a repair. Offers and pulls are not included, because they
 * would time out behind the chunks of other snapshots.
 */
function isRecoveryData(message: PeerMessage): boolean {
  return message.type === 'snapshotChunk' || (!isAppend(message) && isLarge(message))
}
