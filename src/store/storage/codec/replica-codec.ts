import { RANGE_VERSION } from '../../../common/base/range-version.js'
import type { StateChunk } from '../types.js'
import { decodeChunk, encodeChunk } from './chunk.js'
import { recordDigest } from './digest.js'
import { decodeCommands, encodeCommands } from './entry.js'

/** Bundles the functions that encode Raft entries and snapshot chunks, for injection into the store. */
export const replicaCodec = {
  encodeCommands,
  decodeCommands,
  recordDigest,
  /** The newest version of the rules for applying entries that this release supports (see range-version.ts). */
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
