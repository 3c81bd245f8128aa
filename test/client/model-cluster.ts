import type { Key, NodeId, RangeId, Version } from '../../src/common/base/ids.js'
import { compareEnds, contains } from '../../src/common/base/span.js'
import type { Condition, FailedCondition } from '../../src/common/protocol/conditions.js'
import type { RangeRequest, Reply, ReplyError, Request } from '../../src/common/protocol/requests.js'
import type { Route } from '../../src/common/protocol/routes.js'
import type { Row } from '../../src/common/protocol/rows.js'
import type { Write } from '../../src/common/protocol/writes.js'
import {
  asNode,
  FakeCluster,
  FIRST_VERSION,
  nodeStatus,
  type ReceivedRequest,
  replicaStatus,
  route,
} from './fake-cluster.js'

/** A simple but correct cluster with one map of values. Only leaders answer, and only for their range. */
export class ModelCluster extends FakeCluster {
  readonly rows = new Map<Key, Row>()
  /** All executed requests, in order. */
  readonly executed: RangeRequest[] = []
  /** The true routes. Route lookups return `routes` instead, which may be stale. */
  actualRoutes: Route[]
  rowsPerPageMax = 1_000
  rowsPerGetMax = 1_000
  #version: number = FIRST_VERSION
  /** Sequences of writes that were executed, or must never be. */
  readonly #written = new Set<number>()
  readonly #overtaken = new Set<number>()
  /** Prepared writes by the sequence of their commit, which applies them all at once. So the model needs no locks. */
  readonly #prepared = new Map<number, readonly Write[]>()
  readonly #applied: Write[] = []
  /** Writes with a lower sequence are not executed any more. */
  #lowest = 1

  constructor(actualRoutes: Route[] = [route({ range: 2 }, 1)], reported: readonly Route[] = actualRoutes) {
    super({ routes: reported })
    this.actualRoutes = actualRoutes
    this.answerAll((incoming) => this.execute(incoming))
  }

  /** Runs everything in progress until the promise has settled. */
  async run<T>(promise: Promise<T>): Promise<T> {
    let isDone = false
    const done = promise.finally(() => {
      isDone = true
    })
    done.catch(() => {})
    for (let step = 0; step < 10_000 && !isDone; step++) {
      for (let job = 0; job < 10; job++) await Promise.resolve()
      this.clock.advance(1)
    }
    return done
  }

  /** The values written to the key, in order. */
  written(key: Key): string[] {
    return this.#applied.flatMap((write) =>
      write.key === key && write.kind === 'put' ? [Buffer.from(write.value).toString()] : [],
    )
  }

  /** Splits the range that contains `at` there. The second half becomes a new range led by `leader`. */
  split(at: Key, leader: number): void {
    const old = this.actualRoutes.find(({ descriptor }) => contains(descriptor.span, at))!
    const { epoch, generation, range, span } = old.descriptor
    const id = Math.max(...this.actualRoutes.map(({ descriptor }) => descriptor.range)) + 1
    this.actualRoutes = this.actualRoutes.filter((other) => other !== old)
    const left = { range, start: span.start, end: at, generation: generation + 1, epoch }
    const right = { range: id, start: at, end: span.end, generation: generation + 1 }
    this.actualRoutes.push(route(left, old.leader), route(right, leader))
  }

  /** Makes node `to` the leader of the range. */
  setLeader(range: RangeId, to: NodeId): void {
    this.actualRoutes = this.actualRoutes.map((each) =>
      each.descriptor.range === range ? { ...each, leader: to } : each,
    )
  }

  execute(incoming: ReceivedRequest): void {
    const { request } = incoming
    if (request.kind === 'routes') throw new Error('route lookups are answered by FakeCluster')
    if (request.kind === 'recover' || request.kind === 'compact') throw new Error(`the model cannot ${request.kind}`)
    if (request.kind === 'status') {
      const replicas = this.actualRoutes.map(({ descriptor }) => replicaStatus(descriptor))
      const status = nodeStatus(incoming.node.info.node, replicas)
      incoming.reply({ id: request.id, version: 0 as Version, kind: 'status', status })
      return
    }
    const rejection = this.#rejectionOf(incoming, request)
    if (rejection !== null) {
      incoming.reject(rejection.code!, rejection)
      return
    }
    this.executed.push(request)
    incoming.reply(this.#reply(request))
  }

  #rejectionOf(incoming: ReceivedRequest, request: RangeRequest): Partial<ReplyError> | null {
    const { generation, range } = request
    const found = this.actualRoutes.find(({ descriptor }) => descriptor.range === range)
    const keys = keysOf(request)
    const isWithin = found !== undefined && keys.every((key) => contains(found.descriptor.span, key))
    const isCurrent = request.kind === 'transfer' || found?.descriptor.generation === generation
    if (!isWithin || !isCurrent || !holdsEnd(request, found)) {
      const around = this.actualRoutes.filter(({ descriptor }) => keys.some((key) => contains(descriptor.span, key)))
      return { code: 'RANGE_MOVED', routes: around }
    }
    if (found.leader !== asNode(incoming.node.info.node)) return { code: 'NOT_LEADER', routes: [found] }
    if (request.kind !== 'write') return null
    const { sequence } = request.origin!
    if (sequence < this.#lowest || this.#overtaken.has(sequence)) return { code: 'SESSION_EXPIRED' }
    if (request.order?.after.some((before) => !this.#written.has(before))) return { code: 'OUT_OF_ORDER' }
    return null
  }

  #reply(request: RangeRequest): Reply {
    const { id } = request
    switch (request.kind) {
      case 'get': {
        const rows = request.keys.slice(0, this.rowsPerGetMax).map((key) => this.rows.get(key) ?? null)
        return { id, kind: 'rows', version: this.#version as Version, rows }
      }
      case 'scan':
        return this.#page(request)
      case 'discard':
      case 'changes':
        throw new Error('the model keeps no history')
      case 'push':
        if (!this.#written.has(request.transactionId.sequence)) this.#overtaken.add(request.transactionId.sequence)
        return { id, kind: 'pushed', version: 0 as Version, commit: null }
      case 'release':
        return { id, kind: 'released', version: 0 as Version }
      case 'write':
        return this.#write(request)
      case 'split':
        this.split(request.at, 1)
        return { id, kind: 'split', version: this.#next(), child: this.actualRoutes.at(-1)!.descriptor.range }
      case 'placement':
      case 'configure':
        return { id, kind: 'configured', version: 0 as Version }
      case 'transfer':
        this.setLeader(request.range, request.to)
        return { id, kind: 'transferred', version: 0 as Version }
    }
  }

  #page(request: Extract<Request, { kind: 'scan' }>): Reply {
    const { end, id, keysOnly, limit, reverse, start } = request
    const rows = [...this.rows.values()].filter(({ key }) => start <= key && (end === null || key < end))
    rows.sort((a, b) => (a.key < b.key ? -1 : 1))
    if (reverse) rows.reverse()
    const page = rows.slice(0, Math.min(limit, this.rowsPerPageMax))
    const shown = keysOnly ? page.map((row) => ({ ...row, value: new Uint8Array() })) : page
    const following = rows[page.length]?.key ?? null
    const next = reverse && following !== null ? (`${following}\0` as Key) : following
    return { id, kind: 'page', version: this.#version as Version, rows: shown, next }
  }

  #write(request: Extract<Request, { kind: 'write' }>): Reply {
    const { conditions, id, returnCurrent, writes } = request
    const failed = conditions
      .filter((condition) => !this.#holds(condition))
      .map(({ key }) => this.#failed(key, returnCurrent))
    if (failed.length > 0) {
      const error = {
        code: 'CONDITION_FAILED',
        message: 'a condition failed',
        retryAfterMs: null,
        routes: [],
        failed,
      } as const
      return { id, version: this.#version as Version, kind: 'error', error }
    }
    const version = this.#next()
    const { lowestPending, sequence: own } = request.origin!
    this.#written.add(own)
    this.#lowest = Math.max(lowestPending, this.#lowest)
    for (const sequence of request.order?.abandoned ?? []) this.#overtaken.add(sequence)
    const commit = request.transaction?.prepare?.id.sequence
    if (commit !== undefined) {
      this.#prepared.set(commit, [...(this.#prepared.get(commit) ?? []), ...writes])
      const results = writes.filter(({ kind }) => kind === 'delete').map(({ key }) => this.rows.has(key))
      return { id, kind: 'written', version, results }
    }
    this.#apply(this.#prepared.get(own) ?? [], version)
    return { id, kind: 'written', version, results: this.#apply(writes, version) }
  }

  #apply(writes: readonly Write[], version: Version): boolean[] {
    this.#applied.push(...writes)
    const results: boolean[] = []
    for (const write of writes) {
      if (write.kind === 'delete') results.push(this.rows.delete(write.key))
      else if (write.kind === 'put')
        this.rows.set(write.key, { key: write.key, version, codec: write.codec, value: write.value })
    }
    return results
  }

  #holds(condition: Condition): boolean {
    const row = this.rows.get(condition.key)
    if (condition.kind === 'absent') return row === undefined
    if (condition.kind === 'version') return row?.version === condition.version
    if (condition.kind === 'span') throw new Error('the model has no span conditions')
    return row?.codec === condition.codec && Buffer.compare(row.value, condition.value) === 0
  }

  #failed(key: Key, returnCurrent: boolean): FailedCondition {
    const row = this.rows.get(key)
    if (row === undefined) return { key, version: 0 as Version, value: null, codec: 'bytes' }
    return { key, version: row.version, value: returnCurrent ? row.value : null, codec: row.codec }
  }

  #next(): Version {
    return ++this.#version as Version
  }
}

function keysOf(request: RangeRequest): readonly Key[] {
  switch (request.kind) {
    case 'get':
      return request.keys
    case 'changes':
    case 'scan':
      return [request.start]
    case 'write':
      return [...request.writes, ...request.conditions].map(({ key }) => key)
    case 'split':
      return [request.at]
    case 'push':
      return [request.anchor]
    case 'release':
      return [request.key]
    case 'placement':
    case 'configure':
    case 'discard':
    case 'transfer':
      return []
  }
}

function holdsEnd(request: RangeRequest, found: Route): boolean {
  return request.kind !== 'scan' || compareEnds(request.end, found.descriptor.span.end) <= 0
}
