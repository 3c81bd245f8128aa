import { HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import { type ScanBody, scan } from '../../common/protocol/scan.js'
import { checkOperations, type WriteBody } from '../../common/protocol/write.js'
import { storedKeyToJson } from '../data/key-json.js'

/** Checks in the client, before anything is sent, what a node would refuse. */

const KEYS_PER_GET_MAX = 100_000

export function refusedGet(keys: readonly Key[]): HoldfastError | null {
  if (keys.length <= KEYS_PER_GET_MAX) return null
  return new HoldfastError('TOO_LARGE', `one call asks for ${keys.length} keys, expected at most ${KEYS_PER_GET_MAX}`)
}

export function refusedPage(page: ScanBody, limits: Limits): HoldfastError | null {
  return refusal(() => scan.check(page, { limits, show }))
}

export function refusedWrite(write: Pick<WriteBody, 'conditions' | 'writes'>, limits: Limits): HoldfastError | null {
  return refusal(() => checkOperations(write, { limits, show }))
}

function refusal(check: () => void): HoldfastError | null {
  try {
    check()
    return null
  } catch (error) {
    if (error instanceof HoldfastError) return error
    throw error
  }
}

function show(key: Key): string {
  return JSON.stringify(storedKeyToJson(key))
}
