/**
 * Decides whether an app is paused.
 *
 * A copy of an app, such as a restored backup, must not run beside the original, or both would send the same emails. So
 * each app stores the id of its *home*, the cluster on which it may run. In a copy, that id differs from the id of the
 * cluster that holds the rows. The copy is thus paused without any help from the tool that made it (decision 0144).
 */
import { clusterIdOf } from '../../../client/cluster-id.js'
import type { Holdfast } from '../../../client/types.js'
import { deployKeys, type HomeRow } from '../../../common/base/app-keys.js'
import type { HoldfastError } from '../../../common/base/errors.js'
import { APP_FORMAT } from '../../../common/base/library.js'
import { keys } from '../../model/entity/rows.js'
import { isHomeRow, readChecked } from '../base/row-shapes.js'
import { readRegistry } from './registry.js'

/** Why an app is paused. One whose home row was not copied is `unrecorded`. */
export type Pause =
  | { readonly reason: 'copy'; readonly from: string }
  | { readonly reason: 'unrecorded' | NonNullable<HomeRow['pausedBy']> }

/** Returns why an existing app is paused on `cluster`, or null if it may run there. */
function pauseOf(home: HomeRow | undefined, cluster: string): Pause | null {
  if (home === undefined) return { reason: 'unrecorded' }
  if (home.cluster !== cluster) return { reason: 'copy', from: home.cluster }
  return home.pausedBy === undefined ? null : { reason: home.pausedBy }
}

interface HomeState {
  readonly home: HomeRow | undefined
  /** The version of the home row, or 0 if there is none. */
  readonly version: number
  readonly pause: Pause | null
}

/** Reads the home of an app, and why it is paused. An app that does not exist yet is not paused. */
export async function readHome(db: Holdfast, app: string): Promise<HomeState> {
  let entry = await readChecked<HomeRow>(db, deployKeys.home(app), isHomeRow)
  if (entry === undefined) {
    if (!(await appExists(db, app))) return { home: undefined, version: 0, pause: null }
    // The app may have been created since the first read. Its home is the first row that it gets.
    entry = await readChecked<HomeRow>(db, deployKeys.home(app), isHomeRow)
  }
  const home = entry?.value
  return { home, version: entry?.version ?? 0, pause: pauseOf(home, await clusterIdOf(db)) }
}

/**
 * Adds an app to the list of apps. Only a new app makes this cluster its home, and gets the format of this process. So call
 * this before writing its rows.
 */
export async function registerApp(db: Holdfast, app: string): Promise<void> {
  if (!(await appExists(db, app))) {
    const home: HomeRow = { cluster: await clusterIdOf(db), format: APP_FORMAT }
    await db.put(deployKeys.home(app), home, { codec: 'msgpack', ifAbsent: true }).catch((error: HoldfastError) => {
      if (error.code !== 'CONDITION_FAILED') throw error
    })
  }
  await db.put(keys.apps(app), null, { codec: 'msgpack' })
}

/** Also looks for registered entity types, because a partial copy may lack the app's entry in the list of apps. */
async function appExists(db: Holdfast, app: string): Promise<boolean> {
  if ((await db.getEntry(keys.apps(app))) !== undefined) return true
  return (await readRegistry(db, app)).entityTypes.size > 0
}

/**
 * Whether the app may have forgotten work that it has done, and would do it again. That holds for every pause except an
 * operator's, because the data may then be older than what has really happened.
 */
export function mayRepeatWork(pause: Pause | null): boolean {
  return pause !== null && pause.reason !== 'operator'
}

export function causeOfPause(pause: Pause): string {
  switch (pause.reason) {
    case 'copy':
      return `it was copied or restored from cluster ${pause.from}`
    case 'unrecorded':
      return 'it may be a copy, because its data names no cluster'
    case 'recovery':
      return 'the cluster was recovered from a lost majority, and may have forgotten finished work'
    case 'recovery under load':
      return 'the cluster was recovered from a lost majority while hosts were running, which may already have repeated finished work'
    case 'operator':
      return 'an operator has paused it'
  }
}

/** Says why an app is paused, and what to do. */
export function describePause(app: string, pause: Pause): string {
  return `${causeOfPause(pause)}; it starts no work until \`holdfast app resume ${app}\``
}
