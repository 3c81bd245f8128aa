/** What the handles of runs and of consumers share. */
import { invalidArgument } from '../../../common/base/arguments.js'
import type { Holdfast } from '../../../client/types.js'
import { type EntityDefinition, expectName, type EntityCategory, INTERNAL_CALLER } from '../../entity/definition.js'
import type { EntityTypeRow } from '../../entity/rows.js'
import { encodeChecked } from '../../entity/values.js'
import type { StoredEntityType } from '../inspect/lists.js'
import type { EntityAddress } from '../messages.js'
import type { Directory } from '../routing/directory.js'
import type { HandleContext } from './handle.js'

export interface AppContext extends HandleContext {
  readonly db: Holdfast
  readonly directory: Directory
  readonly timeoutMs: number
}

/** `of`: a definition, or its name. */
export function builtInTypeName(category: EntityCategory, definition: unknown): string {
  if ((definition as EntityDefinition | null)?.category === category) return (definition as EntityDefinition).type
  if (typeof definition !== 'string') throw invalidArgument(`the ${category}`, definition, `what ${category}() returns, or its name`)
  expectName(`the name of the ${category}`, definition)
  return definition
}

/** @throws HoldfastError INVALID_ARGUMENT, unless a host has run the kind as this type. */
export async function requireEntityType(
  { directory }: AppContext,
  category: EntityCategory,
  type: string,
): Promise<StoredEntityType & EntityTypeRow> {
  if (!directory.entityTypes.has(type)) await directory.refresh()
  const stored = directory.entityTypes.get(type)
  if (stored?.category === category) return { app: directory.app, type, ...stored }
  const known = [...directory.entityTypes].filter(([, row]) => row.category === category).map(([name]) => name)
  const expected = `one that a host has had in open(db, { app: '${directory.app}', runs })`
  throw invalidArgument(`the ${category}`, type, `${expected}: ${known.join(', ') || 'there is none yet'}`)
}

export async function callBuiltIn(
  context: AppContext,
  target: EntityAddress & { readonly category: EntityCategory; readonly createsEntity?: boolean },
  name: string,
  values: readonly unknown[] | Uint8Array,
): Promise<unknown> {
  const { category, type, createsEntity } = target
  const args = values instanceof Uint8Array ? values : encodeChecked('the data', values, context.limits)
  // An entity may have a command of the same name.
  if (context.directory.entityTypes.get(type)?.category !== category) await requireEntityType(context, category, type)
  const call = { id: context.newCallId(), issuedAt: context.nowMs(), name, caller: INTERNAL_CALLER, args }
  return context.requests.call(target, createsEntity ? { ...call, createsEntity } : call, context.timeoutMs)
}
