import type { Descriptor, NodeInfo } from '../base/descriptor.js'
import type { Key, NodeId } from '../base/ids.js'
import { checkBound } from './checks.js'
import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'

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

export const routes: Operation<RoutesBody, RoutesReplyBody> = {
  tags: { request: proto.RequestTags.routes, reply: proto.ReplyTags.routes },
  type: 'inquiry', // Answered by the receiving node itself, not by a range.
  replyKind: 'routes',
  keysOf: () => [],
  bytesOf: () => 0,
  check({ from }) {
    checkBound('from', from)
  },
  writeRequest: proto.Request_Routes.write,
  readRequest: (reader) => ({ kind: 'routes', ...proto.Request_Routes.read(reader) }),
  bytesOfReply: () => 0,
  writeReply: proto.Reply_Routes.write,
  readReply: (reader) => ({ kind: 'routes', ...proto.Reply_Routes.read(reader) }),
}
