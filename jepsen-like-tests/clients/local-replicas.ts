import { fileURLToPath } from 'node:url'
import {
  type ClientDuplexStream,
  credentials,
  type GrpcObject,
  loadPackageDefinition,
  type ServiceClientConstructor,
} from '@grpc/grpc-js'
import { loadSync } from '@grpc/proto-loader'
import { unpack } from 'msgpackr'

const PROTO = fileURLToPath(new URL('../../../proto/holdfast/v1/holdfast.proto', import.meta.url))
const META_RANGE = 1
/** The key space prefix of string and binary keys. */
const RAW = Buffer.from([0, 0, 0, 16])
const CODEC_MSGPACK = 3
/** Follower reads: any replica answers once it has applied what the caller has seen. */
const FOLLOWER = { kind: 2 }
const KEYSPACE_BYTES = 4
const TIMEOUT_MS = 20_000
const PAGE_ROWS = 1_000
const PAGE_BYTES = 1024 * 1024
const ROUTES_MAX = 1_000

interface Row {
  readonly key: Buffer
  readonly version: number
  readonly value: Buffer
  readonly codec: number
}

interface Span {
  readonly range: number
  readonly generation: number
  readonly start: Buffer
  readonly end?: Buffer
}

interface Descriptor extends Pick<Span, 'range' | 'generation'> {
  readonly span: Pick<Span, 'start' | 'end'>
}

interface Reply {
  readonly id: number
  readonly version: number
  readonly rows?: { readonly rows: readonly Row[] }
  readonly page?: { readonly rows: readonly Row[]; readonly next?: Buffer }
  readonly routes?: { readonly routes: readonly { readonly descriptor: Descriptor }[] }
  readonly error?: { readonly code: string; readonly message: string }
}

type Stream = ClientDuplexStream<object, { readonly replies: readonly Reply[] }>

interface PendingRequest {
  readonly resolve: (reply: Reply) => void
  readonly reject: (error: Error) => void
}

/**
 * Reads the contents of one node's own replicas, whether they are leaders or followers. It sends follower reads over
 * the SDK's stream protocol, because nodes never forward those.
 */
export class LocalReplicaReader {
  readonly #client: InstanceType<ServiceClientConstructor>
  readonly #stream: Stream
  readonly #pending = new Map<number, PendingRequest>()
  #lastId = 0

  constructor(address: string) {
    const options = { longs: Number, enums: Number, keepCase: true, arrays: true }
    const definition = loadPackageDefinition(loadSync(PROTO, options))
    const service = ((definition.holdfast as GrpcObject).v1 as GrpcObject).Stream as ServiceClientConstructor
    this.#client = new service(address, credentials.createInsecure(), { 'grpc.use_local_subchannel_pool': 1 })
    const connect = this.#client.Connect as () => Stream
    this.#stream = connect.call(this.#client)
    this.#stream.on('data', ({ replies }) => {
      for (const reply of replies) this.#settle(reply)
    })
    this.#stream.on('error', (error: Error) => this.#rejectAll(error))
    this.#stream.on('end', () => this.#rejectAll(new Error(`${address} ended the stream`)))
  }

  /**
   * Scans all string keys at version `seen` or later. Rejects with the node's error if the node has no replica of a
   * range, or if a replica does not reach that version within 20 s.
   */
  async *scan(seen: number): AsyncGenerator<{ key: string; value: unknown }> {
    for (const span of await this.#spans()) yield* this.#scanRange(span, seen)
  }

  /** Reads the values of string keys, with undefined for an absent key. Rejects like `scan`. */
  async getMany(keys: readonly string[], seen: number): Promise<unknown[]> {
    const spans = await this.#spans()
    const storedKeys = keys.map((key) => Buffer.concat([RAW, Buffer.from(key)]))
    const values = await Promise.all(
      storedKeys.map(async (key) => {
        const { range, generation } = spans.find((span) => contains(span, key))!
        const { rows } = await this.#request({ range, generation, seen, get: { keys: [key], weak: FOLLOWER } })
        return rows!.rows[0]
      }),
    )
    return values.map((row) => (row === undefined || row.version === 0 ? undefined : decodeValue(row)))
  }

  close(): void {
    this.#stream.cancel()
    this.#client.close()
  }

  /** The spans of all data ranges. */
  async #spans(): Promise<Span[]> {
    const { routes } = await this.#request({ routes: { from: Buffer.alloc(0), limit: ROUTES_MAX } })
    return routes!.routes
      .map(({ descriptor }) => ({ ...descriptor, ...descriptor.span }))
      .filter(({ range }) => range !== META_RANGE)
  }

  async *#scanRange(
    { range, generation, start, end }: Span,
    seen: number,
  ): AsyncGenerator<{ key: string; value: unknown }> {
    const span = { ...(end === undefined ? {} : { end }), limit: PAGE_ROWS, bytes_max: PAGE_BYTES }
    let from = start
    for (let snapshotVersion: number | null = null; ;) {
      const scan = {
        ...span,
        start: from,
        weak: FOLLOWER,
        ...(snapshotVersion === null ? {} : { at: snapshotVersion }),
      }
      const { page, version } = await this.#request({ range, generation, seen, scan })
      const { rows, next } = page!
      for (const row of rows) yield { key: row.key.toString('utf8', KEYSPACE_BYTES), value: decodeValue(row) }
      if (next === undefined) return
      snapshotVersion ??= version
      from = next
    }
  }

  #request(body: object): Promise<Reply> {
    const id = ++this.#lastId
    return new Promise((resolve, reject) => {
      this.#pending.set(id, { resolve, reject })
      this.#stream.write({ requests: [{ id, timeout_ms: TIMEOUT_MS, ...body }] })
    })
  }

  #settle(reply: Reply): void {
    const pending = this.#pending.get(reply.id)
    this.#pending.delete(reply.id)
    if (reply.error === undefined || reply.error === null) pending?.resolve(reply)
    else pending?.reject(new Error(`${reply.error.code}: ${reply.error.message}`))
  }

  #rejectAll(error: Error): void {
    for (const { reject } of this.#pending.values()) reject(error)
    this.#pending.clear()
  }
}

function contains({ start, end }: Span, key: Buffer): boolean {
  return Buffer.compare(start, key) <= 0 && (end === undefined || end === null || Buffer.compare(key, end) < 0)
}

function decodeValue({ value, codec }: Row): unknown {
  return codec === CODEC_MSGPACK ? unpack(value) : value
}
