/** Keeps a host away from an app whose format it does not know. `APP_FORMAT` explains formats. */
import type { BatchOperation, Holdfast } from '../../../client/types.js'
import { isCount } from '../../../common/base/checks.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { APP_FORMAT, FIRST_APP_FORMAT, LIBRARY_VERSION } from '../../../common/base/library.js'
import { keys } from '../../model/entity/rows.js'
import { readChecked } from '../base/row-shapes.js'
import type { AppIncarnation } from './app-incarnation.js'
import { readHome } from './home.js'
import { NO_FORMAT, registryChange, type StoredFormat } from './registry.js'

/** The app's upgrade was finalized by a later version of Holdfast. */
export class UnknownFormatError extends HoldfastError {
  constructor(app: string, format: number) {
    const problem = `the app ${app} has format ${format}, and Holdfast ${LIBRARY_VERSION} knows formats up to ${APP_FORMAT}`
    super('FAILED_PRECONDITION', `${problem}; its upgrade has been finalized, so upgrade Holdfast in this process`)
  }
}

/**
 * Makes the writes of a host conditional on the format that it has last seen. Finalizing refuses while an older host is
 * alive, but cannot see one that is starting, frozen or cut off.
 */
export class FormatGuard {
  readonly #db: Holdfast
  readonly #app: string
  #known: StoredFormat

  constructor(db: Holdfast, app: string, stored: StoredFormat) {
    this.#db = db
    this.#app = app
    this.#known = expectKnown(app, stored)
  }

  /** Makes a batch fail if the format has changed at all. */
  get whileUnchanged(): BatchOperation {
    return { check: keys.format(this.#app), ifVersion: this.#known.version }
  }

  /** Makes a batch fail once the app has a format that this host does not know. The next one that it knows does no harm. */
  get whileKnown(): BatchOperation[] {
    return this.#known.number === APP_FORMAT ? [this.whileUnchanged] : []
  }

  /** Takes note of a format that a poll has read. After an unknown one, the conditions go on failing. */
  observe(stored: StoredFormat): void {
    if (stored.number <= APP_FORMAT && stored.version > this.#known.version) this.#known = stored
  }

  /** @throws UnknownFormatError */
  async refresh(): Promise<void> {
    this.#known = expectKnown(this.#app, await readFormat(this.#db, this.#app))
  }
}

/**
 * Reads the app's format for a host that is starting. The first host stores it, because a deployer may not write to
 * the registry.
 *
 * @throws UnknownFormatError
 */
export async function joinFormat(db: Holdfast, app: string, incarnation: AppIncarnation): Promise<FormatGuard> {
  const stored = await readFormat(db, app)
  if (stored !== NO_FORMAT) return new FormatGuard(db, app, stored)
  const number = (await readHome(db, app)).home?.format ?? FIRST_APP_FORMAT
  try {
    const put = { put: keys.format(app), value: number, codec: 'msgpack', ifAbsent: true } as const
    const { version } = await db.batch([incarnation.check, put, registryChange(app)])
    return new FormatGuard(db, app, { number, version })
  } catch (error) {
    if ((error as HoldfastError).code !== 'CONDITION_FAILED') throw error
    // Either the app was deleted, and this throws, or another host was faster.
    await incarnation.expectCurrent()
    return joinFormat(db, app, incarnation)
  }
}

/** Returns `NO_FORMAT` until the app's first host has started. */
export async function readFormat(db: Holdfast, app: string): Promise<StoredFormat> {
  const entry = await readChecked<number>(db, keys.format(app), isCount)
  return entry === undefined ? NO_FORMAT : { number: entry.value, version: entry.version }
}

/**
 * For a tool that copies an app's rows elsewhere. It would silently leave out or misread what a later format has changed.
 * `value` is that of the format's row, if there is one.
 *
 * @throws UnknownFormatError
 */
export function expectKnownFormatRow(app: string, value: unknown): void {
  if (typeof value === 'number' && value > APP_FORMAT) throw new UnknownFormatError(app, value)
}

function expectKnown(app: string, stored: StoredFormat): StoredFormat {
  if (stored.number > APP_FORMAT) throw new UnknownFormatError(app, stored.number)
  return stored
}
