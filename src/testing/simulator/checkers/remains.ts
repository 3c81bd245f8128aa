import { decodeRecordKey } from '../../../store/storage/state/keys.js'
import { readRecord } from '../../../store/storage/state/read-record.js'
import { JOURNAL, storageOf } from '../faults/state-damage.js'
import type { SimNode } from '../node.js'

/**
 * The most segments that an idle WAL may have: the current one, the spare one, and a few whose live entries have not
 * been copied forward yet.
 */
const SEGMENTS_MAX = 8
/**
 * The segment size per range. A segment is at least four times as large as its preamble, which takes up to 512 bytes
 * per range.
 */
const RANGE_BYTES = 2 * 1024

/**
 * Looks for anything that nodes should have released long after the last write: overwritten versions, tombstones,
 * change logs, request outcomes, WAL segments and queued work. Returns a description of the first finding, or null.
 */
export function remainsOf(nodes: readonly SimNode[], limits: { readonly walSegmentBytes: number }): string | null {
  for (const node of nodes) {
    const remains = ofState(node) ?? ofLog(node, limits) ?? ofMemory(node)
    if (remains !== null) return `${node.place} still has ${remains}`
  }
  return null
}

function ofState({ disk }: SimNode): string | null {
  let last = ''
  for (const put of disk.db.all()) {
    const storage = storageOf(put.key)
    if (storage === JOURNAL) return 'records of a journal'
    const { key } = decodeRecordKey(put.key)
    const name = `${JSON.stringify(key)} under storage id ${storage}`
    if (name === last) return `an old version of ${name}`
    if (readRecord(put).value === null) return `the tombstone of ${name}`
    last = name
  }
  return null
}

function ofLog({ store }: SimNode, { walSegmentBytes }: { readonly walSegmentBytes: number }): string | null {
  const { walBytes } = store!.stats()
  const segmentBytes = Math.max(walSegmentBytes, RANGE_BYTES * [...store!.replicas].length)
  return walBytes > SEGMENTS_MAX * segmentBytes ? `${walBytes} bytes of log` : null
}

function ofMemory({ store }: SimNode): string | null {
  for (const { range, machine } of store!.replicas) {
    if (machine.sessions.size > 0) return `${machine.sessions.size} outcomes of requests to range ${range}`
  }
  const waits = store!.queues().find(({ length }) => length > 0)
  return waits === undefined ? null : `${waits.length} ${waits.name}`
}

/** Returns the size of the largest state database, as the total bytes of its keys and values. */
export function stateBytesOf(nodes: readonly SimNode[]): number {
  const held = nodes.map(({ disk }) => {
    let bytes = 0
    for (const { key, value } of disk.db.all()) bytes += key.length + value.length
    return bytes
  })
  return Math.max(...held)
}
