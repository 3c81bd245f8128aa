/** What the handles of runs and of consumers share. */
import { invalidArgument } from '../../../common/base/arguments.js'
import type { Holdfast } from '../../../client/types.js'
import { type Definition, expectName, type KindType, OWN_CALLER } from '../../entity/definition.js'
import type { KindRow } from '../../entity/rows.js'
import { encodeChecked } from '../../entity/values.js'
import type { StoredKind } from '../inspect/lists.js'
import type { Target } from '../messages.js'
import type { Directory } from '../routing/directory.js'
import type { HandleContext } from './handle.js'

export interface AppContext extends HandleContext {
  readonly db: Holdfast
  readonly directory: Directory
  readonly deadlineMs: number
}

/** `of`: a definition, or its name. */
export function kindOf(type: KindType, of: unknown): string {
  if ((of as Definition | null)?.type === type) return (of as Definition).kind
  if (typeof of !== 'string') throw invalidArgument(`the ${type}`, of, `what ${type}() returns, or its name`)
  expectName(`the name of the ${type}`, of)
  return of
}

/** @throws HoldfastError INVALID_ARGUMENT, unless a host has run the kind as this type. */
export async function storedKind(
  { directory }: AppContext,
  type: KindType,
  kind: string,
): Promise<StoredKind & KindRow> {
  if (!directory.kinds.has(kind)) await directory.refresh()
  const stored = directory.kinds.get(kind)
  if (stored?.type === type) return { app: directory.app, kind, ...stored }
  const known = [...directory.kinds].filter(([, row]) => row.type === type).map(([name]) => name)
  const expected = `one that a host has had in open(db, { app: '${directory.app}', runs })`
  throw invalidArgument(`the ${type}`, kind, `${expected}: ${known.join(', ') || 'there is none yet'}`)
}

export async function callBuiltIn(
  context: AppContext,
  target: Target & { readonly type: KindType; readonly isFirst?: boolean },
  name: string,
  given: readonly unknown[] | Uint8Array,
): Promise<unknown> {
  const { type, kind, isFirst } = target
  const args = given instanceof Uint8Array ? given : encodeChecked('the data', given, context.limits)
  // An entity may have a command of the same name.
  if (context.directory.kinds.get(kind)?.type !== type) await storedKind(context, type, kind)
  const call = { id: context.newCallId(), since: context.nowMs(), name, caller: OWN_CALLER, args }
  return context.requests.call(target, isFirst ? { ...call, isFirst } : call, context.deadlineMs)
}
