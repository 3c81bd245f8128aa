import { HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import { type ScanBody, scan } from '../../common/protocol/scan.js'
import { checkOperations, type WriteBody } from '../../common/protocol/write.js'
import { storedKeyToJson } from '../data/key-json.js'

/** The checks in this file reject, before anything is sent, requests that a node would reject or that are too large. */

const KEYS_PER_GET_MAX = 100_000

export function validateGet(keys: readonly Key[]): HoldfastError | null {
  if (keys.length <= KEYS_PER_GET_MAX) return null
  return new HoldfastError('TOO_LARGE', `one call asks for ${keys.length} keys, expected at most ${KEYS_PER_GET_MAX}`)
}

export function validatePage(page: ScanBody, limits: Limits): HoldfastError | null {
  return rejection(() => scan.check(page, { limits, formatKey }))
}

export function validateWrite(
  write: Pick<WriteBody, 'conditions' | 'writes' | 'transaction'>,
  limits: Limits,
): HoldfastError | null {
  return rejection(() => checkOperations(write, { limits, formatKey }))
}

function rejection(check: () => void): HoldfastError | null {
  try {
    check()
    return null
  } catch (error) {
    if (error instanceof HoldfastError) return error
    throw error
  }
}

function formatKey(key: Key): string {
  return JSON.stringify(storedKeyToJson(key))
}
