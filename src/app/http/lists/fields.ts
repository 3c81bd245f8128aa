/** A list serves all fields of its index. So a field that is added to the index must not reach browsers unasked. */
import { HoldfastError } from '../../../common/base/errors.js'
import { FORMAT_OF_0_9 } from '../../../common/base/library.js'
import type { App } from '../../model/app-types.js'
import { withFirstFields } from '../../model/entity/indexes/catalog.js'
import { fieldsOf } from '../../model/entity/indexes/definition.js'
import { registryOf } from '../../runtime/host/app.js'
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
  const problem = describeAddedField(list, fields)
  if (problem !== null) throw new HoldfastError('INVALID_ARGUMENT', problem)
}

/** Returns why a list must not be served, or null. Without `fields`, it may serve those that its index had at first. */
export function whyNotServed(app: App, list: ListDefinition): string | null {
  const { format, indexes } = registryOf(app)
  const catalog = indexes.get(list.definition.type)
  if (list.fields !== undefined || list.collection !== undefined || catalog === undefined || format < FORMAT_OF_0_9)
    return null
  const first = withFirstFields(catalog).firstFields?.find(({ name }) => name === list.index.name)
  return first === undefined ? null : describeAddedField(list, first.fields)
}

/** Keeps a server from starting, and so fails its deploy, while the previous release still serves the lists. */
export function expectServableLists(app: App, exposures: readonly Exposure[] = []): void {
  for (const { list } of exposures.filter(isListExposure)) {
    const problem = whyNotServed(app, list)
    if (problem !== null) throw new HoldfastError('FAILED_PRECONDITION', problem)
  }
}

function describeAddedField({ definition, index, name }: ListDefinition, allowed: readonly string[]): string | null {
  const added = fieldsOf(index).find((field) => !allowed.includes(field))
  if (added === undefined) return null
  const problem = `the list ${name} of ${definition.type} would show clients the field ${added}, which the index ${index.name} has gained`
  const all = fieldsOf(index).map((field) => `'${field}'`)
  return `${problem}; if they may see it, pass fields: [${all.join(', ')}] to exposeList, and otherwise put it in another index`
}
