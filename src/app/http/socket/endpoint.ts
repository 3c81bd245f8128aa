/**
 * An *endpoint* is to a socket what a route is to HTTP. This file has its type, and reads the fields of a request.
 *
 * A change, such as a command, carries an idempotency key of the form `text@time`, where the time says how far back an
 * entity must look for an earlier attempt.
 */
import type { AppVerb } from '../../../common/access/permissions.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { messageOf } from '../../model/entity/calls/outcome.js'
import { expectId } from '../../model/entity/definition.js'
import { RefusalError } from '../errors.js'
import { expectArguments, expectUniqueKey, scopedKey, valueFromClient } from '../request.js'
import type { AccessRules } from '../rules.js'
import type { SocketRequest } from './request.js'

/** An older key would make an entity search much of its log. */
const KEY_AGE_MS_MAX = 120_000
/**
 * How far a key's time may be in the future, since the servers' estimates of the cluster's time differ a little. An
 * entity advances its own clock to the time of a key, so this must be small.
 */
const KEY_AHEAD_MS_MAX = 100

/** One kind of request to one exposed name. */
export interface Endpoint {
  readonly op: string
  readonly type: string
  readonly name?: string
  readonly permission: AppVerb
  readonly rules: AccessRules
  /** A change waits for the one that it names as its predecessor. */
  readonly isWrite?: boolean
  /** The request is a watch of an entity that tracks presence. */
  readonly makesPresent?: boolean
  /** Gets a request that has been admitted, and returns its reply. */
  serve(request: SocketRequest): Promise<unknown>
}

/** An endpoint before the fields that it shares with the rest of its exposure are added. */
export type OwnEndpoint = Omit<Endpoint, 'type' | 'rules'>

/** The type and name have matched an endpoint, so only the id is left to validate. */
export function targetOf({ message: { type, id, name } }: SocketRequest): { type: string; id: string; name: string } {
  expectId('the id', id)
  return { type, id: id!, name: name! }
}

export function bodyOf({ message }: SocketRequest): unknown {
  try {
    return valueFromClient(message.body)
  } catch (error) {
    throw new HoldfastError('INVALID_ARGUMENT', `the body can't be read: ${messageOf(error)}`)
  }
}

export function argumentsOf(request: SocketRequest): unknown[] {
  return expectArguments('the body', bodyOf(request))
}

/**
 * Validates the key of a change. The returned text is hashed with the caller, so the keys of two callers never collide.
 */
export function changeKeyOf({ message: { key }, access }: SocketRequest): { text: string; issuedAt: number } {
  const time = typeof key === 'string' ? /^[\w-]{1,64}@(\d{1,15})$/.exec(key)?.[1] : undefined
  if (time === undefined) throw invalidArgument('the key', key, 'text@time, with the time of a frame from the server')
  expectUniqueKey("the key's text", key!.split('@')[0]!, access)
  const ageMs = access.shared.nowMs() - Number(time)
  if (ageMs < -KEY_AHEAD_MS_MAX) throw new RefusalError('UNAVAILABLE', "the key's time is in the future; try again")
  if (ageMs > KEY_AGE_MS_MAX) throw new RefusalError('OUTCOME_UNKNOWN', 'the key is over two minutes old')
  return { text: scopedKey(key!, access.caller), issuedAt: Number(time) }
}
