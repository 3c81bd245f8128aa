import { expectArgument, invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Key, Version } from '../../common/base/ids.js'
import type { Codec } from '../../common/protocol/codecs.js'
import type { Condition } from '../../common/protocol/conditions.js'
import type { RawConditionError } from '../errors.js'
import type { RawOptions } from '../types.js'
import { readable } from './entries.js'
import { type DecodedKey, decodeKey } from './keys.js'
import { encodeValue } from './values.js'

/** Conditions of a write. If several are given, all must hold. */
export interface ConditionOptions {
  /**
   * The key must have this version; 0 or null: it must not exist. So `entry?.version ?? 0` works for an entry that may
   * have been missing.
   */
  readonly ifVersion?: number | null
  /** True: the key must not exist. False: no condition. */
  readonly ifAbsent?: boolean
  /**
   * The key must have this value: the same codec and the same bytes. With msgpack and JSON the order of an object's
   * properties matters.
   */
  readonly ifValue?: unknown
}

/** A condition that did not hold, with the key's present state. */
export interface FailedCheck {
  readonly key: DecodedKey
  /** 0: the key does not exist. */
  readonly version: number
  /** Set only with `returnCurrent`, and not always: see there. */
  readonly value?: unknown
}

/** A condition did not hold, so nothing was written. */
export class ConditionFailedError extends HoldfastError {
  override readonly name = 'ConditionFailedError'
  /** The present state of the first key whose condition failed. */
  readonly current: { readonly version: number; readonly value?: unknown }
  /** Every condition that failed. */
  readonly failed: readonly FailedCheck[]

  constructor(refusal: RawConditionError) {
    super('CONDITION_FAILED', refusal.message)
    this.failed = refusal.failed.map(({ codec, key, value, version }) => ({
      key: decodeKey(key),
      version,
      ...(value === null ? {} : { value: readable({ codec, value }).value }),
    }))
    const { version, value } = this.failed[0] ?? { version: 0 }
    this.current = value === undefined ? { version } : { version, value }
  }
}

export function conditionsOf(key: Key, options: ConditionOptions & RawOptions, codec: Codec): readonly Condition[] {
  const { raw = false, ifAbsent, ifValue, ifVersion } = options
  const conditions: Condition[] = []
  if (ifVersion !== undefined) conditions.push(versionCondition(key, ifVersion))
  expectArgument('ifAbsent', ifAbsent, 'true or false or nothing')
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
