import { assert } from '../../common/base/assert.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Version } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Clock, Random } from '../../common/base/ports.js'
import type { Reply, ReplyError, Request, ServerHello } from '../../common/protocol/requests.js'
import type { Route } from '../../common/protocol/routes.js'
import type { Answer, Body, Call, CoreCallOptions, CallOwner, Ending, GetBody, Send } from '../calls/call.js'
import { Calls } from '../calls/calls.js'
import { deadlineError } from '../calls/expiry.js'
import { blames, react } from '../calls/reactions.js'
import { requestOf } from '../calls/requests.js'
import { TimerWheel } from '../../common/base/timer-wheel.js'
import type { ClientCoreOptions } from '../core-options.js'
import { errorOf } from '../errors.js'
import type { LinkOwner, NodeLink } from './link.js'
import { Links } from './links.js'
import { NodeFinder } from './node-finder.js'
import { type GetPart, restOf } from './parts.js'
import { pickLink, pickReplica } from './picker.js'
import { type Plan, planOf } from './plan.js'
import { type CachedRoute, RouteCache } from './route-cache.js'
import { RouteFinder, type RouteFinderPorts } from './route-finder.js'

const PAUSE_MS_MIN = 8
const PAUSE_MS_MAX = 100
/** Retries in a row without a pause: one after a new route, and one more if that leads to another. */
const REDIRECTS_MAX = 2
/** After this many pauses a route is looked up again, including the addresses of its nodes. */
const PAUSES_PER_ROUTE = 4
/** Between two such lookups for ranges without a leader. When a node dies there are many, and lookups slow their elections. */
const LEADERLESS_LOOKUP_MS = 500

/**
 * Routes every call: finds its range, chooses a node, handles the reply or retries. Calls are only queued at first; at
 * the end of the tick each link is flushed once, so that all requests of one tick to one node are sent in one message.
 */
export class Dispatcher implements CallOwner, LinkOwner {
  readonly #limits: Limits
  /**
   * An attempt that is unanswered for this long is repeated on another replica, even if its node answers other
   * requests.
   */
  readonly #patienceMs: number
  readonly #clock: Clock
  readonly #random: Random
  readonly wheel: TimerWheel
  readonly #calls: Calls
  readonly #finder: RouteFinder
  readonly #nodeFinder: NodeFinder
  readonly #routes = new RouteCache()
  readonly #links: Links
  #unflushed: NodeLink[] = []
  readonly #woken: Call[] = []
  #lastHello: ServerHello | null = null
  #leaderlessLookupAtMs = 0

  constructor(options: ClientCoreOptions) {
    const { clock, connector, defaultTimeoutMs, endpoints, limits, random } = options
    assert(endpoints.length > 0, 'a client has an endpoint')
    this.#limits = limits
    this.#patienceMs = 2 * limits.electionTicksMax * limits.tickMs
    this.#clock = clock
    this.#random = random
    this.wheel = new TimerWheel(clock)
    this.#calls = new Calls({
      limits,
      clock,
      wheel: this.wheel,
      session: options.newSessionId(),
      defaultTimeoutMs,
      isShared: options.isShared === true,
      go: (call) => this.#dispatch(call),
      wake: (calls) => this.#wake(calls),
      onCallDue: (call, nowMs) => this.onCallDue(call, nowMs),
    })
    const ask: RouteFinderPorts['ask'] = (body, ending) => this.start(body, { timeout: this.#patienceMs }, ending)
    this.#nodeFinder = new NodeFinder(clock, ask)
    this.#finder = new RouteFinder({
      cache: this.#routes,
      wheel: this.wheel,
      nowMs: () => clock.monotonicMs(),
      ask,
      routed: (call) => this.#dispatch(call),
    })
    this.#links = new Links(endpoints, { limits, connector, clock, random, wheel: this.wheel }, this)
  }

  get links(): Links {
    return this.#links
  }

  /** Highest version in any reply. */
  get seen(): Version {
    return this.#calls.seen
  }

  see(version: Version): void {
    this.#calls.see(version)
  }

  start(body: Body, options: CoreCallOptions, ending: Ending): void {
    this.#calls.start(body, options, ending)
  }

  close(): void {
    this.#calls.close()
    this.#links.close()
    this.wheel.close()
    this.#nodeFinder.stop()
  }

  // ---- routing ----

  #dispatch(call: Call): void {
    const { body } = call
    switch (body.kind) {
      case 'hello':
        this.#awaitHello(call)
        return
      case 'routes':
        this.#queueOrPause(call, this.#links.any(body.turn + call.tries))
        return
      case 'recover':
      case 'status':
        if (body.link.connectNow()) this.#queue(call, body.link)
        else this.#calls.fail(call, unreachable(body.link))
        return
      default:
        if (!this.#maybeHold(call)) this.#follow(call, planOf(call, body, this.#routes, this.#limits))
    }
  }

  /** Whether an earlier call must be sent or end first. */
  #maybeHold(call: Call): boolean {
    if (!this.#calls.order.holds(call)) return false
    call.state = 'held'
    this.wheel.arm(call, call.deadlineAtMs)
    return true
  }

  /** Sending a call wakes the next one. A loop instead of recursion, since there may be thousands. */
  #wake(calls: readonly Call[]): void {
    const isWaking = this.#woken.length > 0
    // No push(...calls): a function call can't take a hundred thousand arguments.
    for (const call of calls) this.#woken.push(call)
    if (isWaking) return
    for (const call of this.#woken) if (call.state === 'held') this.#dispatch(call)
    this.#woken.length = 0
  }

  #follow(call: Call, plan: Plan): void {
    switch (plan.kind) {
      case 'send':
        this.#sendTo(call, plan.route)
        return
      case 'part':
        this.#part(call, plan.parts)
        return
      case 'find':
        call.state = 'unrouted'
        this.wheel.arm(call, call.deadlineAtMs)
        this.#finder.wait(call, plan.key)
        return
      case 'refuse':
        this.#calls.fail(call, plan.error)
    }
  }

  #awaitHello(call: Call): void {
    if (this.#lastHello !== null && this.#links.hasOpen) {
      this.#calls.succeed(call, { kind: 'hello', hello: this.#lastHello })
      return
    }
    this.#links.connectAll()
    call.state = 'pausing'
    this.wheel.arm(call, Math.min(call.deadlineAtMs, this.#clock.monotonicMs() + PAUSE_MS_MAX))
  }

  /** Divides a get into one call per part; the given call becomes the first of them. */
  #part(call: Call, parts: readonly GetPart[]): void {
    const [first, ...more] = parts
    if (more.length > 0) call.ending.parted?.(more.length)
    if (call.body !== first!.body) call.disown()
    call.body = first!.body
    this.#sendTo(call, first!.route)
    for (const part of more) this.#sendTo(this.#calls.fork(call, part.body), part.route)
  }

  #sendTo(call: Call, route: CachedRoute): void {
    if (call.route !== route) {
      call.disown()
      // After a split the node that refused the old range may well lead the new one.
      call.refusedBy = null
    }
    call.route = route
    const ahead = this.#calls.order.ahead(call)
    const link = ahead?.route === route ? ahead.current!.link : null
    if (link !== null && link !== call.refusedBy && link.hasRoom) return this.#queue(call, link)
    const pick = call.isForAnyReplica ? pickReplica : pickLink
    this.#queueOrPause(call, pick(call, route, this.#links, this.#clock.monotonicMs()))
  }

  #queueOrPause(call: Call, link: NodeLink | null): void {
    if (link === null) this.#pause(call, 0)
    else this.#queue(call, link)
  }

  #queue(call: Call, link: NodeLink): void {
    this.wheel.arm(call, Math.min(call.deadlineAtMs, this.#clock.monotonicMs() + this.#patienceMs))
    const open = call.open.find((send) => send.link === link)
    if (open !== undefined) {
      // This node already has the request and will answer it: sending it twice on one connection is pointless.
      call.current = open
      call.state = 'sent'
      return
    }
    call.state = 'queued'
    call.current = { call, link, id: 0 }
    link.enqueue(call)
    if (call.places.length === 0) return
    const followers = this.#calls.order.left(call)
    if (followers.length > 0) this.#wake(followers)
  }

  // ---- events of links ----

  flushSoon(link: NodeLink): void {
    this.#unflushed.push(link)
    if (this.#unflushed.length === 1) this.#clock.defer(() => this.#flush())
  }

  #flush(): void {
    const links = this.#unflushed
    this.#unflushed = []
    for (const link of links) link.flush()
  }

  requestFor(call: Call, id: number): Request {
    assert(call.current !== null && call.state === 'queued', 'only what is queued is sent')
    call.state = 'sent'
    call.unanswered++
    call.open.push(call.current)
    return requestOf(call, this.#calls.stamp(call, id))
  }

  onHello(link: NodeLink, hello: ServerHello): HoldfastError | null {
    const refusal = this.#links.welcome(link, hello)
    if (refusal !== null) return refusal
    this.#calls.see(hello.version)
    this.#lastHello = hello
    this.#nodeFinder.askLater()
    this.#calls.helloCame({ kind: 'hello', hello })
    return null
  }

  onReply(send: Send, reply: Reply): void {
    const { call, link } = send
    this.#calls.see(reply.version)
    if (reply.kind === 'routes') this.#links.learn(reply.nodes)
    if (reply.kind === 'routes') this.#learnRoutes(reply.routes, link)
    if (reply.kind === 'error') this.#learnRoutes(reply.error.routes, link)
    this.#nodeFinder.askLater()
    if (call.isDone) {
      if (call.places.length > 0) this.#calls.answered(call, reply)
      return
    }
    if (!removeOpen(send)) return
    if (reply.kind === 'error') {
      this.#onRefusal(send, reply.error)
      return
    }
    // Only the leader executes requests, except reads that any replica may answer.
    if (call.route !== null && send === call.current && !call.isForAnyReplica) call.route.leader = link.node
    if (call.body.kind === 'get') this.#onRows(call, call.body, reply)
    else this.#calls.succeed(call, reply)
  }

  /** A node returns as many rows as fit into a message; the call continues with the rest of the keys. */
  #onRows(call: Call, body: GetBody, reply: Answer): void {
    const refusal = call.ending.keep?.(reply, body) ?? null
    if (refusal !== null) this.#calls.fail(call, refusal)
    else if (reply.kind === 'rows' && reply.rows.length < body.keys.length) {
      this.#part(call, [{ body: restOf(body, reply.rows.length), route: call.route! }])
    } else this.#calls.succeed(call, reply)
  }

  #learnRoutes(routes: readonly Route[], teller: NodeLink): void {
    this.#routes.learn(routes, teller.node)
    for (const { leader } of routes) {
      const link = leader === null ? null : this.#links.forNode(leader)
      if (link === undefined) this.#nodeFinder.askNow()
      else link?.hearOf()
    }
  }

  onDown(link: NodeLink, ended: { lost: readonly Send[]; unsent: readonly Call[] }): void {
    for (const send of ended.lost) removeOpen(send)
    // All nodes would say the same.
    if (link.lastError?.code === 'UNAUTHENTICATED') this.#calls.failAll(link.lastError)
    this.onSilent(link, { open: ended.lost, unsent: ended.unsent })
  }

  onSilent(link: NodeLink, ended: { open: readonly Send[]; unsent: readonly Call[] }): void {
    for (const send of ended.open) if (send.call.current === send) this.#elsewhere(send.call, link)
    for (const call of ended.unsent) this.#elsewhere(call, link)
  }

  // ---- retries ----

  onCallDue(call: Call, nowMs: number): void {
    if (nowMs >= call.deadlineAtMs) this.#calls.fail(call, deadlineError(call, this.#links.describe()))
    else if (call.state === 'pausing') this.#dispatch(call)
    else if (call.state === 'sent' || call.state === 'queued') this.#elsewhere(call, call.current!.link)
    else this.wheel.arm(call, call.deadlineAtMs)
  }

  /** The node does not answer, or the connection is lost: try another one. */
  #elsewhere(call: Call, link: NodeLink): void {
    if (call.isDone || call.state === 'pausing' || call.state === 'held') return
    call.lastError = unreachable(link)
    if (call.body.kind === 'status') {
      this.#calls.fail(call, call.lastError)
      return
    }
    call.refusedBy = link
    this.#again(call)
  }

  #onRefusal(send: Send, refusal: ReplyError): void {
    const { call, link } = send
    const error = errorOf(refusal, call)
    const reaction = react(send, refusal, () => this.#namesLeader(refusal, link))
    if (reaction.kind === 'fail') {
      this.#calls.fail(call, error)
      return
    }
    call.lastError = error
    if (send === call.current && blames(refusal)) call.refusedBy = link
    if (refusal.code === 'RANGE_MOVED' && refusal.routes.length === 0 && call.route !== null) {
      // Our route is wrong, and the node has no newer one: look it up again. A node with an older one just lags behind
      // us.
      this.#routes.forget(call.route)
    }
    switch (reaction.kind) {
      case 'restamp':
        this.#calls.restamp(call)
        if (send === call.current && call.state !== 'held') this.#again(call)
        return
      case 'follow':
        if (!this.#maybeHold(call)) this.#again(call)
        return
      case 'again':
        this.#again(call)
        return
      case 'pause':
        this.#pause(call, reaction.atLeastMs)
        return
      case 'wait':
    }
  }

  #namesLeader(refusal: ReplyError, refuser: NodeLink): boolean {
    const nowMs = this.#clock.monotonicMs()
    return refusal.routes.some(({ leader }) => {
      const link = leader === null ? undefined : this.#links.forNode(leader)
      return link !== undefined && link !== refuser && link.isUsable(nowMs)
    })
  }

  #again(call: Call): void {
    if (call.redirects >= REDIRECTS_MAX) {
      this.#pause(call, 0)
      return
    }
    call.redirects++
    call.tries++
    this.#dispatch(call)
  }

  /** Retries later, with exponential backoff and jitter. After the pause one new route may be followed at once. */
  #pause(call: Call, atLeastMs: number): void {
    const fullMs = Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** Math.min(call.pauses, 10))
    // The calls before it already pause.
    if (atLeastMs === 0 && this.#maybeHold(call)) return
    call.pauses++
    call.tries++
    call.redirects = REDIRECTS_MAX - 1
    if (call.pauses % PAUSES_PER_ROUTE === 0) this.#maybeForgetRoute(call)
    call.state = 'pausing'
    const pauseMs = Math.max(atLeastMs, fullMs * (0.5 + this.#random.next() / 2))
    this.wheel.arm(call, Math.min(call.deadlineAtMs, this.#clock.monotonicMs() + pauseMs))
  }

  #maybeForgetRoute({ route, lastError }: Call): void {
    if (route === null || !this.#routes.has(route)) return
    if (lastError?.code === 'NOT_LEADER') {
      const nowMs = this.#clock.monotonicMs()
      if (nowMs < this.#leaderlessLookupAtMs) return
      this.#leaderlessLookupAtMs = nowMs + LEADERLESS_LOOKUP_MS
    }
    this.#routes.forget(route)
  }
}

/** Returns false if the attempt is not open any more. */
function removeOpen(send: Send): boolean {
  const at = send.call.open.indexOf(send)
  if (at >= 0) send.call.open.splice(at, 1)
  return at >= 0
}

function unreachable(link: NodeLink): HoldfastError {
  return link.lastError ?? new HoldfastError('UNAVAILABLE', `${link.address} does not answer`)
}
