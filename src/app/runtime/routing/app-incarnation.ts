/**
 * Keeps the hosts of a deleted app from writing to a new app of the same name (decision 0142).
 *
 * An *incarnation* is one life of an app, from its creation to its deletion. It is identified by the store version of
 * one row, which the first host creates and only a deletion changes. A host remembers that version when it starts, and
 * makes its heartbeats and its claims of shards conditional on it.
 */
import type { BatchOperation, CallOptions, Holdfast } from '../../../client/types.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { keys } from '../../model/entity/rows.js'

export interface IncarnationRow {
  /** Set from the start of a deletion, which removes the row last. */
  readonly isDeleting?: true
}

export class AppDeletedError extends HoldfastError {
  constructor(app: string) {
    super('FAILED_PRECONDITION', `the app ${app} has been deleted; a new host would create it anew, without its data`)
  }
}

/** A host's tie to the app that existed when it started. */
export class AppIncarnation {
  /** Makes a batch fail once the app is being deleted. */
  readonly check: BatchOperation
  /** The version of the app's incarnation row. */
  readonly version: number
  readonly #db: Holdfast
  readonly #app: string

  constructor(db: Holdfast, app: string, version: number) {
    this.check = { check: keys.incarnation(app), ifVersion: version }
    this.#db = db
    this.#app = app
    this.version = version
  }

  /** @throws AppDeletedError */
  async expectCurrent(options?: CallOptions): Promise<void> {
    const entry = await this.#db.getEntry(keys.incarnation(this.#app), options)
    if (entry?.version !== this.version) throw new AppDeletedError(this.#app)
  }
}

/** Returns the app's incarnation, and creates it if the app is new. */
export async function joinIncarnation(db: Holdfast, app: string): Promise<AppIncarnation> {
  const key = keys.incarnation(app)
  const entry = await db.getEntry<IncarnationRow>(key)
  if (entry?.value.isDeleting) throw beingDeletedError(app)
  try {
    const { version } = entry ?? (await db.put(key, {}, { ifAbsent: true, codec: 'msgpack' }))
    return new AppIncarnation(db, app, version)
  } catch (error) {
    if ((error as HoldfastError).code !== 'CONDITION_FAILED') throw error
    // Another host has created the row first, so read its version.
    return joinIncarnation(db, app)
  }
}

export function beingDeletedError(app: string): HoldfastError {
  const advice = `if that was interrupted, finish it with \`holdfast app delete ${app} --yes\``
  return new HoldfastError('FAILED_PRECONDITION', `the app ${app} is being deleted; ${advice}`)
}
