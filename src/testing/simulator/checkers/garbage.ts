import { decodeRecordKey } from '../../../store/storage/state/keys.js'
import { readRecord } from '../../../store/storage/state/read-record.js'
import type { SimNode } from '../node.js'
import { CHANGE_LOG_STORAGE, storageOf } from '../storage-ids.js'

/**
 * The most segments that an idle WAL may have: the current one, the spare one, and a few whose live entries have not
 * been copied forward yet.
 */
const SEGMENTS_MAX = 8
/**
 * How much each range can add to the size of a WAL segment. A segment begins with a preamble of up to 512 bytes per
 * range, and is at least four times as large as that preamble.
 */
const RANGE_BYTES = 2 * 1024

/**
 * Looks for anything that nodes should have released long after the last write: overwritten versions, tombstones,
 * change logs, request outcomes, WAL segments and queued work. Returns a description of the first finding, or null.
 */
export function findUncollectedGarbage(
  nodes: readonly SimNode[],
  limits: { readonly walSegmentBytes: number },
): string | null {
  for (const node of nodes) {
    const garbage = garbageInState(node) ?? garbageInWal(node, limits) ?? garbageInMemory(node)
    if (garbage !== null) return `${node.endpoint} still has ${garbage}`
  }
  return null
}

function garbageInState({ disk }: SimNode): string | null {
  let last = ''
  for (const put of disk.db.all()) {
    const storage = storageOf(put.key)
    if (storage === CHANGE_LOG_STORAGE) return 'change log records'
    const { key } = decodeRecordKey(put.key)
    const name = `${JSON.stringify(key)} under storage id ${storage}`
    if (name === last) return `an old version of ${name}`
    if (readRecord(put).value === null) return `the tombstone of ${name}`
    last = name
  }
  return null
}

function garbageInWal({ store }: SimNode, { walSegmentBytes }: { readonly walSegmentBytes: number }): string | null {
  const { walBytes } = store!.stats()
  const segmentBytes = Math.max(walSegmentBytes, RANGE_BYTES * [...store!.replicas].length)
  return walBytes > SEGMENTS_MAX * segmentBytes ? `${walBytes} bytes of WAL` : null
}

function garbageInMemory({ store }: SimNode): string | null {
  for (const { range, machine } of store!.replicas) {
    if (machine.sessions.size > 0) return `${machine.sessions.size} outcomes of requests to range ${range}`
  }
  const queue = store!.queues().find(({ length }) => length > 0)
  return queue === undefined ? null : `${queue.length} ${queue.name}`
}

/** Returns the size of the largest state database, as the total bytes of its keys and values. */
export function stateBytesOf(nodes: readonly SimNode[]): number {
  const sizes = nodes.map(({ disk }) => {
    let bytes = 0
    for (const { key, value } of disk.db.all()) bytes += key.length + value.length
    return bytes
  })
  return Math.max(...sizes)
}
