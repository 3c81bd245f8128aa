/** A list serves all fields of its index. So a field that is added to the index must not reach browsers unasked. */
import { FORMAT_OF_0_9 } from '../../../common/base/library.js'
import { type IndexCatalog, withFirstFields } from '../../model/entity/indexes/catalog.js'

/** The fields that a list shows to clients. Manifests store this. */
export interface ShownFields {
  readonly type: string
  readonly index: string
  readonly list: string
  readonly fields: readonly string[]
}

export interface RegisteredIndexes {
  readonly format: number
  readonly indexes: ReadonlyMap<string, IndexCatalog>
}

/** Returns why a list that names no fields must not be served, or null. It may show those that its index had at first. */
export function gainedFieldProblem({ format, indexes }: RegisteredIndexes, shown: ShownFields): string | null {
  const catalog = indexes.get(shown.type)
  if (catalog === undefined || format < FORMAT_OF_0_9) return null
  const first = withFirstFields(catalog).firstFields?.find(({ name }) => name === shown.index)
  return first === undefined ? null : describeAddedField(shown, first.fields)
}

export function describeAddedField(
  { type, index, list, fields }: ShownFields,
  allowed: readonly string[],
): string | null {
  const added = fields.find((field) => !allowed.includes(field))
  if (added === undefined) return null
  const problem = `the list ${list} of ${type} would show clients the field ${added}, which the index ${index} has gained`
  const all = fields.map((field) => `'${field}'`)
  return `${problem}; if they may see it, pass fields: [${all.join(', ')}] to exposeList, and otherwise put it in another index`
}
