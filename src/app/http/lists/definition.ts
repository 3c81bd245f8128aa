/**
 * A *list* is the part of an entity type's index that clients may read: the rows whose leading fields equal a *prefix*.
 */
import { invalidArgument } from '../../../common/base/arguments.js'
import type { Schema } from '../../../common/base/schema.js'
import type { EntityDefinition } from '../../model/entity/definition.js'
import type { IndexSpec } from '../../model/entity/indexes/definition.js'
import type { Exposure } from '../expose.js'

/** The arguments of `exposeList`, validated and with their defaults. */
export interface ListDefinition {
  readonly definition: EntityDefinition
  readonly index: IndexSpec
  readonly name: string
  readonly prefix: readonly unknown[] | ((context: { readonly caller: string }, ...args: unknown[]) => unknown)
  readonly schemas: readonly Schema[]
  readonly limit: number
  readonly reverse: boolean
}

export interface ListExposure extends Exposure {
  readonly list: ListDefinition
}

export function isListExposure(exposure: Exposure): exposure is ListExposure {
  return 'list' in exposure
}

export function expectPrefix({ name, on }: IndexSpec, prefix: unknown): asserts prefix is unknown[] {
  if (Array.isArray(prefix) && prefix.length <= on.length && !prefix.includes(undefined) && !prefix.includes(null))
    return
  const expected = `leading values of ${on.join(', ')}, none of them missing`
  const hasNull = Array.isArray(prefix) && prefix.includes(null)
  const advice = hasNull
    ? "; an index leaves out entities with a null field, so store a value such as '' to list them"
    : ''
  throw invalidArgument(`the prefix of ${name}`, prefix, expected + advice)
}
