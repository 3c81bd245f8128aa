import { assertNever } from '../common/base/assert.js'
import { HoldfastError } from '../common/base/errors.js'
import type { Key } from '../common/base/ids.js'
import { decodeKey, isStoredKey } from '../client/data/keys.js'
import { decodeValue } from '../client/data/values.js'
import type { Write } from '../common/protocol/writes.js'
import { checkMsgpack } from '../common/base/msgpack.js'

/**
 * Refuses data that the SDK could not decode. The SDK encodes by itself, but callers in other languages send encoded
 * bytes.
 *
 * @throws HoldfastError INVALID_ARGUMENT, with the reason
 */
export function refuseUnreadable(writes: readonly Write[]): void {
  for (const write of writes) {
    switch (write.kind) {
      case 'put':
        refuseKey(write.key)
        refuseValue(write)
        break
      case 'increment':
        refuseKey(write.key)
        break
      case 'delete':
        break
      default:
        assertNever(write)
    }
  }
}

function refuseKey(key: Key): void {
  if (!isStoredKey(decodeKey(key))) return
  const message =
    'the key is not a valid tuple, as keys in NAMESPACE_TUPLE must be: encode it as one, or use NAMESPACE_RAW'
  throw new HoldfastError('INVALID_ARGUMENT', message)
}

function refuseValue({ codec, value }: Extract<Write, { kind: 'put' }>): void {
  try {
    if (codec === 'msgpack') checkMsgpack(value)
    decodeValue(value, codec)
  } catch (error) {
    const reason = ((error as Error).cause ?? error) as Error
    const message = `the value is not valid ${codec}: ${reason.message}. Correct it, or store it with CODEC_BYTES`
    throw new HoldfastError('INVALID_ARGUMENT', message, { cause: error })
  }
}
