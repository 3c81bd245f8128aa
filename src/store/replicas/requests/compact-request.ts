import { NO_VERSION } from '../../../common/base/ids.js'
import type { CompactRequest, Reply } from '../../../common/protocol/requests.js'
import type { StateStore } from '../../storage/types.js'
import { errorReply, failure } from '../base/replies.js'

/** Starts or polls the compaction behind `holdfast node compact`. */
export function compactReply(state: Pick<StateStore, 'compact' | 'isFull'>, { id, start }: CompactRequest): Reply {
  if (state.isFull)
    return errorReply(id, failure('DISK_FULL', 'the node has no disk space left to compact in; free some space first'))
  const result = state.compact({ start })
  if (result instanceof Error) return errorReply(id, failure('INTERNAL', `the compaction failed: ${result.message}`))
  return { kind: 'compacting', id, version: NO_VERSION, bytes: result?.bytes ?? null }
}
