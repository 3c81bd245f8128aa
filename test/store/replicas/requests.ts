import type { Generation, NodeId, RangeId, SessionId, Version } from '../../../src/common/base/ids.js'
import { KEYSPACES, storedKey } from '../../../src/common/base/keyspace.js'
import type { Condition } from '../../../src/common/protocol/conditions.js'
import type { RequestOrigin } from '../../../src/common/protocol/origin.js'
import type {
  GetRequest,
  Reply,
  ReplySink,
  Request,
  ScanRequest,
  SplitRequest,
  TransferRequest,
  WriteRequest,
} from '../../../src/common/protocol/requests.js'
import type { Write } from '../../../src/common/protocol/writes.js'

export const k = (text: string) => storedKey(KEYSPACES.raw, text)
export const bytes = (text: string) => Uint8Array.from(Buffer.from(text))
export const text = (value: Uint8Array | undefined) => (value === undefined ? null : Buffer.from(value).toString())
export const v = (version: number) => version as Version
/** The first data range of a cluster. */
export const DATA = 2 as RangeId

interface RequestOptions {
  readonly range?: RangeId
  readonly generation?: number
  readonly seen?: Version
  readonly timeoutMs?: number
}

let lastId = 0

function header({ range = DATA, generation = 1, seen = v(0), timeoutMs = 5_000 }: RequestOptions) {
  lastId += 1
  return { id: lastId, range, generation: generation as Generation, seen, timeoutMs }
}

export const putWrite = (key: string, value: string): Write => ({
  kind: 'put',
  key: k(key),
  codec: 'utf8',
  value: bytes(value),
})

export function origin(session: string, sequence: number, options: Partial<RequestOrigin> = {}): RequestOrigin {
  return { session: session.padEnd(22, '-') as SessionId, sequence, firstSent: v(0), lowestPending: 1, ...options }
}

export function write(
  writes: readonly Write[],
  options: RequestOptions & { origin?: RequestOrigin; conditions?: readonly Condition[] } = {},
): WriteRequest {
  const { conditions = [] } = options
  return { kind: 'write', ...header(options), origin: options.origin ?? null, conditions, writes, returnCurrent: false }
}

export const put = (key: string, value: string, options: Parameters<typeof write>[1] = {}) =>
  write([putWrite(key, value)], options)

export const get = (keys: readonly string[], options: RequestOptions = {}): GetRequest => ({
  kind: 'get',
  ...header(options),
  keys: keys.map(k),
})

export const scan = (
  start: string,
  end: string | null,
  options: RequestOptions & { at?: Version } = {},
): ScanRequest => ({
  kind: 'scan',
  ...header(options),
  start: k(start),
  end: end === null ? null : k(end),
  reverse: false,
  limit: 1_000,
  bytesMax: 1_000_000,
  at: options.at ?? null,
  keysOnly: false,
})

export const split = (at: string, options: RequestOptions & { origin?: RequestOrigin } = {}): SplitRequest => ({
  kind: 'split',
  ...header(options),
  origin: options.origin ?? null,
  at: k(at),
})

/** `to`: the node that is to lead. */
export const transfer = (to: number, options: RequestOptions = {}): TransferRequest => ({
  kind: 'transfer',
  ...header(options),
  to: to as NodeId,
})

/** A client connection that stores everything it receives. */
export class Client implements ReplySink {
  readonly #replies = new Map<number, Reply>()
  /** Number of replies in each message. */
  readonly messages: number[] = []

  replies(replies: readonly Reply[]): void {
    this.messages.push(replies.length)
    for (const reply of replies) {
      if (this.#replies.has(reply.id)) throw new Error(`request ${reply.id} was answered twice`)
      this.#replies.set(reply.id, reply)
    }
  }

  isAwaited(id: number): boolean {
    return !this.#replies.has(id)
  }

  reply(request: Request): Reply | undefined {
    return this.#replies.get(request.id)
  }

  /** The result of a request in one word: the error's code, or the reply's kind. */
  outcome(request: Request): string {
    const reply = this.reply(request)
    if (reply === undefined) return 'nothing'
    return reply.kind === 'error' ? reply.error.code : reply.kind
  }

  version(request: Request): Version {
    return this.reply(request)?.version ?? v(-1)
  }

  /** The values returned by a get; null for absent keys. */
  values(request: GetRequest): (string | null)[] {
    const reply = this.reply(request)
    if (reply?.kind !== 'rows') throw new Error(`the get was answered by ${this.outcome(request)}`)
    return reply.rows.map((row) => (row === null ? null : text(row.value)))
  }
}
