import { onAbort } from '../common/base/abort.js'
import { notFound } from '../common/base/arguments.js'
import type { NodeInfo, Span } from '../common/base/descriptor.js'
import { parseDuration } from '../common/base/duration.js'
import { HoldfastError } from '../common/base/errors.js'
import type { Key, NodeId, RangeId, Version } from '../common/base/ids.js'
import type { Limits } from '../common/base/limits.js'
import type { Clock, Random } from '../common/base/ports.js'
import { compareEnds } from '../common/base/span.js'
import { versionMs } from '../common/base/version.js'
import { keyToHex } from '../common/protocol/checks.js'
import { type ConfigureBody, configure } from '../common/protocol/configure.js'
import type { PlacementBody, PlacementReplyBody } from '../common/protocol/placement.js'
import type { ServerHello } from '../common/protocol/requests.js'
import type { Route } from '../common/protocol/routes.js'
import type { Row } from '../common/protocol/rows.js'
import type { ScanBody } from '../common/protocol/scan.js'
import type { WriteBody } from '../common/protocol/write.js'
import type { WriteResults } from '../common/protocol/writes.js'
import type { CallBody, CallResult, ChangesBody, Completion, CoreCallOptions } from './calls/call.js'
import { validateGet, validatePage, validateWrite } from './calls/checks.js'
import { GetCollector } from './calls/get-collector.js'
import { OpenOperations } from './calls/open-operations.js'
import { stampOf } from './calls/read-stamp.js'
import { pageSpan } from './calls/requests.js'
import { type PolledPage, pollCompletePage } from './changes/complete-page.js'
import { ChangeFeed } from './changes/feed.js'
import { IdleWatches } from './changes/idle/idle-watches.js'
import type { FeedDeps, FeedRequest, StoredBatch } from './changes/ports.js'
import { WatchThrottle } from './changes/throttle.js'
import type { ClientCoreOptions } from './core-options.js'
import { cancelled, rangeUnreachable, unexpectedReply, unknownRange } from './errors.js'
import { RecoveryCoordinator } from './recovery/recovery.js'
import { Dispatcher } from './routing/dispatcher.js'
import { type Page, type PageRequest, pageOf } from './scans/pages.js'
import type { RangeSource } from './scans/ranges.js'
import { SpanScanner, type SpanScanRequest } from './scans/span-scanner.js'
import { type ClusterStatus, locateRange, mergeStatus, type StatusAnswer } from './status.js'
import { ContentionQueue } from './transactions/contention-queue.js'

export type { CoreCallOptions } from './calls/call.js'
export type { ClientCoreOptions } from './core-options.js'

/** A node that has not returned its status after this time is reported as down. */
const STATUS_TIMEOUT_MS = 2_000
/** Errors that do not mean that a node is down. */
const CALLER_ERRORS = ['CANCELLED', 'PERMISSION_DENIED', 'UNAUTHENTICATED']
const ROUTE_RETRY_MS = 50
const COMPACT_POLL_MS = 250

export interface CoreWriteResult extends WriteResults {
  readonly version: Version
}

/**
 * The low-level client, which works on stored keys, encoded values and single-range pages. It handles routing,
 * batching, idempotent retries, timeouts and limits. `HoldfastClient` adds key and value encoding on top, and nodes use
 * it directly to forward requests.
 *
 * Every failure is a HoldfastError; a failed condition is a RawConditionError.
 */
export class ClientCore {
  readonly #dispatcher: Dispatcher
  readonly limits: Limits
  readonly clock: Clock
  readonly random: Random
  /** Orders the transactions that keep conflicting on the same key. */
  readonly retryQueue: ContentionQueue
  /** The kinds are counted apart, so that the waiters for a lock cannot keep its holder from running a transaction. */
  readonly operations: Readonly<Record<'transactions' | 'locks' | 'spans' | 'watches', OpenOperations>>
  readonly #rangeSource: RangeSource
  readonly #idleWatches: IdleWatches
  readonly #watchThrottle: WatchThrottle
  /** Apart from `#watchThrottle`, whose requests may be waiting for the ones in here. */
  readonly #positionThrottle: WatchThrottle
  readonly #closing = new AbortController()
  /**
   * The result of the last full route listing, which transfers use to find a range by id. A range's start key never
   * changes.
   */
  #routesById = new Map<RangeId, Route>()
  readonly defaultTimeoutMs: number
  readonly mayRead: NonNullable<ClientCoreOptions['mayRead']>

  constructor(options: ClientCoreOptions) {
    this.#dispatcher = new Dispatcher(options)
    this.limits = options.limits
    this.clock = options.clock
    this.random = options.random
    this.retryQueue = new ContentionQueue(options.clock)
    const { openOperationsMax = Number.POSITIVE_INFINITY } = options
    this.operations = {
      transactions: new OpenOperations('running transactions', openOperationsMax),
      locks: new OpenOperations('calls that wait for locks', openOperationsMax),
      spans: new OpenOperations('running calls on spans of keys', openOperationsMax),
      watches: new OpenOperations('watches that are opening', openOperationsMax),
    }
    this.defaultTimeoutMs = options.defaultTimeoutMs
    this.mayRead = options.mayRead ?? (async () => true)
    const watchDeps = {
      limits: options.limits,
      clock: options.clock,
      rangeAt: (key: Key) => this.rangeAt(key),
    }
    this.#idleWatches = new IdleWatches({ ...watchDeps, changesPage: (body, call) => this.changesPage(body, call) })
    this.#watchThrottle = new WatchThrottle(watchDeps)
    this.#positionThrottle = new WatchThrottle(watchDeps)
    this.#rangeSource = {
      limits: options.limits,
      divide: (span) => this.divide(span),
      rangesOf: (span, call) => this.rangesOf(span, call),
      scanPage: (page, call) => this.scanPage(page, call),
    }
  }

  /** Aborts when the client is closed. Its reason is a CANCELLED error. */
  get closed(): AbortSignal {
    return this.#closing.signal
  }

  /** See `Holdfast.outageSignal`. A closed client must not dial again. */
  outageSignal(): AbortSignal {
    return this.closed.aborted ? this.closed : this.#dispatcher.outages.signal()
  }

  /** Waits for `ms`. Fails with CANCELLED as soon as `signal` aborts or the client is closed. */
  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const wake = (): void => {
        for (const stop of stops) stop()
        if (this.closed.aborted) reject(this.closed.reason)
        else if (signal?.aborted) reject(cancelled(signal))
        else resolve()
      }
      const stops = [this.clock.setTimer(ms, wake), onAbort(signal, wake), onAbort(this.closed, wake)]
      if (this.closed.aborted || signal?.aborted) wake()
    })
  }

  /**
   * Lets a call be refused before it builds its request. The calls of a burst hold all that they have built until it ends.
   * @throws HoldfastError `OVERLOADED` if the client's queue is full.
   */
  expectRoom(): void {
    this.#dispatcher.expectRoom()
  }

  /** The span of the key's range, if this client knows it. A hint: it may be outdated. */
  rangeAt(key: Key): Span | null {
    return this.#dispatcher.routes.find(key)?.span ?? null
  }

  /** Cuts a span at the range boundaries that this client knows. A piece may still cover several ranges. */
  divide(span: Span): Span[] {
    return this.#dispatcher.routes.divide(span)
  }

  /** Like `divide`, but looks up the missing routes first, and returns the pieces in key order. */
  async rangesOf(span: Span, call: CoreCallOptions): Promise<Span[]> {
    const { routes } = this.#dispatcher
    for (let from = routes.firstUnknown(span); from !== null;) {
      await this.#call({ kind: 'routes', rotation: 0, from, limit: this.limits.routesMax }, call, routesOf, 'routes')
      const next = routes.firstUnknown(span)
      // The node may lag. A request for such a key finds its range by itself.
      from = next !== null && next > from ? next : null
    }
    return this.divide(span).sort((a, b) => compareEnds(a.start, b.start))
  }

  /** The largest `limit` of a page. */
  get pageRowsMax(): number {
    return this.limits.scanRowsMax
  }

  /** The addresses of all endpoints and known nodes, responsive ones first. */
  get addresses(): readonly string[] {
    return this.#dispatcher.links.addresses
  }

  /** Whether the node at one of `addresses` has stopped responding, while another one responds. */
  isDown(address: string): boolean {
    return this.#dispatcher.links.isDown(address)
  }

  /** The highest version in any reply: at or above everything that this client wrote or read. */
  get seen(): Version {
    return this.#dispatcher.seen
  }

  /** Estimates the time by the cluster's clock. It sends nothing, but waits for a connection. */
  async clusterTimeMs(call: CoreCallOptions): Promise<number> {
    await this.ready(call)
    return Math.max(this.#dispatcher.clusterTime.nowMs(), versionMs(this.seen))
  }

  /** The number of the latest call. See `CoreCallOptions.orderedAfter`. */
  get serial(): number {
    return this.#dispatcher.serial
  }

  /** Takes over a version that another client has seen, so that this client's later writes get higher versions. */
  see(version: Version): void {
    this.#dispatcher.see(version)
  }

  /**
   * Resolves once a node has accepted the connection. Fails with UNAVAILABLE at the deadline, naming each endpoint and
   * the reason.
   */
  ready(call: CoreCallOptions = {}): Promise<ServerHello> {
    return this.#call({ kind: 'hello' }, call, (answer) => (answer.kind === 'hello' ? answer.hello : null), 'hello')
  }

  /**
   * Returns rows in the order of the keys, with null for missing keys. Each range is read at its own point in time,
   * or at version `at`.
   *
   * `hold` reserves memory: it is called with the size of arriving rows, and can abort the get by throwing a
   * HoldfastError.
   */
  get(
    keys: readonly Key[],
    call: CoreCallOptions & { readonly hold?: (bytes: number) => void; readonly at?: Version } = {},
  ): Promise<readonly (Row | null)[]> {
    const rejection = validateGet(keys)
    if (rejection !== null) return Promise.reject(rejection)
    if (keys.length === 0) return Promise.resolve([])
    return new Promise((done, failed) => {
      const collector = new GetCollector({ count: keys.length, hold: call.hold, onStamp: call.onStamp, done, failed })
      this.#dispatcher.start(
        { kind: 'get', keys, resultIndexes: null, weak: call.weak, at: call.at, transaction: call.transaction },
        call,
        collector,
      )
    })
  }

  /** Reads a span page by page. Call `end` on the result if you stop before its last page. */
  scanner(request: SpanScanRequest, call: CoreCallOptions = {}): SpanScanner {
    const { wheel } = this.#dispatcher
    return new SpanScanner({ ...this.#rangeSource, clock: this.clock, wheel }, request, call)
  }

  /**
   * Reads one page from one range. Continue from `resume` until it is null, with the page's `version` as long as the
   * range is the same.
   */
  scanPage(page: PageRequest, call: CoreCallOptions = {}): Promise<Page> {
    const { at = null, bytesMax = this.limits.scanBytesMax } = page
    const body: ScanBody = { kind: 'scan', ...page, at, bytesMax, weak: call.weak, transaction: call.transaction }
    const rejection = validatePage(body, this.limits)
    if (rejection !== null) return Promise.reject(rejection)
    return new Promise((resolve, reject) => {
      this.#dispatcher.start(body, call, {
        reject,
        resolve: (answer, { route }) => {
          if (answer.kind !== 'page' || route === null) return reject(unexpectedReply(answer, 'a page'))
          call.onStamp?.(stampOf(answer, route), [pageSpan(body, route.span).start])
          const got = pageOf(body, answer, route.span)
          if (got === null) reject(unexpectedReply(answer, 'a page'))
          else resolve(got)
        },
      })
    })
  }

  /**
   * The low-level form of `Holdfast.watch`, named after the `changes` requests that it polls with. The timeout applies
   * to each request, and defaults to the maximum.
   */
  changes(request: FeedRequest, call: CoreCallOptions = {}): AsyncIterable<StoredBatch> {
    const deps: FeedDeps = {
      ...this.#rangeSource,
      clock: this.clock,
      idle: this.#idleWatches,
      opening: this.operations.watches,
      ready: (options) => this.ready(options),
      holdCalls: (span) => this.#dispatcher.openingWatches.hold(span),
      positionPage: (page, options) =>
        this.#positionThrottle.run(page.start, options, () => this.scanPage(page, { ...options, isUrgent: true })),
      scanPage: (page, options) => this.#watchThrottle.run(page.start, options, () => this.scanPage(page, options)),
      changesPage: (body, options) => {
        const send = () => this.changesPage(body, options)
        return body.waitMs > 0 ? send() : this.#watchThrottle.run(body.start, options, send)
      },
    }
    return new ChangeFeed(deps, request, call).batches()
  }

  /**
   * Makes one poll of a watch: reads changes from the first range of the span. Pass the returned `rotation` to reach
   * the same replica next time.
   */
  changesPage(body: ChangesBody, call: CoreCallOptions): Promise<PolledPage> {
    return pollCompletePage((each) => this.#pollChanges(each, call), body)
  }

  #pollChanges(body: ChangesBody, call: CoreCallOptions): Promise<PolledPage> {
    return new Promise((resolve, reject) => {
      this.#dispatcher.start(body, call, {
        reject,
        resolve: (answer, { route, retries }) => {
          if (answer.kind !== 'changed' || route === null) reject(unexpectedReply(answer, 'changes'))
          else resolve({ ...answer, end: pageSpan(body, route.span).end!, rotation: retries })
        },
      })
    })
  }

  /**
   * Applies a batch atomically and at most once: if every condition holds, all writes are applied, else none. Across
   * ranges it takes a two-phase commit.
   */
  write(
    write: Pick<WriteBody, 'conditions' | 'writes' | 'returnCurrent' | 'transaction'>,
    call: CoreCallOptions = {},
  ): Promise<CoreWriteResult> {
    const rejection = validateWrite(write, this.limits)
    if (rejection !== null) return Promise.reject(rejection)
    return this.#call({ kind: 'write', origin: null, ...write }, call, writeResult, 'written')
  }

  /** Sends a request in the background, and ignores its outcome. */
  notify(body: CallBody): void {
    this.#dispatcher.notify(body)
  }

  /** Splits the range that contains `at`, which becomes the first key of the new range. */
  split(at: Key, call: CoreCallOptions = {}): Promise<RangeId> {
    return this.#call(
      { kind: 'split', origin: null, at },
      call,
      (answer) => (answer.kind === 'split' ? answer.child : null),
      'split',
    )
  }

  placement(request: Omit<PlacementBody, 'kind'>, call: CoreCallOptions = {}): Promise<PlacementReplyBody> {
    const extract = (answer: CallResult) => (answer.kind === 'placement' ? answer : null)
    return this.#call({ kind: 'placement', ...request }, call, extract, 'placement')
  }

  async configure(changes: Partial<Omit<ConfigureBody, 'kind'>>, call: CoreCallOptions = {}): Promise<void> {
    const {
      replicas = null,
      deadAfterMs = null,
      paused = null,
      snapshotBytesPerSecond = null,
      mergeRanges = null,
      leaderPreference = null,
      node = null,
      finalizeUpgrade = null,
    } = changes
    const body = {
      kind: 'configure',
      replicas,
      deadAfterMs,
      paused,
      snapshotBytesPerSecond,
      mergeRanges,
      leaderPreference,
      node,
      finalizeUpgrade,
    } as const
    configure.check(body, { limits: this.limits, formatKey: keyToHex })
    await this.#call(body, call, (answer) => (answer.kind === 'configured' ? answer : null), 'configured')
  }

  /** Transfers leadership of the range to its voter on node `to`. Succeeds immediately if that voter already leads. */
  async transfer({ range, to }: { range: RangeId; to: NodeId }, call: CoreCallOptions = {}): Promise<void> {
    const { timeout = this.defaultTimeoutMs } = call
    const untilMs = this.clock.monotonicMs() + parseDuration(timeout)
    const found = await this.#routeOf(range, call, untilMs)
    const body = { kind: 'transfer', found, to } as const
    const extract = (answer: CallResult): CallResult | null => (answer.kind === 'transferred' ? answer : null)
    await this.#call(body, this.#withDeadline(untilMs, call), extract, 'transferred')
  }

  /** Drops the open transactions that the range has lost, and returns their number. */
  async discardLost(range: RangeId, call: CoreCallOptions = {}): Promise<number> {
    const { timeout = this.defaultTimeoutMs } = call
    const untilMs = this.clock.monotonicMs() + parseDuration(timeout)
    const found = await this.#routeOf(range, call, untilMs)
    const extract = (answer: CallResult): number | null => (answer.kind === 'discarded' ? answer.transactions : null)
    return this.#call({ kind: 'discard', found }, this.#withDeadline(untilMs, call), extract, 'discarded')
  }

  /**
   * Finds a range's route by id. A recently created range is not yet known to every node, so each node in turn is asked
   * for its routes. If none lists the range, all nodes are asked which replicas they hold. This repeats until the range
   * is found, certainly does not exist, or the deadline passes.
   */
  async #routeOf(range: RangeId, call: CoreCallOptions, untilMs: number): Promise<Route> {
    const listed = this.#routesById.get(range)
    if (listed !== undefined) return listed
    for (let rotation = 0; ; rotation++) {
      const { nodes } = await this.#allRoutes(rotation, this.#withDeadline(untilMs, call))
      const found = this.#routesById.get(range)
      if (found !== undefined) return found
      if ((rotation + 1) % Math.max(1, nodes.length) !== 0) continue
      const answers = await this.#statuses(this.#withDeadline(untilMs, call))
      const location = locateRange(answers, range)
      if (location.newest !== null) return { descriptor: location.newest, leader: null }
      if (location.isAbsent) throw unknownRange(range)
      if (this.clock.monotonicMs() >= untilMs) throw rangeUnreachable(range, this.#dispatcher.links.describe())
      await new Promise<void>((resolve) => this.clock.setTimer(ROUTE_RETRY_MS, resolve))
    }
  }

  #withDeadline(untilMs: number, call: CoreCallOptions): CoreCallOptions {
    return { ...call, timeout: Math.max(1, untilMs - this.clock.monotonicMs()) }
  }

  /** All ranges, in key order, as one node knows them, and all nodes. A hint: it may be outdated. */
  routes(call: CoreCallOptions = {}): Promise<{ routes: readonly Route[]; nodes: readonly NodeInfo[] }> {
    return this.#allRoutes(0, call)
  }

  /** Lists all routes page by page. `rotation` selects the node to ask. */
  async #allRoutes(
    rotation: number,
    call: CoreCallOptions,
  ): Promise<{ routes: readonly Route[]; nodes: readonly NodeInfo[] }> {
    const routes: Route[] = []
    // A node returns at most this many per reply; fewer means that it knows no more.
    const limit = this.limits.routesMax
    let from: Key | null = '' as Key
    while (from !== null) {
      const body = { kind: 'routes', rotation, from, limit } as const
      const page: readonly Route[] = await this.#call(body, call, routesOf, 'routes')
      routes.push(...page)
      // A gap in the node's knowledge ends the list, because asking again would return the same.
      from = page.length < limit ? null : page.at(-1)!.descriptor.span.end
    }
    this.#routesById = new Map(routes.map((route) => [route.descriptor.range, route]))
    return { routes, nodes: this.#dispatcher.links.nodes }
  }

  /** Queries every node and merges the results; nodes that do not answer within two seconds are reported as down. */
  async status(call: CoreCallOptions = {}): Promise<ClusterStatus> {
    const { cluster } = await this.ready(call)
    return mergeStatus(cluster, await this.#statuses(call))
  }

  /** Polls every known node for its status, including the nodes that the answers reveal. */
  async #statuses(call: CoreCallOptions): Promise<readonly StatusAnswer[]> {
    const { links } = this.#dispatcher
    const answers = new Map<number, StatusAnswer>()
    for (;;) {
      const unpolled = links.nodes.filter((info) => !answers.has(info.node))
      if (unpolled.length === 0) break
      for (const answer of await Promise.all(unpolled.map((info) => this.#statusOf(info, call)))) {
        answers.set(answer.info.node, answer)
        // The answer may name nodes that were unknown so far; they are queried next.
        if (answer.status !== null) links.learn(answer.status.nodes)
      }
    }
    const all = [...answers.values()]
    // A node that neither answers nor is listed by any other has left the cluster, and is forgotten.
    const listed = new Set(
      all.flatMap(({ info, status }) => (status ? [info, ...status.nodes] : [])).map(({ node }) => node),
    )
    if (listed.size === 0) throw new HoldfastError('UNAVAILABLE', `no node answered: ${links.describe()}`)
    for (const { info } of all) if (!listed.has(info.node)) links.forget(info)
    return all.filter(({ info }) => listed.has(info.node))
  }

  /** Compacts a node's state database, and returns its new size in bytes. The timeout applies to each request. */
  async compact(node: NodeId, call: CoreCallOptions = {}): Promise<number> {
    const { nodes } = await this.routes(call)
    const extract = (answer: CallResult) => (answer.kind === 'compacting' ? answer : null)
    for (let start = true; ; start = false) {
      const link = this.#dispatcher.links.forNode(node)
      if (link === undefined) throw notFound('the node', node, `one of ${nodes.map((each) => each.node).join(', ')}`)
      const { bytes } = await this.#call({ kind: 'compact', start, link }, call, extract, 'compacting')
      if (bytes !== null) return bytes
      await new Promise<void>((resolve) => this.clock.setTimer(COMPACT_POLL_MS, resolve))
    }
  }

  /** Creates a recovery coordinator. The timeout applies to each of its requests. */
  recovery(call: CoreCallOptions = {}): RecoveryCoordinator {
    const extract = (answer: CallResult) => (answer.kind === 'recovering' ? answer.page : null)
    return new RecoveryCoordinator({
      clock: this.clock,
      status: () => this.status(call),
      send: (node, command) =>
        this.#call(
          { kind: 'recover', command, link: this.#dispatcher.links.forNode(node)! },
          call,
          extract,
          'recovering',
        ),
    })
  }

  /** Closes all connections. Open calls fail: writes that were sent with OUTCOME_UNKNOWN, all others with CANCELLED. */
  close(): void {
    this.#dispatcher.close()
    this.#closing.abort(new HoldfastError('CANCELLED', 'the client was closed'))
  }

  #statusOf(info: NodeInfo, call: CoreCallOptions): Promise<StatusAnswer> {
    const link = this.#dispatcher.links.forNode(info.node)
    if (link === undefined) return Promise.resolve({ info, status: null })
    const timeout = Math.min(STATUS_TIMEOUT_MS, parseDuration(call.timeout ?? STATUS_TIMEOUT_MS))
    return new Promise((resolve, reject) => {
      const completion: Completion = {
        resolve: (answer) => resolve({ info, status: answer.kind === 'status' ? answer.status : null }),
        reject: (error) => {
          if (CALLER_ERRORS.includes(error.code)) return reject(error)
          // The address turned out to lead to another node, so this one may well be up.
          const isElsewhere = link.state !== 'closed' && this.#dispatcher.links.forNode(info.node) !== link
          resolve(isElsewhere ? this.#statusOf(info, call) : { info, status: null })
        },
      }
      this.#dispatcher.start({ kind: 'status', link }, { ...call, timeout }, completion)
    })
  }

  #call<T>(
    body: CallBody,
    call: CoreCallOptions,
    extract: (answer: CallResult) => T | null,
    expected: string,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#dispatcher.start(body, call, new SingleReplyCompletion(extract, expected, resolve, reject))
    })
  }
}

/** Completes a call that has a single reply. */
class SingleReplyCompletion<T> implements Completion {
  readonly #extract: (answer: CallResult) => T | null
  readonly #expected: string
  readonly #resolve: (value: T) => void
  readonly reject: (error: HoldfastError) => void

  constructor(
    extract: (answer: CallResult) => T | null,
    expected: string,
    resolve: (value: T) => void,
    reject: (error: HoldfastError) => void,
  ) {
    this.#extract = extract
    this.#expected = expected
    this.#resolve = resolve
    this.reject = reject
  }

  resolve(answer: CallResult): void {
    const value = this.#extract(answer)
    if (value === null) this.reject(unexpectedReply(answer, this.#expected))
    else this.#resolve(value)
  }
}

function routesOf(answer: CallResult): readonly Route[] | null {
  return answer.kind === 'routes' ? answer.routes : null
}

function writeResult(answer: CallResult): CoreWriteResult | null {
  return answer.kind === 'written' ? { version: answer.version, results: answer.results } : null
}
