import type { Key } from '../base/ids.js'
import { checkBound } from './checks.js'
import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'
import type { Priority } from './transactions.js'

/** Ends the reservations that a transaction's reads, up to this attempt, have made in the range that holds `key`. */
export interface ReleaseBody {
  readonly kind: 'release'
  readonly key: Key
  readonly priority: Priority
}

export const release: Operation<ReleaseBody, { readonly kind: 'released' }> = {
  tags: { request: proto.RequestTags.release, reply: proto.ReplyTags.released },
  type: 'mutation',
  replyKind: 'released',
  keysOf: ({ key }) => [key],
  bytesOf: ({ key }) => key.length,
  check: ({ key }) => checkBound('key', key),
  writeRequest: proto.Request_Release.write,
  readRequest: (reader) => ({ kind: 'release', ...proto.Request_Release.read(reader) }),
  bytesOfReply: () => 0,
  writeReply: proto.Reply_Release.write,
  readReply: (reader) => ({ kind: 'released', ...proto.Reply_Release.read(reader) }),
}
