import { HoldfastError } from '../../../common/base/errors.js'
import { encodeWithin, type SizeLimit } from '../../model/entity/values/values.js'

const CHUNK_BYTES_MAX = 64 * 1024
const ATTEMPT_BYTES_MAX = 16 * 1024 * 1024
const CHUNK_LIMIT: SizeLimit = {
  // This includes the header of the array in which a chunk is encoded.
  bytesMax: CHUNK_BYTES_MAX + 1,
  tooLarge: (size) =>
    new HoldfastError('TOO_LARGE', `the chunk takes ${size}; expected at most ${CHUNK_BYTES_MAX}: split it`),
}
/** How many causes of an error are searched. A chain of causes can be circular. */
const CAUSES_MAX = 10

/** The errors with which `write` has refused a chunk. Their class cannot tell them from a failed call of the store. */
const chunkErrors = new WeakSet<object>()

export function markAsChunkError(error: object): void {
  chunkErrors.add(error)
}

/**
 * Whether the error, or one of its causes, says that a chunk cannot be stored. Such an attempt is not retried, because
 * the next one would repeat its costs, and probably write the same chunk.
 */
export function isChunkError(error: unknown): boolean {
  let current = error
  for (let depth = 0; depth <= CAUSES_MAX && typeof current === 'object' && current !== null; depth++) {
    if (chunkErrors.has(current)) return true
    // A getter is user code, which could throw.
    current = Object.getOwnPropertyDescriptor(current, 'cause')?.value
  }
  return false
}

/** Checks and encodes the chunks of one attempt, in a host or in a subprocess. */
export class ChunkEncoder {
  /** The size of all chunks so far. */
  bytes = 0

  /** @throws HoldfastError `INVALID_ARGUMENT` if the chunk cannot be stored, or `TOO_LARGE`. */
  encode(chunk: unknown): Uint8Array {
    try {
      return this.#encode(chunk)
    } catch (error) {
      if (error instanceof Error) markAsChunkError(error)
      throw error
    }
  }

  #encode(chunk: unknown): Uint8Array {
    // Readers decode chunks as members of an array, so the chunk is encoded in one. The array's one-byte header is
    // dropped.
    const bytes = encodeWithin('the chunk', [chunk], CHUNK_LIMIT).subarray(1)
    if (this.bytes + bytes.length > ATTEMPT_BYTES_MAX) {
      const problem = `the output of this attempt would exceed ${ATTEMPT_BYTES_MAX} bytes`
      throw new HoldfastError('TOO_LARGE', `${problem}; write less, or divide the work into several steps`)
    }
    this.bytes += bytes.length
    return bytes
  }
}
