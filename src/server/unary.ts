import { ClientCore } from '../client/core.js'
import { explainEncodings } from '../client/data/value-conditions.js'
import { RawConditionError } from '../client/errors.js'
import { GrpcConnector } from '../client/grpc/connector.js'
import { newSessionId } from '../client/real-ports.js'
import { getAtOneMoment } from '../client/scans/get-many.js'
import type { Principal } from '../common/access/principal.js'
import { assertNever } from '../common/base/assert.js'
import { HoldfastError } from '../common/base/errors.js'
import type { Key, SessionId } from '../common/base/ids.js'
import { KEYSPACES, keyspaceSpan, splitStoredKey, storedKey } from '../common/base/keyspace.js'
import { limits } from '../common/base/limits.js'
import type { Dialer } from '../common/grpc/dialer.js'
import { toProtoChange } from '../common/protocol/changes.js'
import type { Condition } from '../common/protocol/conditions.js'
import type * as proto from '../common/protocol/generated/holdfast.js'
import type { Row } from '../common/protocol/rows.js'
import type { NodeStatus } from '../common/protocol/status.js'
import { toProtoStatus } from '../common/protocol/status.js'
import { fromProtoWeakRead, isForAnyReplica } from '../common/protocol/weak-read.js'
import type { Write } from '../common/protocol/writes.js'
import { checkDecodable } from './api/unary/decodable.js'
import { audited, type CallContext, type UnaryHandler } from './api/unary/handlers.js'
import { readScanPage } from './api/unary/scan-page.js'
import { divideLargeBatches } from './api/unary/watch-batches.js'
import { realClock, realRandom } from './node/real-ports.js'

/** Watch batches are smaller than the SDK's default, because this node buffers one for each of its callers. */
const WATCH_BATCH = { changesMax: 1_000, bytesMax: 64 * 1024, lingerMs: 0 }

/**
 * Implements the KeyValue and Admin services for clients without the SDK.
 *
 * Any node accepts a call, and forwards it to the range's leader through an embedded SDK client (`ClientCore`). The
 * call therefore gets the SDK's routing, retries and deduplication. The embedded client authenticates as the node,
 * which may do anything, so this class must check the caller's permissions before it forwards a call.
 */
export class UnaryService implements UnaryHandler {
  /** Address at which this process reaches its own node; the advertised address may not work from here. */
  readonly #endpoint: () => string
  readonly #status: () => NodeStatus | 'starting' | null
  readonly #dialer: Dialer
  #core: ClientCore | null = null
  #systemCore: ClientCore | null = null
  #isClosed = false

  constructor(options: { endpoint: () => string; status: () => NodeStatus | 'starting' | null; dialer: Dialer }) {
    this.#dialer = options.dialer
    this.#endpoint = options.endpoint
    this.#status = options.status
  }

  async get({ keyType, key, weak }: proto.GetRequest, call: CallContext): Promise<proto.GetResponse> {
    const { results } = await this.getMany({ keyType, keys: [key], weak }, call)
    return results[0]!
  }

  async getMany(request: proto.GetManyRequest, call: CallContext): Promise<proto.GetManyResponse> {
    const keys = request.keys.map((key) => toStoredKey(request.keyType, key))
    call.principal.requireKeys('read', keys)
    const read = { ...call, weak: fromProtoWeakRead(request.weak) }
    const rows = await (isForAnyReplica(read.weak)
      ? this.client.get(keys, read)
      : getAtOneMoment(this.client, keys, read))
    return { results: rows.map((row) => ({ entry: row === null ? null : toEntry(row) })) }
  }

  async put(request: proto.PutRequest, call: CallContext): Promise<proto.PutResponse> {
    const key = toStoredKey(request.keyType, request.key)
    const { codec, value } = request
    const ttlMs = request.ttlMs ?? undefined
    return this.#write(conditionsOf(key, request.condition), [{ kind: 'put', key, codec, value, ttlMs }], call)
  }

  async delete(request: proto.DeleteRequest, call: CallContext): Promise<proto.DeleteResponse> {
    const key = toStoredKey(request.keyType, request.key)
    const { version, results } = await this.#write(
      conditionsOf(key, request.condition),
      [{ kind: 'delete', key }],
      call,
    )
    return { version, deleted: results[0] === true }
  }

  async increment(
    { keyType, key, by, codec, ttlMs }: proto.IncrementRequest,
    call: CallContext,
  ): Promise<proto.IncrementResponse> {
    const writes: Write[] = [
      { kind: 'increment', key: toStoredKey(keyType, key), by, codec, ttlMs: ttlMs ?? undefined },
    ]
    const { version, results } = await this.#write([], writes, call)
    return { version, value: Number(results[0]) }
  }

  async expire(
    { keyType, key: bytes, ttlMs, condition }: proto.ExpireRequest,
    call: CallContext,
  ): Promise<proto.ExpireResponse> {
    const key = toStoredKey(keyType, bytes)
    const writes: Write[] = [{ kind: 'expire', key, ttlMs: ttlMs ?? undefined }]
    const { version, results } = await this.#write(conditionsOf(key, condition), writes, call)
    return { version, updated: results[0] === true }
  }

  async batch({ keyType, operations }: proto.BatchRequest, call: CallContext): Promise<proto.BatchResponse> {
    const conditions: Condition[] = []
    const writes: Write[] = []
    for (const operation of operations) {
      const key = toStoredKey(keyType, operation.key)
      if (operation.kind === 'check') conditions.push(...conditionsOf(key, operation.condition))
      else if (operation.kind === 'delete') writes.push({ ...operation, key })
      else writes.push({ ...operation, key, ttlMs: operation.ttlMs ?? undefined })
    }
    const { version, results } = await this.#write(conditions, writes, call)
    return { version, results: results.filter((result) => typeof result === 'number') }
  }

  async scan(request: proto.ScanRequest, call: CallContext): Promise<proto.ScanResponse> {
    const { keyType, reverse, countOnly } = request
    const keysOnly = request.keysOnly || countOnly
    const limit = (countOnly ? 0 : request.limit) || limits.scanRowsMax
    const weak = fromProtoWeakRead(request.weak)
    const keyspace = keyspaceSpan(KEYSPACES[keyType])
    const start = toStoredKey(keyType, request.start)
    const end = request.end === null ? keyspace.end : toStoredKey(keyType, request.end)
    if (start >= end!) return { entries: [], next: null, count: countOnly ? 0 : null }
    call.principal.requireSpan({ start, end })
    const page = await readScanPage(this.client, { start, end, reverse, limit, keysOnly, countOnly }, { ...call, weak })
    const next = page.resume === null ? null : userBytes(page.resume)
    return countOnly ? { entries: [], next, count: page.count } : { entries: page.rows.map(toEntry), next, count: null }
  }

  async *watch(
    request: proto.WatchRequest,
    signal: AbortSignal,
    principal: Principal,
  ): AsyncIterable<proto.WatchResponse> {
    const { keyType, cursor, snapshot, keysOnly } = request
    const from = cursor !== null ? { cursor } : snapshot ? 'snapshot' : 'now'
    const start = toStoredKey(keyType, request.start)
    const end = request.end === null ? keyspaceSpan(KEYSPACES[keyType]).end! : toStoredKey(keyType, request.end)
    principal.requireSpan({ start, end })
    // Use the default timeout, so that the caller soon moves to another node if this one is partitioned.
    const call = { signal, timeout: limits.defaultTimeoutMs }
    const batches = this.client.changes({ start, end, from, keysOnly, ...WATCH_BATCH }, call)
    for await (const batch of divideLargeBatches(batches)) {
      await principal.identity.renew?.()
      principal.requireSpan({ start, end })
      // The cursor comes from the caller and contains keys of its own, so checking the span is not enough.
      principal.requireKeys(
        'read',
        batch.changes.map(({ key }) => key),
      )
      const changes = batch.changes.map((change) => ({ ...change, key: splitStoredKey(change.key).bytes as Key }))
      yield { changes: changes.map(toProtoChange), cursor: batch.cursor, snapshot: batch.snapshot }
    }
  }

  async split({ keyType, key }: proto.SplitRequest, call: CallContext) {
    const split = this.client.split(toStoredKey(keyType, key), call)
    return { range: await audited(split, (outcome) => call.principal.logChange('split', outcome)) }
  }

  async transferLeader(
    { range, node }: proto.TransferLeaderRequest,
    call: CallContext,
  ): Promise<proto.TransferLeaderResponse> {
    const transfer = { range, to: node }
    await audited(this.client.transfer(transfer, call), (outcome) =>
      call.principal.logChange('transfer', outcome, transfer),
    )
    return {}
  }

  async status(): Promise<proto.StatusResponse> {
    return { status: toProtoStatus(this.#statusOfMember()) }
  }

  close(): void {
    this.#core?.close()
    this.#systemCore?.close()
    this.#isClosed = true
  }

  /** This method is async so that a failed check rejects instead of throwing synchronously. */
  async #write(conditions: readonly Condition[], writes: readonly Write[], call: CallContext) {
    const { principal } = call
    principal.requireBatch({ conditions, writes })
    checkDecodable(writes)
    const isAudited = principal.auditsWrites(writes)
    // Without the current values, only the codecs are compared. A node must not spend its time on decoded values.
    const written = this.client.write({ conditions, writes, returnCurrent: false }, call).catch((error: unknown) => {
      throw error instanceof RawConditionError ? explainEncodings(error, conditions) : error
    })
    return isAudited ? audited(written, (outcome) => principal.logWrites(writes, outcome)) : written
  }

  /** @throws HoldfastError UNAVAILABLE while the node is starting or belongs to no cluster yet. */
  #statusOfMember(): NodeStatus {
    const status = this.#status()
    if (status === 'starting') throw new HoldfastError('UNAVAILABLE', 'the node is starting')
    if (status !== null) return status
    throw new HoldfastError('UNAVAILABLE', 'this node belongs to no cluster yet: run `holdfast init`')
  }

  /** The client that forwards calls. It is created on first use, because most nodes have no unary callers. */
  get client(): ClientCore {
    this.#core = this.#ensureClient(this.#core)
    return this.#core
  }

  /** The client for users and roles. It has its own connections, so that authentication never waits behind callers. */
  get systemClient(): ClientCore {
    this.#systemCore = this.#ensureClient(this.#systemCore)
    return this.#systemCore
  }

  #ensureClient(existing: ClientCore | null): ClientCore {
    if (this.#isClosed) throw new HoldfastError('UNAVAILABLE', 'the node is stopping')
    if (existing !== null) return existing
    // Throws unless the node is ready to serve.
    this.#statusOfMember()
    return new ClientCore({
      connector: new GrpcConnector({ dialer: this.#dialer }),
      endpoints: [this.#endpoint()],
      limits,
      clock: realClock,
      random: realRandom,
      defaultTimeoutMs: limits.defaultTimeoutMs,
      isShared: true,
      newSessionId: (): SessionId => newSessionId(),
    })
  }
}

function toStoredKey(keyType: proto.KeyType, key: Uint8Array): Key {
  return storedKey(KEYSPACES[keyType], Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1'))
}

function userBytes(key: Key): Uint8Array {
  return Buffer.from(splitStoredKey(key).bytes, 'latin1')
}

function toEntry(row: Row): proto.Entry {
  return {
    key: userBytes(row.key),
    value: row.value,
    codec: row.codec,
    version: row.version,
    expiresAtMs: row.expiresAt ?? null,
  }
}

function conditionsOf(key: Key, condition: proto.Condition | null): Condition[] {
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
