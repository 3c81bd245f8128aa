import { readHome } from '../../src/app/runtime/routing/home.js'
import { readRegistry } from '../../src/app/runtime/routing/registry.js'
import { readApps } from '../../src/app/runtime/storage/inspect/lists.js'
import { clusterIdOf } from '../../src/client/cluster-id.js'
import type { Holdfast } from '../../src/client/index.js'
import { realClock } from '../../src/client/real-ports.js'
import { deployKeys, type HomeRow } from '../../src/common/base/app-keys.js'
import { APP_FORMAT } from '../../src/common/base/library.js'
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

/** Raises the format of the developer's apps, which have no rolling upgrade to wait for. A refusal is only a warning. */
export async function finalizeOwnApps(db: Holdfast, log: (line: string) => void): Promise<void> {
  const finalize = async (app: string) => {
    const { format } = await readRegistry(db, app)
    if (format.number < APP_FORMAT) await finalizeUpgrade({ db, clock: realClock, app })
  }
  for (const app of await readApps(db)) await finalize(app).catch((error: Error) => log(`warning: ${error.message}`))
}
