import { encodeRequests } from '../../../src/common/protocol/client-frames.js'
import type { Reply, Request } from '../../../src/common/protocol/requests.js'
import { encodeReplies } from '../../../src/common/protocol/server-frames.js'
import { encodePeerMessages } from '../../../src/server/peers/peer-frames.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { Payload, SimEndpoint } from '../../../src/testing/simulator/world/network.js'

/** Bytes are those of the real encodings, without HTTP/2 and TCP. Rows are those that clients read or write. */
export interface Counts {
  messages: number
  bytes: number
  rows: number
}

export interface Traffic {
  readonly total: Counts
  /** For each count, the most that any one node has sent and received. */
  readonly busiest: Counts
  /** The messages by type. Those of type `keepalive`, the pings of peer connections, are counted only here. */
  readonly byType: Readonly<Record<string, number>>
}

const FIELDS = ['messages', 'bytes', 'rows'] as const
const noCounts = (): Counts => ({ messages: 0, bytes: 0, rows: 0 })
const sum = (numbers: readonly number[]) => numbers.reduce((a, b) => a + b, 0)
const sizeOf = (frames: readonly Uint8Array[]) => sum(frames.map(({ length }) => length))

/** Counts what is sent while `body` runs, divided by `units`, such as its seconds or operations. */
export async function measureTraffic(
  cluster: SimCluster,
  units: number,
  body: () => Promise<unknown>,
): Promise<Traffic> {
  const total = noCounts()
  const byEndpoint: Record<SimEndpoint, Counts> = {}
  const byType: Record<string, number> = {}
  cluster.network.onSend = (from, to, payload) => {
    const { types, bytes, rows } = describe(payload)
    for (const type of types) byType[type] = (byType[type] ?? 0) + 1
    if (types[0] === 'keepalive') return
    byEndpoint[from] ??= noCounts()
    byEndpoint[to] ??= noCounts()
    for (const counts of [total, byEndpoint[from], byEndpoint[to]]) {
      counts.messages += types.length
      counts.bytes += bytes
      counts.rows += rows
    }
  }
  await body()
  cluster.network.onSend = null
  const busiest = noCounts()
  for (const field of FIELDS) {
    total[field] /= units
    busiest[field] = Math.max(...cluster.nodes.map(({ endpoint }) => byEndpoint[endpoint]?.[field] ?? 0)) / units
  }
  for (const [type, count] of Object.entries(byType)) byType[type] = count / units
  return { total, busiest, byType }
}

function describe(payload: Payload): { types: string[]; bytes: number; rows: number } {
  switch (payload.kind) {
    case 'peer': {
      const { messages, wallMs } = payload.frame
      if (messages.length === 0) return { types: ['keepalive'], bytes: 0, rows: 0 }
      const bytes = sizeOf(encodePeerMessages(messages, { wallMs, batch: payload.batch }))
      return { types: messages.map(({ type }) => type), bytes, rows: 0 }
    }
    case 'requests': {
      const { requests } = payload
      const rows = sum(requests.map(keysOf))
      return { types: requests.map(({ kind }) => kind), bytes: sizeOf(encodeRequests(requests)), rows }
    }
    case 'replies': {
      const { replies } = payload
      const rows = sum(replies.map(scannedRowsOf))
      return { types: replies.map(() => 'reply'), bytes: sizeOf(encodeReplies(replies)), rows }
    }
    case 'host':
      return { types: ['hostFrame'], bytes: payload.frame.length, rows: 0 }
  }
}

function keysOf(request: Request): number {
  if (request.kind === 'get') return request.keys.length
  return request.kind === 'write' ? request.writes.length : 0
}

function scannedRowsOf(reply: Reply): number {
  return reply.kind === 'page' ? reply.rows.length : 0
}
