/** Recognizes a quarantined invocation by the hash that the watchdog has stored (decision 0048). */
import { createHash } from 'node:crypto'
import { HoldfastError } from '../../../common/base/errors.js'
import { type EntityKey, entityName, type QuarantinedInput } from '../../model/entity/rows.js'
import type { Invocation } from '../base/ports.js'

/** A handler that has blocked hosts with this many inputs probably does so with any, and each attempt costs a host. */
const INPUTS_MAX = 3

export function fingerprintOf({ handler, input }: Invocation): QuarantinedInput {
  return { handler, hash: createHash('sha256').update(input).digest('base64') }
}

/** Returns the error with which a quarantined invocation fails, or null if the invocation may run. */
export function quarantineError(
  entity: EntityKey,
  quarantined: readonly QuarantinedInput[],
  invocation: Invocation,
): HoldfastError | null {
  const hashes = quarantined.filter(({ handler }) => handler === invocation.handler).map(({ hash }) => hash)
  // A handler with a time limit is interrupted before it blocks the host, so it may still try other inputs.
  const isDisabled = hashes.length >= INPUTS_MAX && invocation.timeLimit === undefined
  if (hashes.length === 0 || !(isDisabled || hashes.includes(fingerprintOf(invocation).hash))) return null
  const name = entityName(entity)
  const cause = `it blocked a host with ${isDisabled ? `${hashes.length} different inputs` : 'the same input'}`
  const advice = `Fix the cause, then run: holdfast entity resume ${name} --app ${entity.shard.app}`
  return new HoldfastError('COMMAND_FAILED', `${invocation.handler} of ${name} is quarantined: ${cause}. ${advice}`)
}
