import { HoldfastError } from '../../../../common/base/errors.js'
import { estimateMemoryBytes } from '../../../../common/base/memory-size.js'
import { applyDelta } from '../delta/format.js'
import type { LogTail } from '../log/log-tail.js'
import { REPLAY_OPERATIONS_MAX } from '../log/snapshot-schedule.js'
import { decode } from '../values/values.js'

/** A host writes a snapshot before the deltas since the last one, or the state, outgrow a row of 1 MiB. */
const DELTA_BYTES_MAX = 2 * 2 ** 20
/** The memory of such a row if each of its bytes is an empty object. */
const STATE_BYTES_MAX = 64 * 2 ** 20

/**
 * Applies the deltas of a tail to its snapshot, in place, for a tool that is trusted more than the app. A few forged deltas
 * that copy the items of arrays could otherwise describe a state of any size (decision 0232).
 */
export function storedStateOf({ snapshot, commits }: Pick<LogTail, 'snapshot' | 'commits'>): unknown {
  const deltas = commits.flatMap((commit) => commit.deltas ?? [])
  let { state } = snapshot
  if (deltas.length === 0) return state
  const cost = { operations: 0, operationsMax: 2 * REPLAY_OPERATIONS_MAX }
  let deltaBytes = 0
  for (const delta of deltas) {
    deltaBytes += delta.length
    if (deltaBytes > DELTA_BYTES_MAX) throw tooLarge()
    state = applyDelta(state, decode(delta), cost)
  }
  if (estimateMemoryBytes(state, STATE_BYTES_MAX) > STATE_BYTES_MAX) throw tooLarge()
  return state
}

function tooLarge(): HoldfastError {
  return new HoldfastError('DATA_LOSS', 'its log describes a larger state than a host can have written')
}
