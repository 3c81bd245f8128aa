import type { Descriptor } from '../../../common/base/descriptor.js'
import type { RangeId, Version } from '../../../common/base/ids.js'
import type { RetiredRange } from '../../kv/types.js'

/** Tells the leader of `range` that its right neighbour is empty. It is only a hint. */
export interface MergeOfferMessage {
  readonly type: 'mergeOffer'
  readonly range: RangeId
  readonly right: Descriptor
  /** The sender's GC threshold, which the merged range would adopt. */
  readonly gcThreshold: Version
}

/** Asks `range` to decide about a seal of its left neighbour. It is repeated until that seal has ended. */
export interface RetireRequestMessage {
  readonly type: 'retireRequest'
  readonly range: RangeId
  readonly left: RangeId
  readonly seal: Version
  /** The sender's GC threshold, which the merged range would adopt. */
  readonly gcThreshold: Version
  /** Whether a follower has passed the request on to its leader. */
  readonly isForwarded: boolean
}

/** Tells the leader of `range` what a replica of its right neighbour has applied about the seal. */
export interface RetireAnswerMessage {
  readonly type: 'retireAnswer'
  readonly range: RangeId
  readonly seal: Version
  /** Null if the right range has refused. */
  readonly retired: RetiredRange | null
  /** The oldest version that was recently read there. The merged range keeps it readable. */
  readonly oldestRead: Version | null
}

/** A message about a merge. It may be lost, repeated or delayed for any time. */
export type MergeMessage = MergeOfferMessage | RetireRequestMessage | RetireAnswerMessage
