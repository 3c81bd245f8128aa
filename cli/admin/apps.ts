import { Argument, type Command, InvalidArgumentError, Option } from 'commander'
import { type App, createApp } from '../../src/app/index.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { Holdfast } from '../../src/client/index.js'
import type { ConsoleSecurity } from '../../src/app/console/console.js'
import type { EntityCategory } from '../../src/app/entity/definition.js'
import { decode } from '../../src/app/entity/values.js'
import { readApps, readEntityTypes } from '../../src/app/host/inspect/lists.js'
import { type ClusterOptions, deadlineOption, endpointOption, jsonOption } from '../input/arguments.js'
import { bytesOfArgument } from '../input/values.js'

export interface AppCommandOptions extends ClusterOptions {
  readonly app?: string
}

export interface EntityName {
  readonly kind: string
  readonly id: string
}

export const appOption = (about = 'the app, if several have this kind') => new Option('--app <name>', about)

/** Adds the options of `AppCommandOptions`. */
export function withAppOptions(command: Command): Command {
  return command.addOption(appOption()).addOption(endpointOption()).addOption(deadlineOption()).addOption(jsonOption())
}

export const entityArgument = (name = '<kind/id>', about = 'the entity') =>
  new Argument(name, about).argParser((text): EntityName => {
    const [, kind, id] = /^([^/]+)\/(.+)$/s.exec(text) ?? []
    if (kind === undefined || id === undefined)
      throw new InvalidArgumentError(`Expected ${name.slice(1, -1).toUpperCase()}, joined by a slash.`)
    return { kind, id }
  })

/** The named app, or all of the cluster. */
export async function chosenApps(db: Holdfast, app: string | undefined): Promise<readonly string[]> {
  const apps = await readApps(db)
  if (app === undefined) return apps
  if (apps.includes(app)) return [app]
  throw invalidArgument('the app', app, apps.join(', ') || 'one that a host has opened, and there is none yet')
}

/** By default of any type. */
export async function storedKinds(db: Holdfast, options: AppCommandOptions, type?: EntityCategory) {
  return (await readEntityTypes(db, await chosenApps(db, options.app))).filter((kind) => kind.category === (type ?? kind.category))
}

/** @throws HoldfastError INVALID_ARGUMENT, unless exactly one of the chosen apps has the kind. */
export async function storedKind(db: Holdfast, options: AppCommandOptions, kind: string, type?: EntityCategory) {
  const all = await storedKinds(db, options, type)
  const found = all.filter((each) => each.type === kind)
  if (found.length === 1) return found[0]!
  if (found.length > 1) {
    const apps = found.map(({ app }) => app).join(', ')
    throw new HoldfastError('INVALID_ARGUMENT', `the apps ${apps} all have a kind ${kind}; choose one with --app`)
  }
  const kinds = [...new Set(all.map((each) => each.type))].join(', ')
  throw invalidArgument(
    `the ${type === undefined || type === 'entity' ? 'kind' : type}`,
    kind,
    kinds || 'one that a host has run, and there is none yet',
  )
}

/** Opens an app as a caller, runs `action`, and closes the app in any case. */
export async function withApp<T>(
  db: Holdfast,
  options: { readonly app: string; readonly deadlineMs: number },
  action: (app: App) => Promise<T>,
): Promise<T> {
  const app = await createApp(db, { name: options.app, timeout: options.deadlineMs })
  try {
    return await action(app)
  } finally {
    await app.close()
  }
}

export async function serveConsole(db: Holdfast, listen: string, security?: ConsoleSecurity) {
  const { startConsole } = await import('../../src/app/console/console.js')
  return startConsole({ db, open: (name, as) => createApp(as, { name }) }, listen, security)
}

export function parseValue(what: string, text: string): unknown {
  try {
    JSON.parse(text)
  } catch {
    throw invalidArgument(what, text, `JSON; a string is written as in '"ann"'`)
  }
  return decode(bytesOfArgument(text, 'msgpack'))
}
