import type { Descriptor, NodeInfo } from '../base/descriptor.js'
import type { Key, NodeId } from '../base/ids.js'
import { checkBound } from './checks.js'
import type { Operation } from './operation.js'
import { readDescriptor, readNode, writeDescriptor, writeNode } from './wire/descriptors.js'
import { type Reader, WireError } from './wire/reader.js'
import { bytes, varint, type Writer } from './wire/writer.js'

/**
 * Requests the routes that a node knows, starting with the range that contains `from`. They may be stale; NOT_LEADER
 * and RANGE_MOVED errors correct them.
 */
export interface RoutesBody {
  readonly kind: 'routes'
  readonly from: Key
  /** The maximum number of routes. Pass 0 to get only the list of nodes. */
  readonly limit: number
}

export interface RoutesReplyBody {
  readonly kind: 'routes'
  readonly routes: readonly Route[]
  readonly nodes: readonly NodeInfo[]
}

/** Tells a client where to send the requests for a range. */
export interface Route {
  readonly descriptor: Descriptor
  /** The node believed to lead the range, or null if it is unknown. */
  readonly leader: NodeId | null
}

const ROUTES = { from: bytes(1), limit: varint(2) }
const ROUTE_LIST = { routes: bytes(1), nodes: bytes(2) }
const ROUTE = { descriptor: bytes(1), leader: varint(2) }

export const routes: Operation<RoutesBody, RoutesReplyBody> = {
  tags: { request: bytes(10), reply: bytes(7) },
  type: 'inquiry',
  replyKind: 'routes',
  keysOf: () => [],
  bytesOf: () => 0,
  check({ from }) {
    checkBound('from', from)
  },
  writeRequest(writer, { from, limit }) {
    writer.latin1(ROUTES.from, from)
    writer.uint(ROUTES.limit, limit)
  },
  readRequest(reader) {
    let from = ''
    let limit = 0
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === ROUTES.from) from = reader.latin1()
      else if (tag === ROUTES.limit) limit = reader.uint()
      else reader.skip()
    }
    return { kind: 'routes', from: from as Key, limit }
  },
  bytesOfReply: () => 0,
  writeReply(writer, answer) {
    for (const route of answer.routes) writeRoute(writer, ROUTE_LIST.routes, route)
    for (const node of answer.nodes) writeNode(writer, ROUTE_LIST.nodes, node)
  },
  readReply(reader) {
    const found: Route[] = []
    const nodes: NodeInfo[] = []
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === ROUTE_LIST.routes) found.push(readRoute(reader))
      else if (tag === ROUTE_LIST.nodes) nodes.push(readNode(reader))
      else reader.skip()
    }
    return { kind: 'routes', routes: found, nodes }
  },
}

export function writeRoute(writer: Writer, tag: number, route: Route): void {
  writer.open(tag)
  writeDescriptor(writer, ROUTE.descriptor, route.descriptor)
  writer.uint(ROUTE.leader, route.leader ?? 0)
  writer.close()
}

export function readRoute(reader: Reader): Route {
  const outer = reader.enter()
  let descriptor: Descriptor | null = null
  let leader = 0
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === ROUTE.descriptor) descriptor = readDescriptor(reader)
    else if (tag === ROUTE.leader) leader = reader.uint()
    else reader.skip()
  }
  reader.leave(outer)
  if (descriptor === null) throw new WireError('a route has no descriptor')
  return { descriptor, leader: leader === 0 ? null : (leader as NodeId) }
}
