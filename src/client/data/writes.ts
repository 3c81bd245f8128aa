import { invalidArgument } from '../../common/base/arguments.js'
import type { Duration } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import type { Instant } from '../../common/base/instant.js'
import { limits } from '../../common/base/limits.js'
import type { Codec } from '../../common/protocol/codecs.js'
import type { Condition } from '../../common/protocol/conditions.js'
import type { Delete, Expire, Increment, Put } from '../../common/protocol/writes.js'
import { type ConditionOptions, conditionsOf } from './conditions.js'
import type { RawOptions } from './entries.js'
import { storedKeyToJson } from './key-json.js'
import { encodeKey, type KeyInput } from './keys.js'
import { expectNoTableKey } from './table-keys.js'
import { expiryOf, type TtlOptions } from './ttl.js'
import { ValueTooLargeError } from './value-size.js'
import { encodeValue, isCodec, unknownCodec } from './values.js'

// Converts the operations of single calls, batches and transactions to their protocol form.

type WriteOptions = TtlOptions & { readonly codec?: Codec | undefined }

export function putWrite(key: KeyInput, value: unknown, options: WriteOptions & RawOptions, defaultCodec: Codec): Put {
  const codec = codecOf(options, defaultCodec)
  const encoding = options.raw === true ? 'bytes' : codec
  const stored = expectNoTableKey(encodeKey(key))
  const { ttlMs, expiresAt } = expiryOf(options)
  return { kind: 'put', key: stored, codec, value: encodeValueOf(stored, value, encoding), ttlMs, expiresAt }
}

function encodeValueOf(key: Key, value: unknown, codec: Codec): Uint8Array {
  try {
    return encodeValue(value, codec)
  } catch (error) {
    if (!(error instanceof ValueTooLargeError)) throw error
    const problem = `the value of ${JSON.stringify(storedKeyToJson(key))} has ${error.size}, expected at most ${limits.valueBytesMax}`
    throw new HoldfastError('TOO_LARGE', `${problem}; store larger values in a bucket: db.bucket(prefix).put(…)`)
  }
}

export function incrementWrite(key: KeyInput, by: unknown, options: WriteOptions, defaultCodec: Codec): Increment {
  const codec = codecOf(options, defaultCodec)
  if (!Number.isSafeInteger(by)) throw invalidArgument('by', by, 'an integer from -(2^53 - 1) to 2^53 - 1')
  return { kind: 'increment', key: expectNoTableKey(encodeKey(key)), by: by as number, codec, ...expiryOf(options) }
}

export function deleteWrite(key: KeyInput): Delete {
  return { kind: 'delete', key: expectNoTableKey(encodeKey(key)) }
}

export function expireWrite(key: KeyInput, ttl: Duration | Instant | null): Expire {
  // A missing argument must not make the key permanent.
  if (ttl === undefined) throw invalidArgument('ttl', ttl, 'a duration, or null to remove the TTL')
  return { kind: 'expire', key: expectNoTableKey(encodeKey(key)), ...(ttl !== null && expiryOf({ ttl })) }
}

export function checkOf(guard: ConditionOptions & { readonly check: KeyInput }, codec: Codec): readonly Condition[] {
  const conditions = conditionsOf(encodeKey(guard.check), guard, codec)
  if (conditions.length > 0) return conditions
  throw new HoldfastError('INVALID_ARGUMENT', 'a check needs ifVersion, ifAbsent or ifValue; this one has none')
}

function codecOf(options: WriteOptions, defaultCodec: Codec): Codec {
  const codec = options.codec ?? defaultCodec
  if (!isCodec(codec)) throw unknownCodec(codec)
  return codec
}
