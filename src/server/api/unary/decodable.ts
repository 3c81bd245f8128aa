import { decodeKey, isStoredKey } from '../../../client/data/keys.js'
import { decodeValue } from '../../../client/data/values.js'
import { assertNever } from '../../../common/base/assert.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { Key } from '../../../common/base/ids.js'
import type { Write } from '../../../common/protocol/writes.js'

/**
 * Rejects writes whose keys or values the SDK could not decode. Callers in other languages do their own encoding, and
 * could otherwise store data that breaks readers.
 *
 * @throws HoldfastError INVALID_ARGUMENT
 */
export function checkDecodable(writes: readonly Write[]): void {
  for (const write of writes) {
    switch (write.kind) {
      case 'put':
        checkKey(write.key)
        checkValue(write)
        break
      case 'increment':
      case 'blindDelete':
        checkKey(write.key)
        break
      case 'delete':
      case 'expire':
        break
      default:
        assertNever(write)
    }
  }
}

function checkKey(key: Key): void {
  // `decodeKey` falls back to returning the stored form of a key that it cannot decode.
  if (!isStoredKey(decodeKey(key))) return
  const message = 'the key is not a valid tuple, which KEY_TYPE_TUPLE requires: encode it as one, or use KEY_TYPE_RAW'
  throw new HoldfastError('INVALID_ARGUMENT', message)
}

function checkValue({ codec, value }: Extract<Write, { kind: 'put' }>): void {
  try {
    decodeValue(value, codec)
  } catch (error) {
    const reason = ((error as Error).cause ?? error) as Error
    const message = `the value is not valid ${codec}: ${reason.message}. Correct it, or store it with CODEC_BYTES`
    throw new HoldfastError('INVALID_ARGUMENT', message, { cause: error })
  }
}
