/** Reads what runners and deployers need to know about the releases that an app has had. */

import { hasShape, readChecked } from '../../app/for-runners.js'
import { deployKeys } from '../../common/base/app-keys.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Manifest } from './manifest.js'
import { isManifestRow, isReleaseRow } from './row-shapes.js'
import type { AppSpec, ManifestRow, ReleaseRow } from './rows.js'
import type { AppStore } from './types.js'

/** Manifests by release, most recently active first. */
export type Manifests = ReadonlyMap<number, Manifest>

/** Reads the manifests of the given releases, leaving out those that have been deleted. */
export async function readManifests({ db, app }: AppStore, releases: readonly number[]): Promise<Manifests> {
  const read = (release: number) => readChecked<ManifestRow>(db, deployKeys.manifest(app, release), isManifestRow)
  const rows = (await Promise.all(releases.map(read))).map((entry) => entry?.value)
  return new Map(rows.flatMap((row, at) => (row && 'manifest' in row ? [[releases[at]!, row.manifest] as const] : [])))
}

/**
 * Returns the version of Holdfast that has built a release, or undefined if there is no such release. Its manifest has
 * another one: that of the runner which has loaded it, and which may have been downgraded since.
 */
export async function readReleaseVersion({ db, app }: AppStore, release: number | null): Promise<string | undefined> {
  return release === null ? undefined : (await readIntactRelease({ db, app }, release))?.libraryVersion
}

/** For a report, which must not fail. A malformed row counts as missing, and is reported by whoever needs the release. */
async function readIntactRelease({ db, app }: AppStore, release: number): Promise<ReleaseRow | undefined> {
  const entry = await db.getEntry<ReleaseRow>(deployKeys.release(app, release))
  return hasShape(entry?.value, isReleaseRow) ? entry?.value : undefined
}

/**
 * Assigns each task that the active release lacks to the most recently active release that has it. One that was rolled
 * back gets only the tasks that no other has. It is kept for them, but not started.
 */
export function taskProviders(manifests: Manifests, rolledBack: AppSpec['rolledBack']): Map<number, string[]> {
  const seen = new Set<string>()
  const rank = (release: number) => Number(rolledBack.includes(release))
  const ordered = [...manifests].sort(([a], [b]) => rank(a) - rank(b))
  const firstProvided = ordered.map(([release, { tasks }]): [number, string[]] => {
    const ids = tasks.map(({ id }) => id).filter((id) => !seen.has(id))
    for (const id of ids) seen.add(id)
    return [release, ids]
  })
  return new Map(firstProvided.slice(1).filter(([, ids]) => ids.length > 0))
}

export function noSuchRelease(app: string, release: number): HoldfastError {
  const advice = `see \`holdfast release list ${app}\``
  return new HoldfastError('NOT_FOUND', `the app ${app} has no release ${release}; ${advice}`)
}
