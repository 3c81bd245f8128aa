import type { Span } from '../../common/base/descriptor.js'
import type { Key, Version } from '../../common/base/ids.js'
import type { Clock } from '../../common/base/ports.js'
import type { StoredChange } from '../../common/protocol/changes.js'
import type { ServerHello } from '../../common/protocol/requests.js'
import type { ChangesBody, CoreCallOptions } from '../calls/call.js'
import type { OpenOperations } from '../calls/open-operations.js'
import type { ReleaseSpan } from '../calls/opening-watches.js'
import type { RangeSource } from '../scans/ranges.js'
import type { IdleWatches } from './idle/idle-watches.js'
import type { BatchSize, SegmentPage } from './merger.js'

/** The parts of `ClientCore` that `ChangeFeed` needs to implement `watch()`. */
export interface FeedDeps extends RangeSource {
  readonly clock: Clock
  readonly opening: OpenOperations
  readonly idle: IdleWatches
  /** Makes the client's later reads and writes of the span wait. See `OpeningWatches`. */
  holdCalls(span: Span): ReleaseSpan
  /** Like `scanPage`, but waits for no other call. */
  readonly positionPage: RangeSource['scanPage']
  /** Resolves once a node has accepted a connection, with the node's greeting, which names the cluster. */
  ready(call: CoreCallOptions): Promise<ServerHello>
  /**
   * Reads changes from the first range of the span. Pass the returned `rotation` to reach the same replica next time.
   */
  changesPage(body: ChangesBody, call: CoreCallOptions): Promise<SegmentPage & { readonly rotation: number }>
}

/** The validated options of `watch()`, with its bounds converted to stored keys. */
export interface FeedRequest extends BatchSize {
  readonly start: Key
  readonly end: Key
  /** `after` is a version that all ranges of the span have reached. */
  readonly from: 'now' | 'snapshot' | { readonly cursor: string } | { readonly after: Version }
  readonly keysOnly: boolean
  /** How long a batch that is not full waits for more changes. */
  readonly lingerMs: number
  /** Whether to poll only while the caller waits, so that a caller who pauses gets a current batch afterwards. */
  readonly isOnDemand?: true
}

/** A ChangeBatch with stored keys and encoded values. */
export interface StoredBatch {
  readonly changes: readonly StoredChange[]
  readonly cursor: string
  readonly snapshot: boolean
}
