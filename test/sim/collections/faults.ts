/** Faults that are aimed at rows and their deadlines. */
import { keys, type RowKey } from '../../../src/app/model/entity/rows.js'
import type { Holdfast } from '../../../src/client/types.js'
import { APP } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { BOX } from './model.js'
import { storedRows } from './store.js'

const HOUR_MS = 3_600_000

/** Splits ranges before the shards and among the stored rows, until the faults end. */
export async function splitRows(world: World, db: Holdfast): Promise<void> {
  const random = world.cluster.random.fork('splits of rows')
  const split = (key: RowKey, what: string) =>
    db.cluster.split(key).then(
      () => world.count(what),
      () => {},
    )
  // This separates the rows from the shards, so that their commits take two phases.
  if (random.chance(0.7)) await split(keys.shardRecord({ app: APP, type: BOX, number: 0 }), 'splits')
  while (!world.isHealed) {
    await world.sleep(random.between(0, world.plan.store.healedMs / 2))
    const rows = storedRows(world.cluster)
    if (rows.length > 0) await split(random.pick(rows), 'splits among rows')
  }
}

/**
 * Moves the clocks of all nodes, and so the cluster time, until the faults end. A jump back is short, because no timer
 * fires until the clocks have caught up.
 */
export async function jumpClocks(world: World): Promise<void> {
  const { cluster } = world
  const random = cluster.random.fork('clock jumps')
  if (random.chance(0.4)) return
  while (!world.isHealed) {
    await world.sleep(random.between(0, world.plan.store.healedMs / 3))
    const byMs = random.pick([-2_000, -300, 300, 2_000, HOUR_MS])
    world.count(byMs < 0 ? 'clock jumps back' : 'clock jumps ahead')
    cluster.scheduler.skippedMs += byMs
  }
}
