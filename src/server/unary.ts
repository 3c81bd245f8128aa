import { assertNever } from '../base/assert.js'
import { HoldfastError } from '../base/errors.js'
import type { Key, SessionId, Version } from '../base/ids.js'
import { KEYSPACES, keyspaceSpan, splitStoredKey, storedKey } from '../base/keyspace.js'
import { limits } from '../base/limits.js'
import { ClientCore } from '../client/core.js'
import { newSessionId } from '../client/real-ports.js'
import type { Condition } from '../protocol/conditions.js'
import type { Row } from '../protocol/rows.js'
import type { NodeStatus } from '../protocol/status.js'
import type { Write } from '../protocol/writes.js'
import { GrpcConnector } from '../transport/connector.js'
import type { TransferAsked } from '../transport/unary/admin.js'
import type { UnaryHandler } from '../transport/unary/calls.js'
import type { ChangesAsked, ChangesResult } from '../transport/unary/changes.js'
import type { CallContext, Entry, If, KeyAsked, Namespace } from '../transport/unary/common.js'
import type { GetAsked, GetManyAsked } from '../transport/unary/get.js'
import type { ScanAsked } from '../transport/unary/scan.js'
import type { AddAsked, AddResult, BatchAsked, BatchResult, DeleteAsked, PutAsked } from '../transport/unary/writes.js'
import { refuseUnreadable } from './readable.js'
import { realClock, realRandom } from './real-ports.js'

/** Smaller than in the SDK: this node holds the batches of all its callers. */
const CHANGES_BATCH = { changesMax: 1_000, bytesMax: 64 * 1024, lingerMs: 0 }

/**
 * Implements the unary services. A call may go to any node, which forwards it to the leader using the SDK's core: so
 * routing, retries and at-most-once semantics are the same. All unary writes of a node belong to one session.
 */
export class UnaryService implements UnaryHandler {
  /** Address at which this process reaches its own node; the advertised address may not work from here. */
  readonly #endpoint: () => string
  readonly #status: () => NodeStatus | 'starting' | null
  #core: ClientCore | null = null

  constructor(options: { endpoint: () => string; status: () => NodeStatus | 'starting' | null }) {
    this.#endpoint = options.endpoint
    this.#status = options.status
  }

  async get({ namespace, key, weak }: GetAsked, call: CallContext): Promise<Entry | null> {
    const [row] = await this.#client.get([stored(namespace, key)], { ...call, weak })
    return row === null || row === undefined ? null : entry(row)
  }

  async getMany(request: GetManyAsked, call: CallContext): Promise<readonly (Entry | null)[]> {
    const keys = request.keys.map((key) => stored(request.namespace, key))
    return (await this.#client.get(keys, { ...call, weak: request.weak })).map((row) =>
      row === null ? null : entry(row),
    )
  }

  async put(request: PutAsked, call: CallContext): Promise<{ readonly version: Version }> {
    const key = stored(request.namespace, request.key)
    const { codec, value } = request
    return this.#write(conditionsOf(key, request.condition), [{ kind: 'put', key, codec, value }], call)
  }

  async delete(
    request: DeleteAsked,
    call: CallContext,
  ): Promise<{ readonly version: Version; readonly deleted: boolean }> {
    const key = stored(request.namespace, request.key)
    const { version, results } = await this.#write(
      conditionsOf(key, request.condition),
      [{ kind: 'delete', key }],
      call,
    )
    return { version, deleted: results[0] === true }
  }

  async add({ namespace, key, by, codec }: AddAsked, call: CallContext): Promise<AddResult> {
    const writes: Write[] = [{ kind: 'add', key: stored(namespace, key), by, codec }]
    const { version, results } = await this.#write([], writes, call)
    return { version, sum: Number(results[0]) }
  }

  async batch({ namespace, operations }: BatchAsked, call: CallContext): Promise<BatchResult> {
    const conditions: Condition[] = []
    const writes: Write[] = []
    for (const operation of operations) {
      const key = stored(namespace, operation.key)
      if (operation.kind === 'check') conditions.push(...conditionsOf(key, operation.condition))
      else writes.push({ ...operation, key })
    }
    const { version, results } = await this.#write(conditions, writes, call)
    return { version, sums: results.filter((result) => typeof result === 'number') }
  }

  async scan(
    request: ScanAsked,
    call: CallContext,
  ): Promise<{ readonly entries: readonly Entry[]; readonly next: Uint8Array | null }> {
    const { namespace, reverse, limit, keysOnly, weak } = request
    const whole = keyspaceSpan(KEYSPACES[namespace])
    const start = stored(namespace, request.start)
    const end = request.end === null ? whole.end : stored(namespace, request.end)
    if (start >= end!) return { entries: [], next: null }
    const page = await this.#client.scanPage({ start, end, reverse, limit, keysOnly, at: null }, { ...call, weak })
    return { entries: page.rows.map(entry), next: page.resume === null ? null : userBytes(page.resume) }
  }

  async *changes(request: ChangesAsked, signal: AbortSignal): AsyncIterable<ChangesResult> {
    const { namespace, from, keysOnly } = request
    const start = stored(namespace, request.start)
    const end = request.end === null ? keyspaceSpan(KEYSPACES[namespace]).end! : stored(namespace, request.end)
    // The usual deadline: if this node is cut off, the caller should soon continue at another one.
    const call = { signal, deadlineMs: limits.defaultDeadlineMs }
    for await (const batch of this.#client.changes({ start, end, from, keysOnly, ...CHANGES_BATCH }, call)) {
      const changes = batch.changes.map((change) => ({ ...change, key: splitStoredKey(change.key).bytes as Key }))
      yield { ...batch, changes }
    }
  }

  async split({ namespace, key }: KeyAsked, call: CallContext) {
    return { range: await this.#client.split(stored(namespace, key), call) }
  }

  transfer(request: TransferAsked, call: CallContext): Promise<void> {
    return this.#client.transfer(request, call)
  }

  async status(): Promise<NodeStatus> {
    return this.#statusOfMember()
  }

  close(): void {
    this.#core?.close()
    this.#core = null
  }

  /** Async, so that errors of the checks are rejections, too. */
  async #write(conditions: readonly Condition[], writes: readonly Write[], call: CallContext) {
    refuseUnreadable(writes)
    return this.#client.write({ conditions, writes, wantValue: false }, call)
  }

  /** @throws HoldfastError UNAVAILABLE while the node is starting or belongs to no cluster yet. */
  #statusOfMember(): NodeStatus {
    const status = this.#status()
    if (status === 'starting') throw new HoldfastError('UNAVAILABLE', 'the node is starting')
    if (status !== null) return status
    throw new HoldfastError('UNAVAILABLE', 'this node belongs to no cluster yet: run `holdfast init`')
  }

  /** Created at the first call, because most nodes have no unary callers. */
  get #client(): ClientCore {
    if (this.#core !== null) return this.#core
    this.#statusOfMember()
    this.#core = new ClientCore({
      connector: new GrpcConnector(),
      endpoints: [this.#endpoint()],
      limits,
      clock: realClock,
      random: realRandom,
      defaultDeadlineMs: limits.defaultDeadlineMs,
      isShared: true,
      newSessionId: (): SessionId => newSessionId(),
    })
    return this.#core
  }
}

function stored(namespace: Namespace, key: Uint8Array): Key {
  return storedKey(KEYSPACES[namespace], Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1'))
}

function userBytes(key: Key): Uint8Array {
  return Buffer.from(splitStoredKey(key).bytes, 'latin1')
}

function entry(row: Row): Entry {
  return { key: userBytes(row.key), value: row.value, codec: row.codec, version: row.version }
}

function conditionsOf(key: Key, condition: If | null): Condition[] {
  if (condition === null) return []
  switch (condition.kind) {
    case 'absent':
      return [{ kind: 'absent', key }]
    case 'version':
      return [{ kind: 'version', key, version: condition.version }]
    case 'value':
      return [{ kind: 'value', key, codec: condition.codec, value: condition.value }]
    default:
      return assertNever(condition)
  }
}
