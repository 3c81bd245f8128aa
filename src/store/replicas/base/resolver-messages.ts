import type { Span } from '../../../common/base/descriptor.js'
import type { Key, Version } from '../../../common/base/ids.js'
import type { TransactionId } from '../../../common/protocol/transactions.js'

interface Fields {
  readonly id: TransactionId
  readonly anchor: Key
  readonly span: Span
  /** How often the message has been passed on. */
  readonly hops: number
}

/** Asks the home range to abort the transaction unless it has committed, and then to resolve `span`. */
interface PushMessage extends Fields {
  readonly type: 'push'
}

/** To the leader of `span.start`: unlock the transaction, which has committed at `commit` or never will. */
export interface ResolveMessage extends Fields {
  readonly type: 'resolve'
  readonly commit: Version | null
}

/** Tells the home range that the committed transaction has no lock left in `span`. */
interface ResolvedMessage extends Fields {
  readonly type: 'resolved'
}

/** A message between resolvers. It is addressed to a key, and may be lost, repeated or delayed for any time. */
export type ResolverMessage = PushMessage | ResolveMessage | ResolvedMessage
