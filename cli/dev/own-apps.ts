import { readHome } from '../../src/app/runtime/routing/home.js'
import { readRegistry } from '../../src/app/runtime/routing/registry.js'
import { readApps } from '../../src/app/runtime/storage/inspect/lists.js'
import { clusterIdOf } from '../../src/client/cluster-id.js'
import type { Holdfast } from '../../src/client/index.js'
import { realClock } from '../../src/client/real-ports.js'
import { deployKeys, type HomeRow } from '../../src/common/base/app-keys.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { APP_FORMAT, LIBRARY_VERSION } from '../../src/common/base/library.js'
import { finalizeUpgrade } from '../../src/platform/deploy/upgrade.js'

/**
 * Keeps the developer's apps running after their cluster got a new id, which would pause them as copies (decision 0144).
 * Apps that were restored from elsewhere, or paused by hand, stay paused. Returns the present id.
 *
 * `previous` is the id under which `dev` last ran in this directory. It is undefined at the first start.
 */
export async function adoptOwnApps(db: Holdfast, previous: string | undefined): Promise<string> {
  const cluster = await clusterIdOf(db)
  if (previous === undefined || cluster === previous) return cluster
  for (const app of await readApps(db)) {
    const { home } = await readHome(db, app)
    if (home?.cluster !== previous) continue
    await db.put(deployKeys.home(app), { ...home, cluster } satisfies HomeRow, { codec: 'msgpack' })
  }
  return cluster
}

/**
 * Raises the format of the developer's apps, which have no rolling upgrade to wait for. A refusal is only a warning.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if a later version has done that, as on another branch of the project.
 */
export async function finalizeOwnApps(db: Holdfast, log: (line: string) => void): Promise<void> {
  const warn = (error: Error) => void log(`warning: ${error.message}`)
  for (const app of await readApps(db)) {
    const format = (await readRegistry(db, app).catch(warn))?.format.number ?? APP_FORMAT
    if (format > APP_FORMAT) {
      const problem = `a later version than Holdfast ${LIBRARY_VERSION} has stored the data of ${app}`
      const advice = 'use that version, choose another --data-dir, or delete the data with --reset'
      throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
    }
    if (format === APP_FORMAT) continue
    const notice = `upgraded the data of ${app} to Holdfast ${LIBRARY_VERSION}; earlier versions can no longer run it`
    await finalizeUpgrade({ db, clock: realClock, app }).then(() => log(notice), warn)
  }
}
