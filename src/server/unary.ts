import type { Principal } from '../common/access/principal.js'
import { assertNever } from '../common/base/assert.js'
import { HoldfastError } from '../common/base/errors.js'
import type { Key, SessionId, Version } from '../common/base/ids.js'
import { KEYSPACES, keyspaceSpan, splitStoredKey, storedKey } from '../common/base/keyspace.js'
import { limits } from '../common/base/limits.js'
import { ClientCore } from '../client/core.js'
import { newSessionId } from '../client/real-ports.js'
import type { Condition } from '../common/protocol/conditions.js'
import type { Row } from '../common/protocol/rows.js'
import type { NodeStatus } from '../common/protocol/status.js'
import type { Write } from '../common/protocol/writes.js'
import { GrpcConnector } from '../client/grpc/connector.js'
import type { Dialer } from '../common/grpc/dialer.js'
import type { TransferAsked } from '../common/grpc/unary/admin.js'
import type { UnaryHandler } from '../common/grpc/unary/calls.js'
import type { ChangesAsked, ChangesResult } from '../common/grpc/unary/changes.js'
import type { CallContext, Entry, If, KeyAsked, Namespace } from '../common/grpc/unary/common.js'
import { audited } from '../common/grpc/unary/common.js'
import type { GetAsked, GetManyAsked } from '../common/grpc/unary/get.js'
import type { ScanAsked } from '../common/grpc/unary/scan.js'
import type { AddAsked, AddResult, BatchAsked, BatchResult, DeleteAsked, PutAsked } from '../common/grpc/unary/writes.js'
import { refuseUnreadable } from './readable.js'
import { realClock, realRandom } from './real-ports.js'

/** Watch batches are smaller than the SDK's default, because this node buffers one for each of its callers. */
const CHANGES_BATCH = { changesMax: 1_000, bytesMax: 64 * 1024, lingerMs: 0 }

/**
 * Implements the KeyValue and Admin services for clients without the SDK. Any node accepts a call and forwards it to
 * the range's leader through the SDK's `ClientCore`, so routing, retries and at-most-once semantics are the same. All
 * unary writes of a node share one session. Forwarded requests carry the node's unlimited permissions, so the caller's
 * are checked here.
 */
export class UnaryService implements UnaryHandler {
  /** Address at which this process reaches its own node; the advertised address may not work from here. */
  readonly #endpoint: () => string
  readonly #status: () => NodeStatus | 'starting' | null
  readonly #dialer: Dialer
  #core: ClientCore | null = null
  #isClosed = false

  constructor(options: { endpoint: () => string; status: () => NodeStatus | 'starting' | null; dialer: Dialer }) {
    this.#dialer = options.dialer
    this.#endpoint = options.endpoint
    this.#status = options.status
  }

  async get({ namespace, key, weak }: GetAsked, call: CallContext): Promise<Entry | null> {
    return (await this.getMany({ namespace, keys: [key], weak }, call))[0] ?? null
  }

  async getMany(request: GetManyAsked, call: CallContext): Promise<readonly (Entry | null)[]> {
    const keys = request.keys.map((key) => stored(request.namespace, key))
    call.principal.requireKeys('read', keys)
    return (await this.client.get(keys, { ...call, weak: request.weak })).map((row) =>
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
    call.principal.requireSpan({ start, end })
    const page = await this.client.scanPage({ start, end, reverse, limit, keysOnly, at: null }, { ...call, weak })
    return { entries: page.rows.map(entry), next: page.resume === null ? null : userBytes(page.resume) }
  }

  async *changes(request: ChangesAsked, signal: AbortSignal, principal: Principal): AsyncIterable<ChangesResult> {
    const { namespace, from, keysOnly } = request
    const start = stored(namespace, request.start)
    const end = request.end === null ? keyspaceSpan(KEYSPACES[namespace]).end! : stored(namespace, request.end)
    principal.requireSpan({ start, end })
    // Use the default timeout, so that the caller soon moves to another node if this one is partitioned.
    const call = { signal, timeout: limits.defaultTimeoutMs }
    for await (const batch of this.client.changes({ start, end, from, keysOnly, ...CHANGES_BATCH }, call)) {
      await principal.identity.renew?.()
      principal.requireSpan({ start, end })
      // The cursor comes from the caller and contains keys of its own, so checking the span is not enough.
      principal.requireKeys(
        'read',
        batch.changes.map(({ key }) => key),
      )
      const changes = batch.changes.map((change) => ({ ...change, key: splitStoredKey(change.key).bytes as Key }))
      yield { ...batch, changes }
    }
  }

  async split({ namespace, key }: KeyAsked, call: CallContext) {
    const split = this.client.split(stored(namespace, key), call)
    return { range: await audited(split, (outcome) => call.principal.logChange('split', outcome)) }
  }

  transfer(request: TransferAsked, call: CallContext): Promise<void> {
    return audited(this.client.transfer(request, call), (outcome) =>
      call.principal.logChange('transfer', outcome, { ...request }),
    )
  }

  async status(): Promise<NodeStatus> {
    return this.#statusOfMember()
  }

  close(): void {
    this.#core?.close()
    this.#isClosed = true
  }

  /** This method is async so that a failed check rejects instead of throwing synchronously. */
  async #write(conditions: readonly Condition[], writes: readonly Write[], call: CallContext) {
    const { principal } = call
    principal.requireBatch({ conditions, writes })
    refuseUnreadable(writes)
    const { isAudited } = principal
    const written = this.client.write({ conditions, writes, returnCurrent: false }, call)
    return isAudited ? audited(written, (outcome) => principal.logWrites(writes.length, outcome)) : written
  }

  /** @throws HoldfastError UNAVAILABLE while the node is starting or belongs to no cluster yet. */
  #statusOfMember(): NodeStatus {
    const status = this.#status()
    if (status === 'starting') throw new HoldfastError('UNAVAILABLE', 'the node is starting')
    if (status !== null) return status
    throw new HoldfastError('UNAVAILABLE', 'this node belongs to no cluster yet: run `holdfast init`')
  }

  /**
   * The client that forwards calls. It is created on first use, because most nodes have neither users nor unary
   * callers.
   */
  get client(): ClientCore {
    if (this.#isClosed) throw new HoldfastError('UNAVAILABLE', 'the node is stopping')
    if (this.#core !== null) return this.#core
    this.#statusOfMember()
    this.#core = new ClientCore({
      connector: new GrpcConnector({ dialer: this.#dialer }),
      endpoints: [this.#endpoint()],
      limits,
      clock: realClock,
      random: realRandom,
      defaultTimeoutMs: limits.defaultTimeoutMs,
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
