import { readHome } from '../../src/app/runtime/routing/home.js'
import { readApps } from '../../src/app/runtime/storage/inspect/lists.js'
import { clusterIdOf } from '../../src/client/cluster-id.js'
import type { Holdfast } from '../../src/client/index.js'
import { deployKeys, type HomeRow } from '../../src/common/base/app-keys.js'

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
