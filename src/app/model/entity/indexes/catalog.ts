/**
 * The catalog of one entity type's indexes (decision 0135). Each `with…` function returns a changed catalog.
 *
 * An index's declaration is identified by its signature. The indexes of the previous release are maintained too, so
 * that a rollback finds them complete.
 */
import { HoldfastError } from '../../../../common/base/errors.js'
import { isEqualValue } from '../values/equality.js'
import { DECLARED_INDEXES_MAX, fieldsOf, type IndexSpec, signatureOf } from './definition.js'

/** The format of catalogs and of the rows of indexes. */
export const INDEX_FORMAT = 2
/** There is room for the indexes of the current release, the previous one, and one whose hosts are still running. */
const REGISTERED_INDEXES_MAX = 3 * DECLARED_INDEXES_MAX

export interface RegisteredIndex extends IndexSpec {
  /** It is never reused, so the rows of a dropped index cannot be mistaken for another index's rows. */
  readonly id: number
  /** The lowest version of the entity type that has declared the index. */
  readonly minVersion: number
}

/** What the catalog knows of the code that a host runs. */
export interface IndexRelease {
  /** The number of the deploy. Null for a host that a program has started with `createApp`. */
  readonly generation: number | null
  readonly schemaVersion: number
  readonly signatures: readonly string[]
}

export interface IndexCatalog {
  readonly format: number
  /** Increases whenever `indexes` changes. A shard never goes back to a lower revision. */
  readonly revision: number
  readonly nextId: number
  /** The indexes that every shard must maintain, oldest first. */
  readonly indexes: readonly RegisteredIndex[]
  /** The ids of the dropped indexes whose rows have not been purged yet. */
  readonly dropped: readonly number[]
  /** The release of the host that has started last, or of a remaining one once that release has no host. */
  readonly current: IndexRelease
  /** The signatures of the release before it. */
  readonly previous: readonly string[]
  /** The fields that the index of each name had when it was first seen in format 10. A list serves no others unasked. */
  readonly firstFields?: readonly { readonly name: string; readonly fields: readonly string[] }[]
}

export const EMPTY_CATALOG: IndexCatalog = {
  format: INDEX_FORMAT,
  revision: 0,
  nextId: 1,
  indexes: [],
  dropped: [],
  current: { generation: null, schemaVersion: 1, signatures: [] },
  previous: [],
}

export function expectIndexFormat(type: string, { format }: IndexCatalog): void {
  if (format <= INDEX_FORMAT) return
  const problem = `the indexes of ${type} are stored in format ${format}, but this release reads formats up to ${INDEX_FORMAT}`
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; upgrade Holdfast in this process`)
}

/** Whether the type has ever had an index. Hosts of 0.7.0 also store an empty catalog for a type that has none. */
export function isInUse({ revision }: IndexCatalog): boolean {
  return revision !== 0
}

export function isCurrentIndex({ current }: IndexCatalog, index: IndexSpec): boolean {
  return current.signatures.includes(signatureOf(index))
}

export function withRelease(catalog: IndexCatalog, release: IndexRelease): IndexCatalog {
  if (isEqualValue(catalog.current, release)) return catalog
  return { ...catalog, current: release, previous: catalog.current.signatures }
}

/** Registers the indexes that code of this version declares, unless they are registered already. */
export function withDeclared(catalog: IndexCatalog, specs: readonly IndexSpec[], minVersion: number): IndexCatalog {
  const indexes = [...catalog.indexes]
  let { nextId } = catalog
  for (const spec of specs) {
    const at = indexes.findIndex((each) => signatureOf(each) === signatureOf(spec))
    const known = indexes[at]
    if (known === undefined) {
      const id = nextId++
      indexes.push({ ...spec, id, minVersion })
    } else if (minVersion < known.minVersion) indexes[at] = { ...known, minVersion }
  }
  if (indexes.length > REGISTERED_INDEXES_MAX) {
    const problem = `the running releases declare ${indexes.length} different indexes of one entity type`
    const advice = `expected at most ${REGISTERED_INDEXES_MAX}: stop the hosts of older releases first`
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
  }
  if (isEqualValue(indexes, catalog.indexes)) return catalog
  return { ...catalog, revision: catalog.revision + 1, nextId, indexes }
}

/** Records the fields of each index whose name is new, and forgets the names that no index has any more. */
export function withFirstFields(catalog: IndexCatalog): IndexCatalog {
  const known = catalog.firstFields ?? []
  const firstFields = [...Map.groupBy(catalog.indexes, ({ name }) => name)].map(
    ([name, indexes]) =>
      known.find((each) => each.name === name) ?? { name, fields: [...new Set(indexes.flatMap(fieldsOf))] },
  )
  const isUnchanged = firstFields.length === known.length && firstFields.every((each) => known.includes(each))
  return isUnchanged ? catalog : { ...catalog, firstFields }
}

export function withDropped(catalog: IndexCatalog, isDropped: (index: RegisteredIndex) => boolean): IndexCatalog {
  const ids = catalog.indexes.filter(isDropped).map(({ id }) => id)
  if (ids.length === 0) return catalog
  const indexes = catalog.indexes.filter(({ id }) => !ids.includes(id))
  return { ...catalog, revision: catalog.revision + 1, indexes, dropped: [...catalog.dropped, ...ids] }
}

/** Drops the indexes that neither of the last two releases declares, nor a running host. */
export function withoutUnused(catalog: IndexCatalog, hostedSignatures: readonly string[]): IndexCatalog {
  const used = new Set([...catalog.current.signatures, ...catalog.previous, ...hostedSignatures])
  return withDropped(catalog, (index) => !used.has(signatureOf(index)))
}

/** Replaces an index with an empty one of the same declaration. Repeating this changes nothing. */
export function withRebuilt(catalog: IndexCatalog, id: number): IndexCatalog {
  const index = catalog.indexes.find((each) => each.id === id)
  if (index === undefined) return catalog
  const without = withDropped(catalog, (each) => each === index)
  return withDeclared(without, [index], index.minVersion)
}
