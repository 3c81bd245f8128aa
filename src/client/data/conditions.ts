import { expectArgument, invalidArgument } from '../../common/base/arguments.js'
import { brandClass } from '../../common/base/brand.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Key, Version } from '../../common/base/ids.js'
import type { Codec } from '../../common/protocol/codecs.js'
import type { Condition } from '../../common/protocol/conditions.js'
import type { RawConditionError } from '../errors.js'
import { decodeOrBytes, type RawOptions } from './entries.js'
import { decodeKey, type KeyInput } from './keys.js'
import { encodeValue } from './values.js'

/** Conditions of a write. If several are given, all must hold. */
export interface ConditionOptions {
  /**
   * The key must have this version. 0 or null requires that the key does not exist, so `entry?.version ?? 0` works for
   * an entry that may be missing.
   */
  readonly ifVersion?: number | null
  /** If true, the key must not exist. False adds no condition. */
  readonly ifAbsent?: boolean
  /**
   * The key must have this value: the same codec and the same bytes. With msgpack and JSON the order of an object's
   * properties matters. For a key that another program may have written, use `ifVersion`.
   */
  readonly ifValue?: unknown
}

/** The current state of a key whose condition failed. */
export interface FailedCheck {
  /** The key that the condition refers to. */
  readonly key: KeyInput
  /** The key's current version, or 0 if it does not exist. */
  readonly version: number
  /** The key's current value, if it was requested and is available. See {@link BatchOptions.returnCurrent}. */
  readonly value?: unknown
}

/** Thrown when a condition of a write does not hold. Nothing was written. Its `code` is `CONDITION_FAILED`. */
export class ConditionFailedError extends HoldfastError {
  /** The name of the error class. */
  override readonly name = 'ConditionFailedError'
  /** The current state of the first key whose condition failed. */
  readonly current: { readonly version: number; readonly value?: unknown }
  /** The conditions that failed, in the order in which they were given. */
  readonly failed: readonly FailedCheck[]

  /** Only the client creates this error. */
  constructor(message: string, failed: readonly FailedCheck[]) {
    super('CONDITION_FAILED', message)
    this.failed = failed
    const { version, value } = this.failed[0] ?? { version: 0 }
    this.current = value === undefined ? { version } : { version, value }
  }
}
brandClass(ConditionFailedError, 'ConditionFailedError')

/** Converts the protocol's error to the public one, with decoded keys and values. */
export function decodeConditionError(rejection: RawConditionError): ConditionFailedError {
  const failed = rejection.failed.map(({ codec, key, value, version }) => ({
    key: decodeKey(key),
    version,
    ...(value === null ? {} : { value: decodeOrBytes({ codec, value }).value }),
  }))
  return new ConditionFailedError(rejection.message, failed)
}

/** Converts the condition options of one key to their protocol form. */
export function conditionsOf(key: Key, options: ConditionOptions & RawOptions, codec: Codec): readonly Condition[] {
  const { raw = false, ifAbsent, ifValue, ifVersion } = options
  const conditions: Condition[] = []
  if (ifVersion !== undefined) conditions.push(versionCondition(key, ifVersion))
  expectArgument('ifAbsent', ifAbsent, 'true or false or undefined')
  if (ifAbsent === true) conditions.push({ kind: 'absent', key })
  if (ifValue !== undefined)
    conditions.push({ kind: 'value', key, codec, value: encodeValue(ifValue, raw ? 'bytes' : codec) })
  return conditions
}

function versionCondition(key: Key, version: number | null): Condition {
  if (version === 0 || version === null) return { kind: 'absent', key }
  if (Number.isSafeInteger(version) && version > 0) return { kind: 'version', key, version: version as Version }
  throw invalidArgument('ifVersion', version, 'a version, or 0 for a key that must not exist')
}
