import type { NodeInfo } from '../../base/descriptor.js'
import { HoldfastError } from '../../base/errors.js'
import type { ClusterId, Key } from '../../base/ids.js'
import { limits } from '../../base/limits.js'
import { clusterOf, readNode, writeNode } from '../../protocol/wire/descriptors.js'
import { encode } from '../../protocol/wire/frames.js'
import { Reader } from '../../protocol/wire/reader.js'
import { bytes, varint } from '../../protocol/wire/writer.js'
import { checkSize, type UnaryCall } from './common.js'

/** How a cluster is to be created. */
export interface InitRequest {
  /** Number of replicas of every range; null: 3, or one per node if there are fewer nodes. */
  readonly replicas: number | null
  /** Keys at which the data is split into ranges from the start. */
  readonly splitAt: readonly Key[]
}

/** The cluster that exists after `init`. */
export interface CreatedCluster {
  readonly cluster: ClusterId
  readonly nodes: readonly NodeInfo[]
  /**
   * True: this call created the cluster, with the requested replicas and ranges. False: it existed before, or another
   * call created it at the same time.
   */
  readonly made: boolean
}

const INIT = { replicas: varint(1), splitAt: bytes(2) }
const RESULT = { cluster: bytes(1), nodes: bytes(2), made: varint(3) }

/**
 * Limit for the size of all keys together. The message that creates the cluster contains each of them twice, as the end
 * of one range and the start of the next.
 */
const CUT_BYTES_MAX = 2 * 1024 * 1024

export const init: UnaryCall<InitRequest, CreatedCluster> = {
  decode(frame) {
    const reader = new Reader(frame)
    let replicas: number | null = null
    const splitAt: Key[] = []
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === INIT.replicas) replicas = reader.uint()
      else if (tag === INIT.splitAt) splitAt.push(reader.latin1() as Key)
      else reader.skip()
    }
    return { replicas, splitAt }
  },
  check({ replicas, splitAt }) {
    if (replicas !== null && replicas < 1) {
      throw new HoldfastError('INVALID_ARGUMENT', `replicas is ${replicas}, expected 1 or more`)
    }
    if (splitAt.length > limits.batchOperationsMax) {
      const message = `there are ${splitAt.length} cuts, expected at most ${limits.batchOperationsMax}`
      throw new HoldfastError('TOO_LARGE', message)
    }
    for (const key of splitAt) checkSize('a cut', key.length, limits.keyBytesMax)
    const sum = splitAt.reduce((total, key) => total + key.length, 0)
    checkSize('the sum of all cuts', sum, CUT_BYTES_MAX)
  },
  write(writer, born) {
    writer.utf8(RESULT.cluster, born.cluster)
    for (const node of born.nodes) writeNode(writer, RESULT.nodes, node)
    writer.flag(RESULT.made, born.made)
  },
}

export function encodeInit(asked: InitRequest): Buffer {
  return encode((writer) => {
    if (asked.replicas !== null) writer.optionalUint(INIT.replicas, asked.replicas)
    for (const key of asked.splitAt) writer.latin1(INIT.splitAt, key)
  })
}

export function decodeInitResult(frame: Uint8Array): CreatedCluster {
  const reader = new Reader(frame)
  let cluster = ''
  const nodes: NodeInfo[] = []
  let made = false
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === RESULT.cluster) cluster = reader.utf8()
    else if (tag === RESULT.nodes) nodes.push(readNode(reader))
    else if (tag === RESULT.made) made = reader.flag()
    else reader.skip()
  }
  return { cluster: clusterOf(cluster), nodes, made }
}
