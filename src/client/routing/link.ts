import { backoffMs } from '../../common/base/backoff.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { ClusterId, NodeId } from '../../common/base/ids.js'
import { InFlightMap } from '../../common/base/in-flight-map.js'
import type { Limits } from '../../common/base/limits.js'
import type { Clock, Logger, Random } from '../../common/base/ports.js'
import { type HashedTimerWheel, WheelTimer } from '../../common/base/timer-wheel.js'
import type { ClientConnection, Connector } from '../../common/grpc/connector-port.js'
import type { Reply, Request, ServerHello } from '../../common/protocol/requests.js'
import type { Attempt, Call, CallLink } from '../calls/call.js'

/** How long a node with outstanding requests may send nothing before the client avoids it: one election timeout. */
export function silenceMsOf({ electionTicksMin, tickMs }: Pick<Limits, 'electionTicksMin' | 'tickMs'>): number {
  return electionTicksMin * tickMs
}
/** Timeout for opening a connection. */
const CONNECT_MS_MAX = 5_000
/** How long a failed connection attempt counts as evidence that the node is down. */
const FAILURE_TTL_MS = 1_000
const RECONNECT_BACKOFF = { initialMs: 50, maxMs: 250 }
const REQUEST_ID_MAX = 0xffff_fffe

export interface NodeLinkDeps {
  readonly limits: Limits
  readonly connector: Connector
  readonly clock: Clock
  readonly logger: Logger
  readonly random: Random
  readonly wheel: HashedTimerWheel
}

/**
 * Receives the events of a link. `lost` and `inFlight` attempts were sent but not answered; `unsent` calls were only
 * queued.
 */
export interface LinkOwner {
  /** Called with the node's first message, which identifies it. Returns an error to reject the node. */
  onHello(link: NodeLink, hello: ServerHello): HoldfastError | null
  onReply(attempt: Attempt, reply: Reply): void
  onDown(link: NodeLink, ended: { lost: readonly Attempt[]; unsent: readonly Call[] }): void
  onSilent(link: NodeLink, ended: { inFlight: readonly Attempt[]; unsent: readonly Call[] }): void
  /** Called when a queued call is sent: creates its request. */
  requestFor(call: Call, id: number): Request
  /** Asks for a call of `flush` at the end of this tick. */
  flushSoon(link: NodeLink): void
}

/**
 * A client's connection to one node address, which is reopened on demand. The link batches queued calls, and matches
 * replies to requests. If replies are due but the node sends nothing for an election timeout, the link is marked silent,
 * and its calls fail over to other nodes.
 */
export class NodeLink extends WheelTimer implements CallLink {
  readonly address: string
  /** The node at this address; null until it has accepted a connection. */
  node: NodeId | null = null
  cluster: ClusterId | null = null
  state: 'idle' | 'connecting' | 'open' | 'closed' = 'idle'
  /** Why the last connection was lost, or could not be opened. */
  lastError: HoldfastError | null = null
  readonly #deps: NodeLinkDeps
  readonly #owner: LinkOwner
  readonly #silenceMs: number
  #connection: ClientConnection | null = null
  /** Incremented for every connection, so that events of an abandoned one are ignored. */
  #connectionId = 0
  #queued: Call[] = []
  readonly #inFlight = new InFlightMap<number, Attempt>()
  /** How many of the queued and in-flight requests are long polls. */
  #queuedPolls = 0
  #inFlightPolls = 0
  /** Ids of cancelled requests that the node has not been notified of. */
  #cancelled: number[] = []
  #nextId = 1
  #silent = false
  /** Since when replies are outstanding without any data from the node. */
  #waitingSinceMs = 0
  /** When a frame was last reported to be crossing a slow network. */
  #progressAtMs = Number.NEGATIVE_INFINITY
  #lastAnsweredId = 0
  #connectingSinceMs = 0
  #failures = 0
  /** Whether the last connection had opened before it ended. */
  #wasOpen = false
  #closedAtMs = 0
  #retryAtMs = 0
  /** Since when the node has been silent or disconnected, or null while it answers. */
  #failingSinceMs: number | null = null
  #leaderHintAtMs = Number.NEGATIVE_INFINITY

  constructor(address: string, deps: NodeLinkDeps, owner: LinkOwner) {
    super()
    this.address = address
    this.#deps = deps
    this.#owner = owner
    this.#silenceMs = silenceMsOf(deps.limits)
  }

  /** The number of in-flight requests that the node should answer promptly, which excludes long polls. */
  get #expectedReplies(): number {
    return this.#inFlight.size - this.#inFlightPolls
  }

  get openCount(): number {
    return this.#inFlight.size
  }

  /**
   * Whether replies are outstanding and nothing arrived for one election timeout, or opening the connection takes that
   * long.
   */
  get isSilent(): boolean {
    return this.#silent
  }

  isInTransit({ id }: Attempt, nowMs: number): boolean {
    // Once a later request has been answered, the network no longer explains the delay.
    return id > this.#lastAnsweredId && nowMs - this.#progressAtMs < this.#silenceMs
  }

  /** Whether an attempt to connect has just failed, or is overdue. */
  isUnreachable(nowMs: number): boolean {
    if (this.state === 'open') return false
    return this.#silent || (this.lastError !== null && nowMs - this.#closedAtMs < FAILURE_TTL_MS)
  }

  /** Like `isUnreachable`, but a lost connection does not count until opening another has failed. */
  cannotConnect(nowMs: number): boolean {
    return this.isUnreachable(nowMs) && (this.#silent || !this.#wasOpen)
  }

  /**
   * Whether other nodes still name this one as a leader, although it has not answered this client for longer than they
   * would take to replace a dead one.
   */
  get isPartitioned(): boolean {
    if (this.#failingSinceMs === null) return false
    const { clock, limits } = this.#deps
    const electionMs = limits.electionTicksMax * limits.tickMs
    const isHintRecent = clock.monotonicMs() - this.#leaderHintAtMs < electionMs
    return isHintRecent && this.#leaderHintAtMs - this.#failingSinceMs > electionMs
  }

  /** Whether a request sent now has a good chance to be answered. */
  isUsable(nowMs: number): boolean {
    if (this.#silent) return false
    if (this.state === 'closed' && nowMs < this.#retryAtMs) return false
    return this.hasCapacity
  }

  /** Whether the connection is below its request limit, above which the node would reject requests. */
  get hasCapacity(): boolean {
    return this.#expectedReplies + this.#queued.length - this.#queuedPolls < this.#deps.limits.clientRequestsInFlightMax
  }

  /**
   * Called when another node names this one as a leader. It is evidently alive, so earlier failures no longer count.
   * Connection attempts still keep the minimum interval.
   */
  onLeaderHint(): void {
    this.#leaderHintAtMs = this.#deps.clock.monotonicMs()
    if (this.state !== 'closed') return
    this.#failures = 0
    this.#retryAtMs = Math.min(this.#retryAtMs, this.#closedAtMs + RECONNECT_BACKOFF.initialMs)
  }

  /**
   * Connects, unless it is connected or connecting, or failed a moment ago. Returns whether a connection is open or
   * opening.
   */
  maybeConnect(): boolean {
    if (this.state === 'open' || this.state === 'connecting') return true
    if (this.#deps.clock.monotonicMs() < this.#retryAtMs) return false
    return this.connectNow()
  }

  /** Connects even if the last attempt failed a moment ago. */
  connectNow(): boolean {
    if (this.state === 'open' || this.state === 'connecting') return true
    const { clock, connector, wheel } = this.#deps
    const nowMs = clock.monotonicMs()
    const connectionId = ++this.#connectionId
    this.state = 'connecting'
    this.#connectingSinceMs = nowMs
    wheel.arm(this, nowMs + this.#silenceMs)
    const isCurrent = (): boolean => connectionId === this.#connectionId
    const connection = connector.connect(this.address, {
      onOpen: (hello) => isCurrent() && this.#onOpen(hello),
      onReplies: (replies) => isCurrent() && this.#onReplies(replies),
      onAlive: () => isCurrent() && this.#onAlive(),
      onProgress: () => isCurrent() && this.#onProgress(),
      onClose: (error) => isCurrent() && this.#onClose(error),
    })
    // The connector may have reported a failure synchronously.
    if (!isCurrent()) {
      connection.close()
      return false
    }
    this.#connection = connection
    this.flush()
    return true
  }

  /** Queues the call; it is sent at the end of this tick, or when the connection opens. */
  enqueue(call: Call): void {
    this.#queued.push(call)
    if (call.isLongPoll) this.#queuedPolls++
    if (this.state === 'open') {
      if (this.#queued.length === 1) this.#owner.flushSoon(this)
    } else this.maybeConnect()
  }

  /** The reply is not needed any more. The node is notified, so that it can stop; it still sends a reply. */
  cancel(attempt: Attempt): void {
    if (this.#inFlight.get(attempt.id) !== attempt) return
    this.#cancelled.push(attempt.id)
    if (this.#cancelled.length === 1) this.#owner.flushSoon(this)
  }

  flush(): void {
    const connection = this.#connection
    if (this.state !== 'open' || connection === null) return
    if (this.#queued.length > 0) this.#sendQueued(connection)
    if (this.#cancelled.length === 0) return
    connection.cancel(this.#cancelled)
    this.#cancelled = []
  }

  #sendQueued(connection: ClientConnection): void {
    const queued = this.#queued
    this.#queued = []
    this.#queuedPolls = 0
    const requests: Request[] = []
    const wasWaiting = this.#expectedReplies > 0
    const nowMs = this.#deps.clock.monotonicMs()
    for (const call of queued) {
      // Skip a call that ended or moved to another node while it was queued. Also skip one whose deadline has passed:
      // it is about to time out, and sending a write now would make its outcome unknown.
      if (call.state !== 'queued' || call.current?.link !== this || call.deadlineAtMs <= nowMs) continue
      const id = this.#takeId()
      requests.push(this.#owner.requestFor(call, id))
      call.current.id = id
      this.#inFlight.set(id, call.current)
      if (call.isLongPoll) this.#inFlightPolls++
    }
    if (requests.length === 0) return
    if (!wasWaiting && this.#expectedReplies > 0) this.#restartSilenceTimer(nowMs)
    connection.send(requests)
  }

  override onDue(nowMs: number): void {
    if (this.state === 'connecting') this.#onConnectDue(nowMs)
    else if (this.state === 'open' && this.#expectedReplies > 0) this.#onSilenceDue(nowMs)
  }

  close(): void {
    this.#deps.wheel.disarm(this)
    this.#connectionId++
    this.state = 'closed'
    this.#connection?.close()
    this.#connection = null
    this.#queued = []
    this.#queuedPolls = 0
    this.#cancelled = []
    this.#inFlight.clear()
    this.#inFlightPolls = 0
  }

  #takeId(): number {
    do {
      this.#nextId = this.#nextId > REQUEST_ID_MAX ? 1 : this.#nextId + 1
    } while (this.#inFlight.has(this.#nextId))
    return this.#nextId
  }

  #restartSilenceTimer(nowMs: number): void {
    this.#waitingSinceMs = nowMs
    // Slot 0 means that the timer is not armed. An armed timer is left to fire, and `#onSilenceDue` then re-arms it.
    if (this.slot === 0) this.#deps.wheel.arm(this, nowMs + this.#silenceMs)
  }

  #onOpen(hello: ServerHello): void {
    const rejection = this.#owner.onHello(this, hello)
    if (rejection !== null) {
      this.#onClose(rejection)
      return
    }
    this.#deps.wheel.disarm(this)
    this.#deps.logger.log('debug', 'connected to a node', { address: this.address, node: hello.node })
    this.state = 'open'
    this.#markResponsive()
    this.#failures = 0
    this.lastError = null
    this.flush()
  }

  #onReplies(replies: readonly Reply[]): void {
    this.#markResponsive()
    for (const reply of replies) {
      const attempt = this.#inFlight.get(reply.id)
      if (attempt === undefined) continue
      this.#inFlight.delete(reply.id)
      this.#lastAnsweredId = reply.id
      if (attempt.call.isLongPoll) this.#inFlightPolls--
      this.#owner.onReply(attempt, reply)
    }
    if (this.#expectedReplies > 0) this.#restartSilenceTimer(this.#deps.clock.monotonicMs())
  }

  /**
   * Clears the silent mark when a keepalive arrives. The node is evidently running, and its replies are late for
   * another reason, such as a range without a quorum. Waiting for a reply instead could take forever, because the
   * client avoids sending requests to a silent node.
   */
  #onAlive(): void {
    if (!this.#silent || this.state !== 'open') return
    this.#markResponsive()
    if (this.#expectedReplies > 0) this.#restartSilenceTimer(this.#deps.clock.monotonicMs())
  }

  /** A slow transfer is not silence. Failing over would send copies of the requests through the same bottleneck. */
  #onProgress(): void {
    this.#progressAtMs = this.#deps.clock.monotonicMs()
    this.#waitingSinceMs = this.#progressAtMs
    this.#onAlive()
  }

  #onClose(error: Error): void {
    const { clock, logger, random, wheel } = this.#deps
    const fields = { address: this.address, reason: error.message }
    this.#wasOpen = this.state === 'open'
    if (this.state === 'open') logger.log('warn', 'lost the connection to a node', fields)
    else logger.log('debug', 'could not connect to a node', fields)
    this.#connectionId++
    this.#connection?.close()
    this.#connection = null
    this.state = 'closed'
    this.#silent = false
    this.lastError = asHoldfastError(error)
    this.#closedAtMs = clock.monotonicMs()
    this.#failingSinceMs ??= this.#closedAtMs
    this.#retryAtMs = this.#closedAtMs + backoffMs(random, this.#failures, RECONNECT_BACKOFF)
    this.#failures++
    wheel.disarm(this)
    const lost = this.#inFlight.values()
    this.#inFlight.clear()
    this.#inFlightPolls = 0
    this.#cancelled = []
    this.#owner.onDown(this, { lost, unsent: this.#takeQueued() })
  }

  /** Fires twice for a slow connection attempt: first to move its calls to other nodes, and later to give up. */
  #onConnectDue(nowMs: number): void {
    const waitedMs = nowMs - this.#connectingSinceMs
    if (waitedMs >= CONNECT_MS_MAX) {
      this.#onClose(new HoldfastError('UNAVAILABLE', `${this.address} did not answer within ${CONNECT_MS_MAX} ms`))
      return
    }
    this.#deps.wheel.arm(this, this.#connectingSinceMs + CONNECT_MS_MAX)
    this.#becomeSilent()
  }

  #onSilenceDue(nowMs: number): void {
    const dueMs = this.#waitingSinceMs + this.#silenceMs
    if (nowMs < dueMs) this.#deps.wheel.arm(this, dueMs)
    else this.#becomeSilent()
  }

  #markResponsive(): void {
    this.#silent = false
    this.#failingSinceMs = null
  }

  #becomeSilent(): void {
    if (this.#silent) return
    this.#silent = true
    this.#failingSinceMs ??= this.#deps.clock.monotonicMs() - this.#silenceMs
    this.#owner.onSilent(this, { inFlight: this.#inFlight.values(), unsent: this.#takeQueued() })
  }

  #takeQueued(): Call[] {
    const queued = this.#queued.filter((call) => call.state === 'queued' && call.current?.link === this)
    this.#queued = []
    this.#queuedPolls = 0
    return queued
  }
}

function asHoldfastError(error: Error): HoldfastError {
  if (error instanceof HoldfastError) return error
  return new HoldfastError('UNAVAILABLE', error.message, { cause: error })
}
