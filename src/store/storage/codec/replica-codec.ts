import { RANGE_VERSION } from '../../../common/base/range-version.js'
import type { StateChunk } from '../types.js'
import { decodeChunk, encodeChunk } from './chunk.js'
import { recordDigest } from './digest.js'
import { decodeCommands, encodeCommands } from './entry.js'

/** The codecs that a store needs for the entries and snapshots of its replicas. */
export const replicaCodec = {
  encodeCommands,
  decodeCommands,
  recordDigest,
  rangeVersion: RANGE_VERSION,
  encodeChunk,
  /** Returns null if the bytes are not a valid chunk. */
  decodeChunk(bytes: Uint8Array): StateChunk | null {
    try {
      return decodeChunk(bytes)
    } catch {
      return null
    }
  },
}
