import { Argument, InvalidArgumentError, Option } from 'commander'
import { type App, open } from '../src/app/index.js'
import { wrongArgument } from '../src/base/arguments.js'
import { HoldfastError } from '../src/base/errors.js'
import type { Holdfast } from '../src/client/index.js'
import { readApps } from '../src/host/inspect/lists.js'
import { readListing } from '../src/host/routing/directory.js'
import type { ClusterOptions } from './arguments.js'

export interface AppCommandOptions extends ClusterOptions {
  readonly app?: string
}

export interface EntityName {
  readonly kind: string
  readonly id: string
}

/** A kind as it is stored. */
export interface StoredKind {
  readonly app: string
  readonly kind: string
  readonly groups: number
}

export const appOption = (about = 'the app, if several have this kind') => new Option('--app <name>', about)

export const entityArgument = () =>
  new Argument('<kind/id>', 'the entity').argParser((text): EntityName => {
    const [, kind, id] = /^([^/]+)\/(.+)$/s.exec(text) ?? []
    if (kind === undefined || id === undefined) throw new InvalidArgumentError('Expected KIND/ID, as in table/t-17.')
    return { kind, id }
  })

/** The named app, or all of the cluster. */
export async function chosenApps(db: Holdfast, app: string | undefined): Promise<readonly string[]> {
  const apps = await readApps(db)
  if (app === undefined) return apps
  if (apps.includes(app)) return [app]
  throw wrongArgument('the app', app, apps.join(', ') || 'one that a host has opened, and there is none yet')
}

export async function storedKinds(db: Holdfast, options: AppCommandOptions): Promise<StoredKind[]> {
  const found: StoredKind[] = []
  for (const app of await chosenApps(db, options.app)) {
    for (const [kind, groups] of (await readListing(db, app)).kinds) found.push({ app, kind, groups })
  }
  return found
}

/** @throws HoldfastError INVALID_ARGUMENT, unless exactly one of the chosen apps has the kind. */
export async function storedKind(db: Holdfast, options: AppCommandOptions, kind: string): Promise<StoredKind> {
  const all = await storedKinds(db, options)
  const found = all.filter((each) => each.kind === kind)
  if (found.length === 1) return found[0]!
  if (found.length > 1) {
    const apps = found.map(({ app }) => app).join(', ')
    throw new HoldfastError('INVALID_ARGUMENT', `the apps ${apps} all have a kind ${kind}; choose one with --app`)
  }
  const kinds = [...new Set(all.map((each) => each.kind))].join(', ')
  throw wrongArgument('the kind', kind, kinds || 'one that a host has run, and there is none yet')
}

/** Opens an app as a caller, runs `action`, and closes the app in any case. */
export async function withApp<T>(
  db: Holdfast,
  options: { readonly app: string; readonly deadlineMs: number },
  action: (app: App) => Promise<T>,
): Promise<T> {
  const app = await open(db, options)
  try {
    return await action(app)
  } finally {
    await app.close()
  }
}
