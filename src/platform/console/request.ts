import { setMaxListeners } from 'node:events'
import type { App } from '../../app/model/app-types.js'
import { type EntityCategory, expectId } from '../../app/model/entity/definition.js'
import { type EntityKey, type EntityTypeRow, keys, type RowKey, shardNumber } from '../../app/model/entity/rows.js'
import { parseLabels } from '../../app/model/workflow/api/labels.js'
import type { Labels } from '../../app/model/workflow/api/types.js'
import { listOfIntactApps } from '../../app/runtime/base/row-shapes.js'
import { type Problem, unlessAborted } from '../../app/runtime/diagnostics/problems.js'
import { readApps, readEntityTypes, type StoredEntityType } from '../../app/runtime/storage/inspect/lists.js'
import { encodeKey } from '../../client/data/keys.js'
import { valueFromJson } from '../../client/data/value-json.js'
import type { Holdfast } from '../../client/types.js'
import { invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import { parseJson } from '../../common/json/text.js'
import { type AppHealth, type HealthQuery, readAppHealth } from '../deploy/health.js'
import type { ActivityHistory } from './activity/history.js'
import { ActivityMonitor } from './activity/monitor.js'
import type { Figures } from './figures.js'
import type { ConsolePorts } from './ports.js'
import { withReadBudget } from './read-budget.js'
import { ANYBODY, type Viewer } from './viewer.js'

export const PAGE_ROWS = 50
export const ENTITY_CATEGORIES: readonly EntityCategory[] = ['entity', 'workflow', 'consumer', 'scheduler', 'limiter']
/** Problems matter most while ranges are unavailable, so a page does not wait for those. */
const CHECK_TIMEOUT_MS = 3_000
/** A rate over a shorter time would be a spike. */
const RATE_INTERVAL_MS_MIN = 1_000
/** A host that does not answer must not hold up a page, which then shows the previous reading. */
const READING_WAIT_MS = 1_000

/** What the console has read with its own permissions, which may exceed those of a user. */
export interface ConsoleMemory {
  readonly figures: readonly Figures[]
  readonly activity: ActivityMonitor
}

/**
 * What a page handler receives: a client with the user's permissions, and typed access to the path, query and form
 * parameters. An invalid parameter throws `INVALID_ARGUMENT`.
 */
export class ConsoleRequest {
  readonly db: Holdfast
  /** Whether the user may read a row. */
  readonly mayRead: HealthQuery['mayRead']
  readonly #viewer: Viewer
  readonly #memory: ConsoleMemory
  readonly #ports: ConsolePorts
  readonly #params: Readonly<Record<string, string>>
  #query: HealthQuery | undefined

  constructor(
    ports: ConsolePorts,
    params: Readonly<Record<string, string>>,
    memory: ConsoleMemory = { figures: [], activity: new ActivityMonitor(ports) },
    viewer = ANYBODY,
  ) {
    this.db = withReadBudget(ports.db)
    this.mayRead = async (key) => viewer.permissions.allowsKey('read', encodeKey(key))
    this.#viewer = viewer
    this.#memory = memory
    this.#ports = ports
    this.#params = params
  }

  /** Whether the user has a permission. A page offers only the actions that the user may take. */
  may(verb: 'call' | 'inspect' | 'repair' | 'host', { app, type }: { app: string; type: string }): boolean {
    return this.#viewer.permissions.allowsApp(verb, app, type)
  }

  /**
   * Refuses an action whose target is no longer the one that its page has shown. The form names that in the parameter
   * `shown`, which a script may leave out.
   */
  expectShown(target: string, ...current: readonly (string | number | undefined)[]): void {
    const shown = this.optional('shown')
    if (shown !== undefined && !current.some((each) => String(each) === shown)) throw changedSinceShown(target)
  }

  /** Returns a parameter, or undefined if it is missing or empty. */
  optional(name: string): string | undefined {
    return this.#params[name] || undefined
  }

  text(name: string): string {
    return this.#parsed(name, 'a non-empty string', (text) => text) ?? this.#throwInvalid(name, 'a non-empty string')
  }

  number(name: string): number | undefined {
    return this.#parsed(name, 'a whole number', (text) => (/^\d{1,15}$/.test(text) ? Number(text) : undefined))
  }

  oneOf<const Choice extends string>(name: string, choices: readonly Choice[]): Choice | undefined {
    return this.#parsed(name, `one of ${choices.join(', ')}`, (text) => choices.find((each) => each === text))
  }

  /** Parses a `datetime-local` field as UTC, and returns milliseconds since the Unix epoch. */
  time(name: string): number | undefined {
    return this.#parsed(name, 'a time in UTC, as in 2027-01-31T12:00', (text) => Date.parse(`${text}Z`) || undefined)
  }

  /** Parses the parameter `labels`, as in `tenant=acme, plan=pro`. A comma within a value is written twice. */
  labels(): Labels | undefined {
    const texts = this.optional('labels')?.match(/(?:[^,]|,,)+/g) ?? []
    return parseLabels(texts.map((text) => text.trimStart().replaceAll(',,', ',')))
  }

  json(name: string, convert = valueFromJson): unknown {
    const text = this.optional(name)
    try {
      return text === undefined ? undefined : convert(parseJson(text))
    } catch (error) {
      if (error instanceof SyntaxError) this.#throwInvalid(name, 'JSON, such as {"ok": true}, 42, "text" or null')
      throw error
    }
  }

  /** The earlier samples of the charts. A page that is being refreshed has them already. */
  get history(): readonly Figures[] {
    if (this.optional('refresh') !== undefined) return []
    return this.#memory.figures.filter(({ time }) => time < Date.now() - RATE_INTERVAL_MS_MIN)
  }

  /**
   * Returns the last hour of an app, or null unless the user may inspect all of it, as its hosts demand too. The app is
   * read again if its latest reading is older than `ageMsMax`.
   */
  async activity(app: string, { ageMsMax }: { ageMsMax: number }): Promise<ActivityHistory | null> {
    const { db } = this.#ports
    const { activity } = this.#memory
    if (!this.may('inspect', { app, type: '*' })) return null
    await unlessAborted(activity.refresh(app, db, ageMsMax), AbortSignal.timeout(READING_WAIT_MS)).catch(() => {})
    return activity.historyOf(app)
  }

  /** When the console has last seen a consumer without lag, or 0. The caller must have checked the user's permission. */
  caughtUpAtMs({ app, type }: StoredEntityType): number {
    const hasCaughtUp = ({ apps }: Figures) =>
      apps?.types.some((each) => each.app === app && each.type === type && each.lag === 0)
    return this.#memory.figures.findLast(hasCaughtUp)?.time ?? 0
  }

  /** How this request looks for problems. All checks share one deadline, which starts at the first. */
  get query(): HealthQuery {
    if (this.#query === undefined) {
      const signal = AbortSignal.timeout(CHECK_TIMEOUT_MS)
      setMaxListeners(0, signal)
      this.#query = { db: this.db, nowMs: Date.now(), signal, mayRead: this.mayRead }
    }
    return this.#query
  }

  health(app: string): Promise<AppHealth> {
    return readAppHealth(this.query, app)
  }

  /** Returns the problems of these types, and of their apps as a whole. */
  async problemsOf(types: readonly StoredEntityType[]): Promise<Problem[]> {
    const ofApps = [...new Set(types.map(({ app }) => app))].map((app) => {
      const names = types.filter((each) => each.app === app).map(({ type }) => type)
      return readAppHealth(this.query, app, names)
    })
    return (await Promise.all(ofApps)).flatMap(({ problems }) => problems)
  }

  /** Lists the apps of which the user may read the row `rowKeyOf(app)`, by default the registry. */
  async readableApps(rowKeyOf: (app: string) => RowKey = (app) => keys.entityTypes(app)): Promise<string[]> {
    return this.#readable(await readApps(this.db), rowKeyOf)
  }

  async storedTypes(...categories: EntityCategory[]): Promise<(StoredEntityType & EntityTypeRow)[]> {
    const all = await listOfIntactApps(await this.readableApps(), (app) => readEntityTypes(this.db, [app]))
    return all.filter(({ category }) => categories.includes(category))
  }

  async inspectableTypes(...categories: EntityCategory[]): Promise<(StoredEntityType & EntityTypeRow)[]> {
    return this.#readable(await this.storedTypes(...categories), ({ app, type }) =>
      keys.shardRecord({ app, type, number: 0 }),
    )
  }

  /** Looks up the entity type, workflow or consumer named by the `app` and `type` parameters. */
  async storedType(...categories: EntityCategory[]): Promise<StoredEntityType & EntityTypeRow> {
    const all = await readEntityTypes(this.db, [this.text('app')])
    const found = all.find((each) => categories.includes(each.category) && each.type === this.text('type'))
    return found ?? this.#throwInvalid('type', `a registered ${categories.join(' or ')} of the app ${this.text('app')}`)
  }

  /** Returns the key of the entity or run named by the `app`, `type` and `id` parameters. */
  async entityKey(category: EntityCategory): Promise<EntityKey> {
    return entityKeyOf(await this.storedType(category), this.text('id'))
  }

  async withApp<T>(action: (app: App) => Promise<T>): Promise<T> {
    await using app = await this.#ports.open(this.text('app'), this.#ports.db)
    return await action(app)
  }

  /** Throws `PERMISSION_DENIED` if every item is hidden, since an empty list would claim that there are none. */
  async #readable<T>(items: readonly T[], rowKeyOf: (item: T) => RowKey): Promise<T[]> {
    const allowed = await Promise.all(items.map((item) => this.mayRead(rowKeyOf(item))))
    if (items.length === 0 || allowed.includes(true)) return items.filter((_, at) => allowed[at])
    throw new HoldfastError('PERMISSION_DENIED', 'this needs the permission inspect:APP/* for at least one app')
  }

  #parsed<T>(name: string, expected: string, parse: (text: string) => T | undefined): T | undefined {
    const text = this.optional(name)
    return text === undefined ? undefined : (parse(text) ?? this.#throwInvalid(name, expected))
  }

  #throwInvalid(name: string, expected: string): never {
    throw invalidArgument(name, this.optional(name), expected)
  }
}

export function entityKeyOf({ app, type, shards }: StoredEntityType, id: string): EntityKey {
  expectId('id', id)
  return { shard: { app, type, number: shardNumber(id, shards) }, id }
}

export function changedSinceShown(target: string): HoldfastError {
  const problem = `${target} has changed since the page showed it, so nothing was done`
  return new HoldfastError(
    'FAILED_PRECONDITION',
    `${problem}; check that the action still applies, and submit it again`,
  )
}

/** Reads one page of rows. If more follow, `last` is the row after which the next page starts. */
export async function firstPage<T>(all: AsyncIterable<T>): Promise<{ rows: T[]; last: T | undefined }> {
  const rows: T[] = []
  for await (const row of all) {
    if (rows.length === PAGE_ROWS) return { rows, last: rows.at(-1) }
    rows.push(row)
  }
  return { rows, last: undefined }
}
