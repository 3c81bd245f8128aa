import { Argument, type Command, InvalidArgumentError, Option } from 'commander'
import type { App, CreateAppOptions } from '../../src/app/index.js'
import type { EntityCategory } from '../../src/app/model/entity/definition.js'
import { decode } from '../../src/app/model/entity/values/values.js'
import { listOfIntactApps } from '../../src/app/runtime/base/row-shapes.js'
import { type RegisteredType, readApps, readEntityTypes } from '../../src/app/runtime/storage/inspect/lists.js'
import type { Holdfast } from '../../src/client/index.js'
import { invalidArgument, notFound } from '../../src/common/base/arguments.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { ConsoleSecurity } from '../../src/platform/console/console.js'
import { type Context, withCluster } from '../context.js'
import type { ClusterOptions } from '../input/arguments.js'
import { bytesOfArgument } from '../input/values.js'

export interface AppCommandOptions extends ClusterOptions {
  readonly app?: string
}

/** An entity or workflow run, as named by a `type/id` argument. */
export interface EntityName {
  readonly type: string
  readonly id: string
}

export const appOption = (description = 'the app, if several apps use this name') =>
  new Option('--app <name>', description)

/** Splits `type/id`. Returns null for any other text. */
export function parseEntityName(text: string): EntityName | null {
  const [, type, id] = /^([^/]+)\/(.+)$/s.exec(text) ?? []
  return type === undefined || id === undefined ? null : { type, id }
}

export const entityArgument = (name = '<type/id>', description = 'the entity') =>
  new Argument(name, description).argParser((text): EntityName => {
    const parsed = parseEntityName(text)
    if (parsed !== null) return parsed
    throw new InvalidArgumentError(`Expected ${name.slice(1, -1).toUpperCase()}, joined by a slash.`)
  })

/** Returns all apps of the cluster, or only `app` after checking that it exists. */
export async function selectApps(db: Holdfast, app: string | undefined): Promise<readonly string[]> {
  const apps = await readApps(db)
  if (app === undefined) return apps
  if (apps.includes(app)) return [app]
  throw notFound('the app', app, apps.join(', ') || 'an app that a host has run, but there is none yet')
}

/**
 * Looks up the entity types that hosts have registered. Workflows and consumers are entity types too, of their own
 * `category`. Without `name` it returns all types of the category, and with `name` exactly one.
 *
 * @throws HoldfastError `NOT_FOUND` if `name` is unknown, or `INVALID_ARGUMENT` if it exists in several apps and --app
 * is not given.
 */
export async function findTypes(
  db: Holdfast,
  options: AppCommandOptions,
  category: EntityCategory | 'any',
  name?: string,
) {
  const registered = await listOfIntactApps(await selectApps(db, options.app), (app) => readEntityTypes(db, [app]))
  const candidates = registered.filter((each) => category === 'any' || each.category === category)
  if (name === undefined) return candidates
  const matches = candidates.filter(({ type }) => type === name)
  if (matches.length === 1) return matches
  if (matches.length > 1) {
    const apps = matches.map(({ app }) => app).join(', ')
    throw new HoldfastError('INVALID_ARGUMENT', `the apps ${apps} all define ${name}; choose one with --app`)
  }
  const noun = category === 'any' || category === 'entity' ? 'entity type' : category
  const names = [...new Set(candidates.map(({ type }) => type))].join(', ')
  throw notFound(`the ${noun}`, name, names || 'one that a host has run, but there is none yet')
}

/** Loads the runtime of apps on demand, because many commands only read rows. */
async function openApp(db: Holdfast, options: CreateAppOptions): Promise<App> {
  const { createApp } = await import('../../src/app/index.js')
  return createApp(db, options)
}

/** Runs `action` with a client of the app `name`, which hosts nothing itself, and always closes that client. */
export async function withApp<T>(
  db: Holdfast,
  name: string,
  { timeout }: ClusterOptions,
  action: (app: App) => Promise<T>,
): Promise<T> {
  await using app = await openApp(db, { name, timeout })
  return await action(app)
}

/** Connects to the cluster, and runs `action` with a client of the app that defines this entity type, workflow or consumer. */
export function withAppOf<T>(
  context: Context,
  options: AppCommandOptions,
  [category, name]: readonly [EntityCategory | 'any', string],
  action: (app: App, connection: { db: Holdfast; appName: string; stored: RegisteredType }) => Promise<T>,
): Promise<T> {
  return withCluster(context, options, async (db) => {
    const stored = (await findTypes(db, options, category, name))[0]!
    const appName = stored.app
    return withApp(db, appName, options, (app) => action(app, { db, appName, stored }))
  })
}

/** How long to wait for a run's result. The default of --timeout suits a request, but would give up on most real work. */
export function resultTimeout(command: Command): number {
  const isDefault = command.getOptionValueSource('timeout') === 'default'
  return isDefault ? Number.POSITIVE_INFINITY : command.opts<ClusterOptions>().timeout
}

/** Starts the web console on the address `listen`. */
export async function serveConsole(db: Holdfast, listen: string, security?: ConsoleSecurity) {
  const { startConsole } = await import('../../src/platform/console/console.js')
  return startConsole({ db, open: (name, client) => openApp(client, { name }) }, listen, security)
}

/** Parses a JSON argument for an entity or workflow, including forms such as `{"$bigint":"…"}`. `name` is used in errors. */
export function parseValue(name: string, text: string | undefined): unknown {
  if (text === undefined) return undefined
  try {
    JSON.parse(text)
  } catch {
    const example = /^[\w .@:/-]{1,60}$/.test(text) ? text : 'text'
    throw invalidArgument(name, text, `JSON; write a string as '"${example}"'`)
  }
  return decode(bytesOfArgument(text, 'msgpack'))
}
