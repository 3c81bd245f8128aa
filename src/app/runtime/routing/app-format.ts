/** Keeps a host away from an app whose format it does not know. `APP_FORMAT` explains formats. */
import type { BatchOperation, Holdfast } from '../../../client/types.js'
import { isCount } from '../../../common/base/checks.js'
import { HoldfastError } from '../../../common/base/errors.js'
import {
  APP_FORMAT,
  FIRST_APP_FORMAT,
  isNewerLibrary,
  LIBRARY_VERSION,
  OLDEST_HOSTED,
} from '../../../common/base/library.js'
import { keys, registryChange } from '../../model/entity/rows.js'
import type { AppPorts } from '../base/ports.js'
import { readChecked } from '../base/row-shapes.js'
import type { AppIncarnation } from './app-incarnation.js'
import { readHome } from './home.js'
import { type AppProcess, describeVersions, tryRaiseFormat } from './raise-format.js'
import { NO_FORMAT, type StoredFormat } from './registry.js'

type HostAccess = Pick<AppPorts, 'db' | 'clock'>

/** An attempt to raise the format fails if a runner or host joins or leaves meanwhile. */
const JOIN_ATTEMPTS_MAX = 20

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
 * the registry. It also raises a format that is too old to be hosted, but no further than it must, so that the previous
 * version can go on hosting the app.
 *
 * @throws UnknownFormatError
 * @throws HoldfastError `FAILED_PRECONDITION` if the format is too old, and a live runner or host knows no later one.
 */
export async function joinFormat(ports: HostAccess, app: string, incarnation: AppIncarnation): Promise<FormatGuard> {
  const { db } = ports
  for (let attempt = 0; attempt < JOIN_ATTEMPTS_MAX; attempt++) {
    const stored = await readFormat(db, app)
    if (stored.number >= OLDEST_HOSTED.format) return new FormatGuard(db, app, stored)
    if (stored === NO_FORMAT) await storeFirstFormat(db, app, incarnation)
    else await tryRaiseToOldestHosted(ports, app)
  }
  const problem = `cannot host the app ${app}: its format was not raised, because runners or hosts keep joining or leaving`
  throw new HoldfastError('UNAVAILABLE', `${problem}; stop those that restart in a loop, and try again`)
}

async function storeFirstFormat(db: Holdfast, app: string, incarnation: AppIncarnation): Promise<void> {
  const number = await readFirstFormat(db, app)
  try {
    const put = { put: keys.format(app), value: number, codec: 'msgpack', ifAbsent: true } as const
    await db.batch([incarnation.check, put, registryChange(app)])
  } catch (error) {
    if ((error as HoldfastError).code !== 'CONDITION_FAILED') throw error
    // Either the app was deleted, and this throws, or another host was faster.
    await incarnation.expectCurrent()
  }
}

async function readFirstFormat(db: Holdfast, app: string): Promise<number> {
  return (await readHome(db, app)).home?.format ?? FIRST_APP_FORMAT
}

/** Returns the app's format, or the one that its first host will store. */
export async function readEffectiveFormat(db: Holdfast, app: string): Promise<number> {
  const stored = await readFormat(db, app)
  return stored === NO_FORMAT ? readFirstFormat(db, app) : stored.number
}

async function tryRaiseToOldestHosted({ db, clock }: HostAccess, app: string): Promise<void> {
  const { format, libraryVersion } = OLDEST_HOSTED
  const isInTheWay = (version: string) => isNewerLibrary(libraryVersion, version)
  const refusalFor = (processes: readonly AppProcess[]) => {
    const problem = `Holdfast ${LIBRARY_VERSION} must raise its format to ${format}, but ${describeVersions(processes)}`
    const advice = `first stop every runner and host that is older than ${libraryVersion}, or upgrade them to that version`
    return new HoldfastError('FAILED_PRECONDITION', `cannot host the app ${app}: ${problem}; ${advice}`)
  }
  await tryRaiseFormat({ db, clock, app }, { format, isInTheWay, refusalFor })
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
