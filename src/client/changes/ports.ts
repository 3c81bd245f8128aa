import type { Key } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Clock } from '../../common/base/ports.js'
import type { StoredChange } from '../../common/protocol/changes.js'
import type { ServerHello } from '../../common/protocol/requests.js'
import type { CoreCallOptions, ChangesBody } from '../calls/call.js'
import type { WalkParts } from '../scans/walk.js'
import type { BatchSize, PiecePage } from './pieces.js'

/** What a watcher needs from the client. */
export interface FeedPorts extends Pick<WalkParts, 'scanPage'> {
  readonly limits: Limits
  readonly clock: Clock
  ready(call: CoreCallOptions): Promise<ServerHello>
  /** Reads from the first range of the span. With the returned `turn` the next request goes to the same replica. */
  changesPage(body: ChangesBody, call: CoreCallOptions): Promise<PiecePage & { readonly turn: number }>
}

export interface FeedAsked extends BatchSize {
  readonly start: Key
  readonly end: Key
  readonly from: 'now' | 'snapshot' | { readonly token: string }
  readonly keysOnly: boolean
  readonly lingerMs: number
}

/** A ChangeBatch with stored keys and encoded values. */
export interface StoredBatch {
  readonly changes: readonly StoredChange[]
  readonly token: string
  readonly snapshot: boolean
}
