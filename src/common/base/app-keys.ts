import { KEYSPACES, storedKey } from './keyspace.js'
import { encodeTuple, type TupleElement } from './tuple.js'

/**
 * Marks the internal rows of apps (entities, workflows and consumers). Their keys are tuples whose key group, the
 * leading nested tuple, begins with this tag, as in `[['$app', 'shop', 'cart', 3], …]`. The store treats these rows
 * like any others, so they are replicated, backed up and covered by permissions. Only the SDK's scans and watches leave
 * them out by default.
 */
export const APP_KEY_TAG = '$app'

/**
 * The bytes that all these keys begin with: the encoding of `[['$app']]` without the byte that closes the nested tuple.
 */
const PREFIX = encodeTuple([[APP_KEY_TAG]]).slice(0, -1)

/** The stored keys of the internal rows of all apps. */
export const APP_ROWS_SPAN = {
  start: storedKey(KEYSPACES.tuple, PREFIX),
  end: storedKey(KEYSPACES.tuple, `${PREFIX}\xff`),
}

/** The keys of an app that lower layers need. src/app/model/entity/rows.ts describes these rows and all others. */
export const appKeys = {
  apps: (...app: [string] | []): readonly TupleElement[] => [[APP_KEY_TAG], ...app],
  epoch: (app: string): readonly TupleElement[] => [[APP_KEY_TAG, app], 'epoch'],
}

/** Says where an app may run. Anywhere else, or without this row, it is paused. */
export interface HomeRow {
  /** The id of the cluster on which the app was created, or last resumed. */
  readonly cluster: string
  /** Set while the app is paused on that cluster too. */
  readonly pausedBy?: 'operator' | 'recovery' | 'recovery under load'
  /** The cluster time at which the app was last resumed after a restore, a copy or a recovery. */
  readonly restoredAtMs?: number
  /** Deployed hosts of earlier generations were started without the inherited secrets, and stay paused. */
  readonly firstGeneration?: number
  /**
   * The format that the app's creator has chosen, or to which it was last raised. The registry has the one that counts.
   * This copy is for the first host, which stores that, and for runners, which do not follow the registry.
   */
  readonly format?: number
}

const DEPLOY = [APP_KEY_TAG, '$deploy'] as const
const RUNNERS = [APP_KEY_TAG, '$runners'] as const
type Key = readonly TupleElement[]

/**
 * The keys of deployed apps and runners, which src/platform/deploy/rows.ts describes. Without its optional arguments, each
 * function returns a prefix. No app name contains `$`, so these rows lie outside the spans that hosts may write.
 */
export const deployKeys = {
  state: (): Key => [DEPLOY, 'state'],
  home: (...app: [string] | []): Key => [DEPLOY, 'state', 'home', ...app],
  spec: (app: string): Key => [DEPLOY, 'state', 'spec', app],
  plan: (app: string): Key => [DEPLOY, 'state', 'plan', app],
  wake: (app: string): Key => [DEPLOY, 'state', 'wake', app],
  deployed: (app: string): Key => [DEPLOY, 'deployed', app],
  release: (app: string, ...release: [number] | []): Key => [DEPLOY, 'releases', app, ...release],
  manifest: (app: string, ...release: [number] | []): Key => [DEPLOY, 'manifests', app, ...release],
  code: (app: string, release: number, ...part: [number] | []): Key => [[APP_KEY_TAG, '$code', app, release], ...part],
  chunk: (app: string, owner: number, hash: string): Key => [[APP_KEY_TAG, '$code', app, owner, hash]],
  chunkList: (app: string, release: number): Key => [[APP_KEY_TAG, '$code', app, release], 'chunks'],
  logs: (app: string): Key => [[APP_KEY_TAG, '$logs', app]],
  runner: (...name: [string] | []): Key => [RUNNERS, 'members', ...name],
  runnersChanged: (): Key => [RUNNERS, 'membersChanged'],
  runnerHeartbeat: (...name: [string] | []): Key => [RUNNERS, 'heartbeats', ...name],
  appRunner: (...appAndName: string[]): Key => [RUNNERS, 'appMembers', ...appAndName],
  appRunnerHeartbeat: (app: string, ...name: [string] | []): Key => [RUNNERS, 'appHeartbeats', app, ...name],
}

const SPEC_PREFIX = storedKey(KEYSPACES.tuple, encodeTuple([...deployKeys.state(), 'spec']))

/** Returns the app if this stored key is its `deployKeys.spec`, which every change to a deployment writes. */
export function appOfSpecKey(key: string): string | null {
  if (!key.startsWith(SPEC_PREFIX)) return null
  // An app's name is ASCII, and is encoded between a type byte and a terminator.
  return key.slice(SPEC_PREFIX.length + 1, -1)
}

/** A key as a scan or a watch returns it. The parsers expect a tuple that the matching builder has made. */
export type ScannedKey = Key | string | object

/** Parses a key of `appKeys.apps`. */
export function parseAppKey(key: ScannedKey): { app: string } {
  const [, app] = key as [unknown, string]
  return { app }
}

/** Parses a key under `deployKeys.state`. */
export function parseStateKey(key: ScannedKey): { row: 'home' | 'spec' | 'plan' | 'wake'; app: string } {
  const [, , row, app] = key as [unknown, 'state', 'home' | 'spec' | 'plan' | 'wake', string]
  return { row, app }
}

/** Parses a key of `deployKeys.release`. */
export function parseReleaseKey(key: ScannedKey): { release: number } {
  const [, , , release] = key as [unknown, 'releases', string, number]
  return { release }
}

/** Parses a key of `deployKeys.code`, `chunkList` or `chunk`. Only that of a chunk has a hash. */
export function parseCodeKey(key: ScannedKey): { release: number; hash: string | undefined } {
  const [[, , , release, hash]] = key as [[string, '$code', string, number, string?]]
  return { release, hash }
}

/** Parses a key of `deployKeys.runner`, whose `app` is null, or of `appRunner`. Returns null for a malformed key. */
export function parseRunnerKey(key: ScannedKey): { app: string | null; name: string } | null {
  const [, table, ...rest] = Array.isArray(key) ? key : []
  if (rest.some((element) => typeof element !== 'string')) return null
  const [app, name, ...surplus] = table === 'members' ? [null, ...rest] : rest
  return name === undefined || surplus.length > 0 ? null : { app, name }
}
