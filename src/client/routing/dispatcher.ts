import { assert } from '../../common/base/assert.js'
import { backoffMs } from '../../common/base/backoff.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Version } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import { type Clock, type Random, silentLogger } from '../../common/base/ports.js'
import { HashedTimerWheel } from '../../common/base/timer-wheel.js'
import type { Reply, ReplyError, Request, ServerHello } from '../../common/protocol/requests.js'
import type { Route } from '../../common/protocol/routes.js'
import type {
  Attempt,
  Call,
  CallBody,
  CallLink,
  CallOwner,
  CallResult,
  Completion,
  CoreCallOptions,
  GetBody,
} from '../calls/call.js'
import { CallTracker } from '../calls/call-tracker.js'
import { ClusterTime } from '../calls/cluster-time.js'
import { deadlineError } from '../calls/deadline-error.js'
import type { OpeningWatches } from '../calls/opening-watches.js'
import { requestOf } from '../calls/requests.js'
import { decideRetry, shouldAvoidNode } from '../calls/retry-policy.js'
import type { ClientCoreOptions } from '../core-options.js'
import { errorOf } from '../errors.js'
import { CommitCoordinator, type CommitCoordinatorDeps } from '../transactions/commit-coordinator.js'
import { ContentionQueue } from '../transactions/contention-queue.js'
import { type GetPart, restOf } from './get-parts.js'
import type { LinkOwner, NodeLink } from './link.js'
import { LinkPool } from './link-pool.js'
import { NodeDiscovery } from './node-discovery.js'
import { OutageDetector } from './outage-detector.js'
import { pickLink, pickReplica } from './picker.js'
import { planOf, type RoutingPlan } from './plan.js'
import { type CachedRoute, isSameRoute, RouteCache } from './route-cache.js'
import { RouteFinder, type RouteFinderDeps } from './route-finder.js'

const BACKOFF = { initialMs: 8, maxMs: 100 }
/**
 * How many times in a row a call may be retried without backoff, for example to follow a new route and then a leader
 * hint.
 */
const REDIRECTS_MAX = 2
/** After this many backoffs, the route and the addresses of its nodes are looked up again. */
const BACKOFFS_PER_LOOKUP = 4
/**
 * The minimum interval between route lookups caused by NOT_LEADER. A node failure leaves many ranges without a leader,
 * and a lookup for each of them would slow their elections.
 */
const LEADERLESS_LOOKUP_MS = 500
/** A deadline that is noticed this late means that the process was blocked. */
const BLOCKED_MS = 20
const GRACE_PERIOD_MS = 200

/**
 * Routes and retries the calls of a client, like CockroachDB's DistSender. It finds a call's range, chooses a node,
 * queues the call on the link (connection) to that node, and handles the reply. Each link is flushed once at the end of
 * the event loop tick, so that all requests of one tick to one node share a message.
 */
export class Dispatcher implements CallOwner, LinkOwner {
  readonly #limits: Limits
  /**
   * An attempt that is unanswered for this long is repeated on another replica, even if its node answers other
   * requests.
   */
  readonly #attemptTimeoutMs: number
  readonly #clock: Clock
  readonly #random: Random
  readonly wheel: HashedTimerWheel
  readonly outages: OutageDetector
  readonly #calls: CallTracker
  readonly #coordinatorDeps: CommitCoordinatorDeps
  readonly #finder: RouteFinder
  readonly #discovery: NodeDiscovery
  readonly #routes = new RouteCache()
  readonly #links: LinkPool
  readonly #checkCall: ClientCoreOptions['checkCall']
  #unflushed: NodeLink[] = []
  readonly #unblocked: Call[] = []
  readonly clusterTime: ClusterTime
  #lastHello: ServerHello | null = null
  #leaderlessLookupAtMs = 0

  constructor(options: ClientCoreOptions) {
    const { clock, connector, defaultTimeoutMs, endpoints, limits, logger = silentLogger, random } = options
    assert(endpoints.length > 0, 'a client has an endpoint')
    this.#limits = limits
    this.#checkCall = options.checkCall
    this.#attemptTimeoutMs = 2 * limits.electionTicksMax * limits.tickMs
    this.#clock = clock
    this.#random = random
    this.wheel = new HashedTimerWheel(clock)
    this.clusterTime = new ClusterTime(clock)
    this.#calls = new CallTracker({
      limits,
      clock,
      wheel: this.wheel,
      session: options.newSessionId(),
      defaultTimeoutMs,
      isShared: options.isShared === true,
      dispatch: (call) => this.#dispatch(call),
      unblock: (calls) => this.#unblock(calls),
      onCallDue: (call, nowMs) => this.onCallDue(call, nowMs),
    })
    this.#coordinatorDeps = {
      calls: this.#calls,
      clock,
      random,
      queue: new ContentionQueue(clock),
      dispatch: (call) => this.#dispatch(call),
      backOff: (call) => this.#backOff(call, 0),
    }
    const requestRoutes: RouteFinderDeps['requestRoutes'] = (body, completion) =>
      this.start(body, { timeout: this.#attemptTimeoutMs }, completion)
    this.#discovery = new NodeDiscovery(clock, requestRoutes)
    this.#finder = new RouteFinder({
      cache: this.#routes,
      wheel: this.wheel,
      nowMs: () => clock.monotonicMs(),
      requestRoutes,
      onRouted: (call) => this.#dispatch(call),
    })
    this.#links = new LinkPool(endpoints, { limits, connector, clock, logger, random, wheel: this.wheel }, this)
    this.outages = new OutageDetector(this.#links)
  }

  get routes(): RouteCache {
    return this.#routes
  }

  get links(): LinkPool {
    return this.#links
  }

  /**
   * The highest version (MVCC timestamp) in any reply so far. Every request to a range carries it as a causality token.
   */
  get seen(): Version {
    return this.#calls.seen
  }

  get serial(): number {
    return this.#calls.order.serial
  }

  get openingWatches(): OpeningWatches {
    return this.#calls.openingWatches
  }

  see(version: Version): void {
    this.#calls.see(version)
  }

  expectRoom(): void {
    this.#calls.expectRoom()
  }

  start(body: CallBody, options: CoreCallOptions, completion: Completion): void {
    const refusal = options.isOptional ? null : (this.#checkCall?.(body) ?? null)
    if (refusal === null) this.#calls.start(body, options, completion)
    else completion.reject(refusal)
  }

  notify(body: CallBody): void {
    this.#calls.notify(body)
  }

  close(): void {
    this.#calls.close()
    this.#links.close()
    this.wheel.close()
    this.#discovery.stop()
  }

  // ---- routing ----

  #dispatch(call: Call): void {
    const { body } = call
    switch (body.kind) {
      case 'hello':
        this.#awaitHello(call)
        return
      case 'routes':
        this.#queueOrBackOff(call, this.#links.any(body.rotation + call.retries))
        return
      case 'compact':
      case 'recover':
      case 'status':
        if (body.link.connectNow()) this.#queue(call, body.link)
        else this.#calls.fail(call, unreachable(body.link))
        return
      default:
        if (!this.#maybeBlock(call)) this.#executePlan(call, planOf(call, body, this.#routes, this.#limits))
    }
  }

  /** Blocks the call if an earlier one must be sent or end first. Returns whether it did. */
  #maybeBlock(call: Call): boolean {
    if (!this.#calls.order.mustWait(call)) return false
    call.state = 'blocked'
    this.wheel.arm(call, call.deadlineAtMs)
    return true
  }

  /** Dispatches blocked calls. Sending one unblocks the next, so this loops: recursion could be thousands deep. */
  #unblock(calls: readonly Call[]): void {
    const isUnblocking = this.#unblocked.length > 0
    // No push(...calls): a function call can't take a hundred thousand arguments.
    for (const call of calls) this.#unblocked.push(call)
    if (isUnblocking) return
    for (const call of this.#unblocked) if (call.state === 'blocked') this.#dispatch(call)
    this.#unblocked.length = 0
  }

  #executePlan(call: Call, plan: RoutingPlan): void {
    switch (plan.kind) {
      case 'send':
        this.#sendTo(call, plan.route)
        return
      case 'fanOut':
        this.#fanOut(call, plan.parts)
        return
      case 'coordinate':
        this.#coordinate(call, plan)
        return
      case 'fence':
        call.coordinator ??= new CommitCoordinator(this.#coordinatorDeps, call, plan.body)
        call.coordinator.fence()
        this.#sendTo(call, plan.route)
        return
      case 'find':
        call.state = 'unrouted'
        this.wheel.arm(call, call.deadlineAtMs)
        this.#finder.wait(call, plan.key)
        return
      case 'reject':
        this.#calls.fail(call, plan.error)
    }
  }

  /** Hands a write to its coordinator. The steps have the same deadline, so the call needs no timer meanwhile. */
  #coordinate(call: Call, { body, parts }: Extract<RoutingPlan, { kind: 'coordinate' }>): void {
    call.coordinator ??= new CommitCoordinator(this.#coordinatorDeps, call, body)
    call.current = null
    call.route = null
    if (this.#maybeBlock(call)) return
    call.state = 'coordinating'
    this.wheel.disarm(call)
    call.coordinator.begin(parts)
  }

  /** Completes the call once any node has accepted a connection, which it does by sending a hello message. */
  #awaitHello(call: Call): void {
    if (this.#lastHello !== null && this.#links.hasOpen) {
      this.#calls.succeed(call, { kind: 'hello', hello: this.#lastHello })
      return
    }
    this.#links.connectAll()
    call.state = 'backoff'
    this.wheel.arm(call, Math.min(call.deadlineAtMs, this.#clock.monotonicMs() + BACKOFF.maxMs))
  }

  /** Divides a get into one call per part; the given call becomes the first of them. */
  #fanOut(call: Call, parts: readonly GetPart[]): void {
    const [first, ...more] = parts
    if (more.length > 0) call.completion.onFanOut?.(more.length)
    if (call.body !== first!.body) call.cancelReadAttempts()
    call.body = first!.body
    this.#sendTo(call, first!.route)
    for (const part of more) this.#sendTo(this.#calls.fork(call, part.body), part.route)
  }

  #sendTo(call: Call, route: CachedRoute): void {
    if (call.route !== route) {
      // A lookup often finds the same route again. A read that waits at a busy node must then keep its place.
      if (call.route === null || !isSameRoute(call.route, route)) call.cancelReadAttempts()
      // After a split, the node that rejected the call for the old range may well lead the new one.
      call.avoidedLink = null
    }
    call.route = route
    // Use the same connection as the previous write to the same key, so that the two arrive in order.
    const predecessor = this.#calls.order.predecessor(call)
    const link = predecessor?.route === route ? predecessor.current!.link : null
    if (link !== null && link !== call.avoidedLink && link.hasCapacity) return this.#queue(call, link)
    const pick = call.isForAnyReplica ? pickReplica : pickLink
    this.#queueOrBackOff(call, pick(call, route, this.#links, this.#clock.monotonicMs()))
  }

  #queueOrBackOff(call: Call, link: CallLink | null): void {
    if (link === null) this.#backOff(call, 0)
    else this.#queue(call, link)
  }

  #queue(call: Call, link: CallLink): void {
    this.wheel.arm(call, Math.min(call.deadlineAtMs, this.#clock.monotonicMs() + this.#attemptTimeoutMs))
    const open = call.inFlight.find((attempt) => attempt.link === link)
    if (open !== undefined) {
      // This node already has the request and will answer it: sending it twice on one connection is pointless.
      call.current = open
      call.state = 'sent'
      return
    }
    call.state = 'queued'
    call.current = { call, link, id: 0 }
    link.enqueue(call)
    // Only writes have positions in `CallOrder`. Later writes to the same keys may now follow this one.
    if (call.positions.length === 0) return
    const unblocked = this.#calls.order.markSent(call)
    if (unblocked.length > 0) this.#unblock(unblocked)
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
    assert(call.current !== null && call.state === 'queued', 'only a queued call can be sent')
    call.state = 'sent'
    call.unanswered++
    call.inFlight.push(call.current)
    return requestOf(call, this.#calls.sendContext(call, id))
  }

  onHello(link: NodeLink, hello: ServerHello): HoldfastError | null {
    const previous = link.node
    const rejection = this.#links.register(link, hello)
    if (rejection !== null) return rejection
    if (previous !== null && previous !== hello.node) {
      // A load balancer has chosen another node, which must not get the calls that were meant for the previous one.
      const error = new HoldfastError('UNAVAILABLE', `${link.address} no longer leads to node ${previous}`)
      this.#calls.failAll(error, ({ body }) => 'link' in body && body.link === link)
    }
    this.#calls.see(hello.version)
    this.clusterTime.set(this.seen)
    this.#lastHello = hello
    this.#discovery.scheduleRefresh()
    this.#calls.onHello({ kind: 'hello', hello })
    return null
  }

  onReply(attempt: Attempt, reply: Reply): void {
    const { call, link } = attempt
    if (reply.kind === 'written' && reply.version > this.seen) this.clusterTime.set(reply.version)
    this.#calls.see(reply.version)
    if (reply.kind === 'routes') this.#links.learn(reply.nodes)
    if (reply.kind === 'routes') this.#learnRoutes(reply.routes, link)
    if (reply.kind === 'error') this.#learnRoutes(reply.error.routes, link)
    this.#discovery.scheduleRefresh()
    if (call.isDone) {
      if (call.positions.length > 0) this.#calls.onLateReply(call, reply)
      return
    }
    if (!removeInFlight(attempt)) return
    if (reply.kind === 'error') {
      this.#onErrorReply(attempt, reply.error)
      return
    }
    // Only the leader executes requests, except reads that any replica may answer.
    if (call.route !== null && attempt === call.current && !call.isForAnyReplica) {
      call.route.leader = link.node
      call.route.answeredAtMs = this.#clock.monotonicMs()
    }
    if (call.body.kind === 'get') this.#onRows(call, call.body, reply)
    else this.#calls.succeed(call, reply)
  }

  /** A node returns as many rows as fit into a message; the call continues with the rest of the keys. */
  #onRows(call: Call, body: GetBody, reply: CallResult): void {
    const rejection = call.completion.addRows?.(reply, body, call.route!) ?? null
    if (rejection !== null) this.#calls.fail(call, rejection)
    else if (reply.kind === 'rows' && reply.rows.length < body.keys.length) {
      this.#fanOut(call, [{ body: restOf(body, reply.rows.length), route: call.route! }])
    } else this.#calls.succeed(call, reply)
  }

  /** Caches routes from a reply. A node named as a leader is looked up if unknown, and otherwise presumed alive. */
  #learnRoutes(routes: readonly Route[], source: CallLink): void {
    this.#routes.learn(routes, source.node)
    for (const { leader } of routes) {
      const link = leader === null ? null : this.#links.forNode(leader)
      if (link === undefined) this.#discovery.refresh()
      else link?.onLeaderHint()
    }
  }

  onDown(link: NodeLink, ended: { lost: readonly Attempt[]; unsent: readonly Call[] }): void {
    for (const attempt of ended.lost) removeInFlight(attempt)
    // Every other node would reject these credentials too.
    if (link.lastError?.code === 'UNAUTHENTICATED') this.#calls.failAll(link.lastError)
    // One foreign node may just have a reused address. If ours are all gone too, the cluster was replaced, as by a restore.
    if (link.lastError?.code === 'WRONG_CLUSTER' && this.#links.probeClusterGone()) this.#calls.failAll(link.lastError)
    this.onSilent(link, { inFlight: ended.lost, unsent: ended.unsent })
  }

  onSilent(link: NodeLink, ended: { inFlight: readonly Attempt[]; unsent: readonly Call[] }): void {
    const nowMs = this.#clock.monotonicMs()
    for (const attempt of ended.inFlight) {
      // After its deadline a call cannot be sent again, but may still get its reply.
      if (attempt.call.current === attempt && nowMs < attempt.call.deadlineAtMs) this.#failOver(attempt.call, link)
    }
    for (const call of ended.unsent) this.#failOver(call, link)
    this.outages.check()
  }

  // ---- retries ----

  onCallDue(call: Call, nowMs: number): void {
    const isInTransit = call.state === 'sent' && call.current!.link.isInTransit(call.current!, nowMs)
    if (isInTransit && call.progressTimeoutMs > 0) call.deadlineAtMs = nowMs + call.progressTimeoutMs
    if (this.#maybeGrantGracePeriod(call, nowMs)) return
    if (nowMs >= call.deadlineAtMs || call.state === 'waiting')
      this.#calls.fail(call, deadlineError(call, this.#links.describe()))
    else if (call.state === 'backoff') this.#dispatch(call)
    else if (isInTransit) this.wheel.arm(call, Math.min(call.deadlineAtMs, nowMs + this.#attemptTimeoutMs))
    else if (call.state === 'sent' || call.state === 'queued') this.#failOver(call, call.current!.link)
    else this.wheel.arm(call, call.deadlineAtMs)
  }

  /**
   * Waits a little longer, once, for the reply to a call whose deadline passed while the process was blocked. Reading
   * the sockets is not enough: the request may have spent that time in gRPC's buffers, and be leaving only now. Nothing
   * is retried in the grace period.
   */
  #maybeGrantGracePeriod(call: Call, nowMs: number): boolean {
    if (call.state !== 'sent' || call.hasGracePeriod || nowMs < call.deadlineAtMs + BLOCKED_MS) return false
    call.hasGracePeriod = true
    this.wheel.arm(call, nowMs + GRACE_PERIOD_MS)
    return true
  }

  /** Retries on another node, because this one does not answer or its connection was lost. */
  #failOver(call: Call, link: CallLink): void {
    if (call.isDone || call.state === 'backoff' || call.state === 'blocked') return
    call.lastError = unreachable(link)
    if (call.body.kind === 'status') {
      // No other node can answer, and connecting through a gateway takes longer.
      if (link.state === 'connecting') this.#queue(call, link)
      else this.#calls.fail(call, call.lastError)
      return
    }
    call.avoidedLink = link
    this.#retryNow(call)
  }

  #onErrorReply(attempt: Attempt, rejection: ReplyError): void {
    const { call, link } = attempt
    const error = errorOf(rejection, call)
    const decision = decideRetry(attempt, rejection, () => this.#hasLeaderHint(rejection, link))
    if (decision.kind === 'fail') {
      this.#calls.fail(call, error)
      return
    }
    call.lastError = error
    if (attempt === call.current && shouldAvoidNode(rejection)) call.avoidedLink = link
    if (rejection.code === 'RANGE_MOVED' && rejection.routes.length === 0 && call.route !== null) {
      // The node rejected the cached route and offered no other, so look it up again. A node that offers an older route
      // is merely lagging, and the cached route then stays.
      this.#routes.forget(call.route)
    }
    switch (decision.kind) {
      case 'newSequence':
        this.#calls.resetSequence(call)
        if (attempt === call.current && call.state !== 'blocked') this.#retryNow(call)
        return
      case 'reorder':
        if (!this.#maybeBlock(call)) this.#retryNow(call)
        return
      case 'redirect':
        this.#retryNow(call)
        return
      case 'backoff':
        this.#backOff(call, decision.atLeastMs)
        return
      case 'wait':
    }
  }

  #hasLeaderHint(rejection: ReplyError, source: CallLink): boolean {
    const nowMs = this.#clock.monotonicMs()
    return rejection.routes.some(({ leader }) => {
      const link = leader === null ? undefined : this.#links.forNode(leader)
      return link !== undefined && link !== source && link.isUsable(nowMs)
    })
  }

  #retryNow(call: Call): void {
    if (call.redirects >= REDIRECTS_MAX) {
      this.#backOff(call, 0)
      return
    }
    call.redirects++
    call.retries++
    this.#dispatch(call)
  }

  /** Retries later, with exponential backoff and jitter. Afterwards one redirect may be followed immediately. */
  #backOff(call: Call, atLeastMs: number): void {
    const retry = call.backoffs
    // If an earlier write to the same key is backing off, wait for that write instead.
    if (atLeastMs === 0 && this.#maybeBlock(call)) return
    call.backoffs++
    call.retries++
    call.redirects = REDIRECTS_MAX - 1
    if (call.backoffs % BACKOFFS_PER_LOOKUP === 0) this.#maybeForgetRoute(call)
    call.state = 'backoff'
    const pauseMs = Math.max(atLeastMs, backoffMs(this.#random, retry, BACKOFF))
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

/** Removes an attempt from its call's in-flight list. Returns false if it was not there. */
function removeInFlight(attempt: Attempt): boolean {
  const index = attempt.call.inFlight.indexOf(attempt)
  if (index >= 0) attempt.call.inFlight.splice(index, 1)
  return index >= 0
}

function unreachable(link: CallLink): HoldfastError {
  return link.lastError ?? new HoldfastError('UNAVAILABLE', `${link.address} does not answer`)
}
