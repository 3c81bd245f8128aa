import { HoldfastError } from '../../common/base/errors.js'
import type { ClusterId, NodeId } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Clock, Random } from '../../common/base/ports.js'
import type { Reply, Request, ServerHello } from '../../common/protocol/requests.js'
import type { Call, Send } from '../calls/call.js'
import { WheelTimer, type TimerWheel } from '../../common/base/timer-wheel.js'
import type { ClientConnection, Connector } from '../../common/grpc/connector-port.js'

/**
 * A node that owes replies and has sent nothing for this long, one election timeout, is considered dead until it sends
 * something.
 */
export function silenceMsOf({ electionTicksMin, tickMs }: Pick<Limits, 'electionTicksMin' | 'tickMs'>): number {
  return electionTicksMin * tickMs
}
/** Timeout for opening a connection. */
const CONNECT_MS_MAX = 5_000
const RECONNECT_MS_MIN = 50
const RECONNECT_MS_MAX = 250
const REQUEST_ID_MAX = 0xffff_fffe

export interface LinkPorts {
  readonly limits: Limits
  readonly connector: Connector
  readonly clock: Clock
  readonly random: Random
  readonly wheel: TimerWheel
}

/** Receives the events of a link. `lost` and `open`: sent and not answered; `unsent`: only queued. */
export interface LinkOwner {
  /** Returns an error to refuse the node. */
  onHello(link: NodeLink, hello: ServerHello): HoldfastError | null
  onReply(send: Send, reply: Reply): void
  onDown(link: NodeLink, ended: { lost: readonly Send[]; unsent: readonly Call[] }): void
  onSilent(link: NodeLink, ended: { open: readonly Send[]; unsent: readonly Call[] }): void
  /** Called when a queued call is sent: creates its request. */
  requestFor(call: Call, id: number): Request
  /** Asks for a call of `flush` at the end of this tick. */
  flushSoon(link: NodeLink): void
}

/** The connection to one address: its queue, its unanswered requests, and whether the node is responsive. */
export class NodeLink extends WheelTimer {
  readonly address: string
  /** The node at this address; null until it has accepted a connection. */
  node: NodeId | null = null
  cluster: ClusterId | null = null
  state: 'idle' | 'connecting' | 'open' | 'closed' = 'idle'
  /** Why the last connection was lost, or could not be opened. */
  lastError: HoldfastError | null = null
  readonly #ports: LinkPorts
  readonly #owner: LinkOwner
  readonly #silenceMs: number
  #connection: ClientConnection | null = null
  /** Incremented for every connection, so that events of an abandoned one are ignored. */
  #attempt = 0
  #queued: Call[] = []
  readonly #open = new Map<number, Send>()
  /** How many of the queued and of the open requests are long polls. */
  #queuedPolls = 0
  #openPolls = 0
  /** Ids of cancelled requests that the node has not been notified of. */
  #cancelled: number[] = []
  #nextId = 1
  #silent = false
  /** Since when replies are outstanding without any data from the node. */
  #owedSinceMs = 0
  #connectingSinceMs = 0
  #failures = 0
  #closedAtMs = 0
  #retryAtMs = 0

  constructor(address: string, ports: LinkPorts, owner: LinkOwner) {
    super()
    this.address = address
    this.#ports = ports
    this.#owner = owner
    this.#silenceMs = silenceMsOf(ports.limits)
  }

  /** Requests that the node should answer without delay. */
  get #owed(): number {
    return this.#open.size - this.#openPolls
  }

  get openCount(): number {
    return this.#open.size
  }

  /**
   * Whether replies are outstanding and nothing arrived for one election timeout, or opening the connection takes that
   * long.
   */
  get isSilent(): boolean {
    return this.#silent
  }

  /** Whether a request sent now has a good chance to be answered. */
  isUsable(nowMs: number): boolean {
    if (this.#silent) return false
    if (this.state === 'closed' && nowMs < this.#retryAtMs) return false
    return this.hasRoom
  }

  /** Whether the limit of requests on one connection is not reached; the node would refuse more. */
  get hasRoom(): boolean {
    return this.#owed + this.#queued.length - this.#queuedPolls < this.#ports.limits.clientRequestsInFlightMax
  }

  /**
   * Another node named this one as a leader, so it is alive, and earlier failures (from before a restart) do not count.
   * Attempts to connect still keep the minimum interval.
   */
  hearOf(): void {
    if (this.state !== 'closed') return
    this.#failures = 0
    this.#retryAtMs = Math.min(this.#retryAtMs, this.#closedAtMs + RECONNECT_MS_MIN)
  }

  /**
   * Connects, unless it is connected or connecting, or failed a moment ago. Returns whether a connection is open or
   * opening.
   */
  maybeConnect(): boolean {
    if (this.state === 'open' || this.state === 'connecting') return true
    if (this.#ports.clock.monotonicMs() < this.#retryAtMs) return false
    return this.connectNow()
  }

  /** Connects even if the last attempt failed a moment ago. */
  connectNow(): boolean {
    if (this.state === 'open' || this.state === 'connecting') return true
    const { clock, connector, wheel } = this.#ports
    const nowMs = clock.monotonicMs()
    const attempt = ++this.#attempt
    this.state = 'connecting'
    this.#connectingSinceMs = nowMs
    wheel.arm(this, nowMs + this.#silenceMs)
    const isPresent = (): boolean => attempt === this.#attempt
    const connection = connector.connect(this.address, {
      onOpen: (hello) => isPresent() && this.#onOpen(hello),
      onReplies: (replies) => isPresent() && this.#onReplies(replies),
      onAlive: () => isPresent() && this.#onAlive(),
      onClose: (error) => isPresent() && this.#onClose(error),
    })
    if (!isPresent()) {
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
  cancel(send: Send): void {
    if (this.#open.get(send.id) !== send) return
    this.#cancelled.push(send.id)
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
    const wasOwed = this.#owed > 0
    const nowMs = this.#ports.clock.monotonicMs()
    for (const call of queued) {
      // The call ended or was moved to another node while it was queued. Or this process was paused past the deadline:
      // not sending it keeps the outcome certain.
      if (call.state !== 'queued' || call.current?.link !== this || call.deadlineAtMs <= nowMs) continue
      const id = this.#takeId()
      requests.push(this.#owner.requestFor(call, id))
      call.current.id = id
      this.#open.set(id, call.current)
      if (call.isLongPoll) this.#openPolls++
    }
    if (requests.length === 0) return
    if (!wasOwed && this.#owed > 0) this.#owe(nowMs)
    connection.send(requests)
  }

  override onDue(nowMs: number): void {
    if (this.state === 'connecting') this.#onConnectDue(nowMs)
    else if (this.state === 'open' && this.#owed > 0) this.#onOwedDue(nowMs)
  }

  close(): void {
    this.#ports.wheel.disarm(this)
    this.#attempt++
    this.state = 'closed'
    this.#connection?.close()
    this.#connection = null
    this.#queued = []
    this.#queuedPolls = 0
    this.#cancelled = []
    this.#open.clear()
    this.#openPolls = 0
  }

  #takeId(): number {
    do {
      this.#nextId = this.#nextId > REQUEST_ID_MAX ? 1 : this.#nextId + 1
    } while (this.#open.has(this.#nextId))
    return this.#nextId
  }

  #owe(nowMs: number): void {
    this.#owedSinceMs = nowMs
    if (this.slot === 0) this.#ports.wheel.arm(this, nowMs + this.#silenceMs)
  }

  #onOpen(hello: ServerHello): void {
    const refusal = this.#owner.onHello(this, hello)
    if (refusal !== null) {
      this.#onClose(refusal)
      return
    }
    this.#ports.wheel.disarm(this)
    this.state = 'open'
    this.#silent = false
    this.#failures = 0
    this.lastError = null
    this.flush()
  }

  #onReplies(replies: readonly Reply[]): void {
    this.#silent = false
    for (const reply of replies) {
      const send = this.#open.get(reply.id)
      if (send === undefined) continue
      this.#open.delete(reply.id)
      if (send.call.isLongPoll) this.#openPolls--
      this.#owner.onReply(send, reply)
    }
    if (this.#owed > 0) this.#owe(this.#ports.clock.monotonicMs())
  }

  /**
   * The node is alive, but its replies may be slow for other reasons (a range without a majority, a lagging replica).
   * No other reply can arrive as long as it gets no requests, so it gets another chance of the same length.
   */
  #onAlive(): void {
    if (!this.#silent || this.state !== 'open') return
    this.#silent = false
    if (this.#owed > 0) this.#owe(this.#ports.clock.monotonicMs())
  }

  #onClose(error: Error): void {
    const { clock, random, wheel } = this.#ports
    this.#attempt++
    this.#connection?.close()
    this.#connection = null
    this.state = 'closed'
    this.#silent = false
    this.lastError = asHoldfastError(error)
    this.#closedAtMs = clock.monotonicMs()
    const pauseMs = Math.min(RECONNECT_MS_MAX, RECONNECT_MS_MIN * 2 ** Math.min(this.#failures++, 10))
    this.#retryAtMs = this.#closedAtMs + pauseMs * (0.5 + random.next() / 2)
    wheel.disarm(this)
    const lost = [...this.#open.values()]
    this.#open.clear()
    this.#openPolls = 0
    this.#cancelled = []
    this.#owner.onDown(this, { lost, unsent: this.#takeQueued() })
  }

  #onConnectDue(nowMs: number): void {
    const waitedMs = nowMs - this.#connectingSinceMs
    if (waitedMs >= CONNECT_MS_MAX) {
      this.#onClose(new HoldfastError('UNAVAILABLE', `${this.address} did not answer within ${CONNECT_MS_MAX} ms`))
      return
    }
    this.#ports.wheel.arm(this, this.#connectingSinceMs + CONNECT_MS_MAX)
    this.#becomeSilent()
  }

  #onOwedDue(nowMs: number): void {
    const dueMs = this.#owedSinceMs + this.#silenceMs
    if (nowMs < dueMs) this.#ports.wheel.arm(this, dueMs)
    else this.#becomeSilent()
  }

  #becomeSilent(): void {
    if (this.#silent) return
    this.#silent = true
    this.#owner.onSilent(this, { open: [...this.#open.values()], unsent: this.#takeQueued() })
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
