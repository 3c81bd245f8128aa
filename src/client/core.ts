import { parseDuration } from '../common/base/duration.js'
import type { NodeInfo } from '../common/base/descriptor.js'
import { HoldfastError } from '../common/base/errors.js'
import type { Key, NodeId, RangeId, Version } from '../common/base/ids.js'
import type { Limits } from '../common/base/limits.js'
import type { Clock } from '../common/base/ports.js'
import { inHex } from '../common/protocol/checks.js'
import { type ConfigureBody, configure } from '../common/protocol/configure.js'
import type { PlacementReplyBody, PlacementBody } from '../common/protocol/placement.js'
import type { ServerHello } from '../common/protocol/requests.js'
import type { Route } from '../common/protocol/routes.js'
import type { Row } from '../common/protocol/rows.js'
import type { ScanBody } from '../common/protocol/scan.js'
import type { WriteBody } from '../common/protocol/write.js'
import type { WriteResults } from '../common/protocol/writes.js'
import type { Answer, Body, CoreCallOptions, ChangesBody, Ending } from './calls/call.js'
import { refusedGet, refusedPage, refusedWrite } from './calls/checks.js'
import { GetJob } from './calls/get-job.js'
import { pageSpan } from './calls/requests.js'
import { Feed } from './changes/feed.js'
import type { FeedAsked, FeedPorts, StoredBatch } from './changes/ports.js'
import type { ClientCoreOptions } from './core-options.js'
import { unexpected, unfoundRange, unknownRange } from './errors.js'
import { Recovery } from './recovery/recovery.js'
import { Dispatcher } from './routing/dispatcher.js'
import { type Page, pageOf } from './scans/pages.js'
import { SpanWalk, type WalkAsked, type WalkParts } from './scans/walk.js'
import { type ClusterStatus, heldOf, mergeStatus, type StatusAnswer } from './status.js'

export type { CoreCallOptions } from './calls/call.js'
export type { ClientCoreOptions } from './core-options.js'

/** A node that has not returned its status after this time is reported as down. */
const STATUS_DEADLINE_MS = 2_000
/** Errors that do not mean that a node is down. */
const NOT_THE_NODE = ['CANCELLED', 'PERMISSION_DENIED', 'UNAUTHENTICATED']
const ASK_AGAIN_MS = 50

/**
 * A request for one page of a scan. `bytesMax` defaults to the size limit of a reply. `at` is the version of the
 * previous page if this one continues in the same range; undefined: the present.
 */
export interface PageRequest extends Pick<ScanBody, 'start' | 'end' | 'reverse' | 'limit' | 'keysOnly'> {
  readonly bytesMax?: number | undefined
  readonly at?: Version | null | undefined
}

export interface Written extends WriteResults {
  readonly version: Version
}

/**
 * The client without conversion of keys and values: it works on stored keys, encoded values and pages of single ranges,
 * and handles routing, batching, retries under one request id, deadlines and limits. Every failure is a HoldfastError;
 * a failed condition is a RawConditionError with the present values.
 */
export class ClientCore {
  readonly #dispatcher: Dispatcher
  readonly #limits: Limits
  readonly #clock: Clock
  /** The last list of all routes, for transfers. A range keeps its first key, by which it is found. */
  #listed = new Map<RangeId, Route>()
  readonly defaultTimeoutMs: number

  constructor(options: ClientCoreOptions) {
    this.#dispatcher = new Dispatcher(options)
    this.#limits = options.limits
    this.#clock = options.clock
    this.defaultTimeoutMs = options.defaultTimeoutMs
  }

  /** The largest `limit` of a page. */
  get pageRowsMax(): number {
    return this.#limits.scanRowsMax
  }

  /** Of the endpoints and of all known nodes, those that answer first. */
  get addresses(): readonly string[] {
    return this.#dispatcher.links.addresses
  }

  /** The highest version in any reply: at or above everything that this client wrote or read. */
  get seen(): Version {
    return this.#dispatcher.seen
  }

  /** Later writes get higher versions than this one, which another client of the cluster has seen. */
  see(version: Version): void {
    this.#dispatcher.see(version)
  }

  /**
   * Resolves once a node has accepted the connection. Fails with UNAVAILABLE at the deadline, naming each endpoint and
   * the reason.
   */
  ready(call: CoreCallOptions = {}): Promise<ServerHello> {
    return this.#one({ kind: 'hello' }, call, (answer) => (answer.kind === 'hello' ? answer.hello : null), 'hello')
  }

  /**
   * Returns rows in the order of the keys, null for missing keys. Linearizable unless the call weakens it; each range
   * is read at a moment of its own. `hold` is called with the size of rows as they arrive, and aborts the get by
   * throwing a HoldfastError.
   */
  get(
    keys: readonly Key[],
    call: CoreCallOptions & { readonly hold?: (bytes: number) => void } = {},
  ): Promise<readonly (Row | null)[]> {
    const refusal = refusedGet(keys)
    if (refusal !== null) return Promise.reject(refusal)
    if (keys.length === 0) return Promise.resolve([])
    return new Promise((done, failed) => {
      const job = new GetJob({ count: keys.length, hold: call.hold, done, failed })
      this.#dispatcher.start({ kind: 'get', keys, places: null, weak: call.weak }, call, job)
    })
  }

  /** Reads a span page by page. Call `end` on the result if you stop before its last page. */
  walk(asked: WalkAsked, call: CoreCallOptions = {}): SpanWalk {
    const { wheel } = this.#dispatcher
    const scanPage: WalkParts['scanPage'] = (page, options) => this.scanPage(page, options)
    return new SpanWalk({ limits: this.#limits, clock: this.#clock, wheel, scanPage }, asked, call)
  }

  /**
   * Reads one page from one range. Continue from `resume` until it is null, with the page's `version` as long as the
   * range is the same.
   */
  scanPage(page: PageRequest, call: CoreCallOptions = {}): Promise<Page> {
    const { at = null, bytesMax = this.#limits.scanBytesMax } = page
    const body: ScanBody = { kind: 'scan', ...page, at, bytesMax, weak: call.weak }
    const refusal = refusedPage(body, this.#limits)
    if (refusal !== null) return Promise.reject(refusal)
    return new Promise((resolve, reject) => {
      this.#dispatcher.start(body, call, {
        reject,
        resolve: (answer, { route }) => {
          const got = answer.kind === 'page' && route !== null ? pageOf(body, answer, route.span) : null
          if (got === null) reject(unexpected(answer, 'a page'))
          else resolve(got)
        },
      })
    })
  }

  /** See `Holdfast.changes`. The deadline applies to each request; default: the longest. */
  changes(asked: FeedAsked, call: CoreCallOptions = {}): AsyncIterable<StoredBatch> {
    const ports: FeedPorts = {
      limits: this.#limits,
      clock: this.#clock,
      ready: (options) => this.ready(options),
      scanPage: (page, options) => this.scanPage(page, options),
      changesPage: (body, options) => this.changesPage(body, options),
    }
    return new Feed(ports, asked, call).batches()
  }

  /** See `FeedPorts.changesPage`. */
  changesPage(body: ChangesBody, call: CoreCallOptions): ReturnType<FeedPorts['changesPage']> {
    return new Promise((resolve, reject) => {
      this.#dispatcher.start(body, call, {
        reject,
        resolve: (answer, { route, tries }) => {
          if (answer.kind !== 'changed' || route === null) reject(unexpected(answer, 'changes'))
          else resolve({ ...answer, end: pageSpan(body, route.span).end!, turn: tries })
        },
      })
    })
  }

  /**
   * Applies a batch to one range, atomically and at most once: if every condition holds, all writes are applied, else
   * none.
   */
  write(write: Pick<WriteBody, 'conditions' | 'writes' | 'returnCurrent'>, call: CoreCallOptions = {}): Promise<Written> {
    const refusal = refusedWrite(write, this.#limits)
    if (refusal !== null) return Promise.reject(refusal)
    return this.#one({ kind: 'write', origin: null, ...write }, call, writeResult, 'written')
  }

  /** Splits the range that contains `at`, which becomes the first key of the new range. */
  split(at: Key, call: CoreCallOptions = {}): Promise<RangeId> {
    return this.#one(
      { kind: 'split', origin: null, at },
      call,
      (answer) => (answer.kind === 'split' ? answer.child : null),
      'split',
    )
  }

  placement(asked: Omit<PlacementBody, 'kind'>, call: CoreCallOptions = {}): Promise<PlacementReplyBody> {
    const take = (answer: Answer) => (answer.kind === 'placement' ? answer : null)
    return this.#one({ kind: 'placement', ...asked }, call, take, 'placement')
  }

  async configure(changes: Partial<Omit<ConfigureBody, 'kind'>>, call: CoreCallOptions = {}): Promise<void> {
    const { replicas = null, deadAfterMs = null, paused = null, node = null, finalizeUpgrade = null } = changes
    const body = { kind: 'configure', replicas, deadAfterMs, paused, node, finalizeUpgrade } as const
    configure.check(body, { limits: this.#limits, show: inHex })
    await this.#one(body, call, (answer) => (answer.kind === 'configured' ? answer : null), 'configured')
  }

  /** Makes the range's voter on node `to` its leader; succeeds at once if it is. */
  async transfer({ range, to }: { range: RangeId; to: NodeId }, call: CoreCallOptions = {}): Promise<void> {
    const { timeout = this.defaultTimeoutMs } = call
    const untilMs = this.#clock.monotonicMs() + parseDuration(timeout)
    const found = await this.#routeOf(range, call, untilMs)
    const body = { kind: 'transfer', found, to } as const
    const take = (answer: Answer): Answer | null => (answer.kind === 'transferred' ? answer : null)
    await this.#one(body, this.#until(untilMs, call), take, 'transferred')
  }

  /**
   * A range created recently is not yet known to every node. So nodes are asked for their routes one after the other,
   * then all nodes for their replicas, until the range is found or certainly does not exist.
   */
  async #routeOf(range: RangeId, call: CoreCallOptions, untilMs: number): Promise<Route> {
    const listed = this.#listed.get(range)
    if (listed !== undefined) return listed
    for (let turn = 0; ; turn++) {
      const { nodes } = await this.#allRoutes(turn, this.#until(untilMs, call))
      const found = this.#listed.get(range)
      if (found !== undefined) return found
      if ((turn + 1) % Math.max(1, nodes.length) !== 0) continue
      const answers = await this.#statuses(this.#until(untilMs, call))
      const held = heldOf(answers, range)
      if (held.newest !== null) return { descriptor: held.newest, leader: null }
      if (held.isNowhere) throw unknownRange(range)
      if (this.#clock.monotonicMs() >= untilMs) throw unfoundRange(range, this.#dispatcher.links.describe())
      await new Promise<void>((resolve) => this.#clock.setTimer(ASK_AGAIN_MS, resolve))
    }
  }

  #until(untilMs: number, call: CoreCallOptions): CoreCallOptions {
    return { ...call, timeout: Math.max(1, untilMs - this.#clock.monotonicMs()) }
  }

  /** All ranges, in key order, as one node knows them, and all nodes. A hint: it may be outdated. */
  routes(call: CoreCallOptions = {}): Promise<{ routes: readonly Route[]; nodes: readonly NodeInfo[] }> {
    return this.#allRoutes(0, call)
  }

  /** Each `turn` asks another node. */
  async #allRoutes(turn: number, call: CoreCallOptions): Promise<{ routes: readonly Route[]; nodes: readonly NodeInfo[] }> {
    const routes: Route[] = []
    // A node returns at most this many at once; fewer means that it knows no more.
    const limit = this.#limits.routesMax
    let from: Key | null = '' as Key
    while (from !== null) {
      const body = { kind: 'routes', turn, from, limit } as const
      const page: readonly Route[] = await this.#one(body, call, routesOf, 'routes')
      routes.push(...page)
      // A gap in the node's knowledge ends the list, because asking again would return the same.
      from = page.length < limit ? null : page.at(-1)!.descriptor.span.end
    }
    this.#listed = new Map(routes.map((route) => [route.descriptor.range, route]))
    return { routes, nodes: this.#dispatcher.links.nodes }
  }

  /** Queries every node and merges the results; nodes that do not answer within two seconds are reported as down. */
  async status(call: CoreCallOptions = {}): Promise<ClusterStatus> {
    const { cluster } = await this.ready(call)
    return mergeStatus(cluster, await this.#statuses(call))
  }

  async #statuses(call: CoreCallOptions): Promise<readonly StatusAnswer[]> {
    const { links } = this.#dispatcher
    const answers = new Map<number, StatusAnswer>()
    for (;;) {
      const unasked = links.nodes.filter((info) => !answers.has(info.node))
      if (unasked.length === 0) break
      for (const answer of await Promise.all(unasked.map((info) => this.#statusOf(info, call)))) {
        answers.set(answer.info.node, answer)
        // The answer may name nodes that were unknown so far; they are queried next.
        if (answer.status !== null) links.learn(answer.status.nodes)
      }
    }
    const all = [...answers.values()]
    const listed = new Set(
      all.flatMap(({ info, status }) => (status ? [info, ...status.nodes] : [])).map(({ node }) => node),
    )
    if (listed.size === 0) throw new HoldfastError('UNAVAILABLE', `no node answered: ${links.describe()}`)
    for (const { info } of all) if (!listed.has(info.node)) links.forget(info)
    return all.filter(({ info }) => listed.has(info.node))
  }

  /** The deadline applies to each request. */
  recovery(call: CoreCallOptions = {}): Recovery {
    const take = (answer: Answer) => (answer.kind === 'recovering' ? answer.page : null)
    return new Recovery({
      clock: this.#clock,
      status: () => this.status(call),
      order: (node, order) =>
        this.#one({ kind: 'recover', order, link: this.#dispatcher.links.forNode(node)! }, call, take, 'recovering'),
    })
  }

  /** Closes all connections. Open calls fail: writes that were sent with OUTCOME_UNKNOWN, all others with CANCELLED. */
  close(): void {
    this.#dispatcher.close()
  }

  #statusOf(info: NodeInfo, call: CoreCallOptions): Promise<StatusAnswer> {
    const link = this.#dispatcher.links.forNode(info.node)
    if (link === undefined) return Promise.resolve({ info, status: null })
    const timeout = Math.min(STATUS_DEADLINE_MS, parseDuration(call.timeout ?? STATUS_DEADLINE_MS))
    return new Promise((resolve, reject) => {
      const ending: Ending = {
        resolve: (answer) => resolve({ info, status: answer.kind === 'status' ? answer.status : null }),
        reject: (error) => (NOT_THE_NODE.includes(error.code) ? reject(error) : resolve({ info, status: null })),
      }
      this.#dispatcher.start({ kind: 'status', link }, { ...call, timeout }, ending)
    })
  }

  #one<T>(body: Body, call: CoreCallOptions, take: (answer: Answer) => T | null, expected: string): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#dispatcher.start(body, call, new One(take, expected, resolve, reject))
    })
  }
}

/** Completes a call that has a single reply. */
class One<T> implements Ending {
  readonly #take: (answer: Answer) => T | null
  readonly #expected: string
  readonly #resolve: (value: T) => void
  readonly reject: (error: HoldfastError) => void

  constructor(
    take: (answer: Answer) => T | null,
    expected: string,
    resolve: (value: T) => void,
    reject: (error: HoldfastError) => void,
  ) {
    this.#take = take
    this.#expected = expected
    this.#resolve = resolve
    this.reject = reject
  }

  resolve(answer: Answer): void {
    const value = this.#take(answer)
    if (value === null) this.reject(unexpected(answer, this.#expected))
    else this.#resolve(value)
  }
}

function routesOf(answer: Answer): readonly Route[] | null {
  return answer.kind === 'routes' ? answer.routes : null
}

function writeResult(answer: Answer): Written | null {
  return answer.kind === 'written' ? { version: answer.version, results: answer.results } : null
}
