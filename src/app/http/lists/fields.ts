/** Checks which fields the lists of a server show. The rule is in list-check.ts, which deploys use too. */
import type { Holdfast } from '../../../client/types.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { App } from '../../model/app-types.js'
import { fieldsOf } from '../../model/entity/indexes/definition.js'
import { registryOf } from '../../runtime/host/app.js'
import {
  describeAddedField,
  gainedFieldProblem,
  type RegisteredIndexes,
  type ShownFields,
} from '../../runtime/host/list-check.js'
import { readRegistry } from '../../runtime/routing/registry.js'
import type { Exposure } from '../expose.js'
import { isListExposure, type ListDefinition } from './definition.js'

/** Checks the option `fields` of a list. */
export function expectFields(list: ListDefinition): void {
  const { index, fields, name } = list
  if (fields === undefined) return
  const unknown = fields.find((field) => !fieldsOf(index).includes(field))
  if (unknown !== undefined) {
    const problem = `the list ${name} names the field ${unknown}, which the index ${index.name} does not have`
    throw new HoldfastError('INVALID_ARGUMENT', `${problem}; its fields are ${fieldsOf(index).join(', ')}`)
  }
  const problem = describeAddedField(shownFieldsOf(list), fields)
  if (problem !== null) throw new HoldfastError('INVALID_ARGUMENT', problem)
}

/** Returns why a list must not be served, or null. */
export function whyNotServed(app: App, list: ListDefinition): string | null {
  return hasImpliedFields(list) ? gainedFieldProblem(registryOf(app), shownFieldsOf(list)) : null
}

/** Describes the lists that show whatever fields their index has. */
export function impliedFieldsOf(exposures: readonly Exposure[] = []): ShownFields[] {
  const lists = exposures.filter(isListExposure).map(({ list }) => list)
  return lists.filter(hasImpliedFields).map(shownFieldsOf)
}

/** @throws HoldfastError `FAILED_PRECONDITION` if a list's index has gained a field. */
export function expectServableLists(registry: RegisteredIndexes, lists: readonly ShownFields[]): void {
  for (const list of lists) {
    const problem = gainedFieldProblem(registry, list)
    if (problem !== null) throw new HoldfastError('FAILED_PRECONDITION', problem)
  }
}

/** Checks the lists before their process hosts anything. Afterwards, a raised `version` would keep the earlier code from returning. */
export async function checkListsBeforeStart(db: Holdfast, app: string, exposures?: readonly Exposure[]): Promise<void> {
  const lists = impliedFieldsOf(exposures)
  if (lists.length === 0) return
  const { format, indexes } = await readRegistry(db, app)
  expectServableLists({ format: format.number, indexes }, lists)
}

function hasImpliedFields({ fields, collection }: ListDefinition): boolean {
  return fields === undefined && collection === undefined
}

function shownFieldsOf({ definition, index, name }: ListDefinition): ShownFields {
  return { type: definition.type, index: index.name, list: name, fields: fieldsOf(index) }
}
