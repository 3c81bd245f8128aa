/** Faults that are aimed at the commits of index entries. */
import { indexKeys } from '../../../../src/app/model/entity/indexes/rows.js'
import { keys, type RowKey, type ShardRecord } from '../../../../src/app/model/entity/rows.js'
import { decode } from '../../../../src/app/model/entity/values/values.js'
import type { Holdfast } from '../../../../src/client/types.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import { onPrepared } from '../../../support/prepare-hook.js'
import { isRunning } from '../callers.js'
import { APP } from '../model.js'
import type { World } from '../world.js'
import { ITEM, randomValues } from './model.js'
import { readCatalog } from './stored-indexes.js'

/** Crashes and pauses hosts that have prepared a batch, until the faults end. Returns a function that removes the hook. */
export function interruptCommits(world: World): () => void {
  const random = world.cluster.random.fork('interruptions')
  const chance = random.pick([0.01, 0.03, 0.06])
  return onPrepared(({ writes: [first] }) => {
    world.count('batches prepared')
    const claimId = first?.kind === 'put' ? decode<ShardRecord | null>(first.value)?.claimId : undefined
    const host = world.hosts.all.filter(isRunning).find((each) => claimId?.startsWith(`${each.host}.`))
    if (host === undefined || world.isHealed || !random.chance(chance)) return
    world.spawn(random.pick([crash, crash, pause])(world, host, random.between(0, 2_000)))
  })
}

/** Splits ranges between shards and among the entries of indexes, until the faults end. */
export async function splitRanges(world: World, db: Holdfast): Promise<void> {
  const random = world.cluster.random.fork('catalog splits')
  const split = (key: RowKey, what: string) =>
    db.cluster.split(key).then(
      () => world.count(what),
      () => {},
    )
  const splitBeforeShard = (shard: number) => split(keys.shardRecord({ app: APP, type: ITEM, number: shard }), 'splits')
  // The entries lie before the first shard, so this makes their commits take two phases.
  if (random.chance(0.8)) await splitBeforeShard(0)
  while (!world.isHealed) {
    const { indexes } = readCatalog(world.cluster)
    if (indexes.length === 0 || random.chance(0.4)) await splitBeforeShard(random.below(world.plan.shards))
    else {
      const index = random.pick(indexes)
      await split(
        indexKeys.entry({ app: APP, type: ITEM }, index.id, ...randomValues(random, index)),
        'splits of indexes',
      )
    }
    await world.sleep(random.between(0, world.plan.store.healedMs / 2))
  }
}

async function crash(world: World, host: SimHost, forMs: number): Promise<void> {
  const { process } = host
  world.count('fault: crash between the phases')
  host.crash()
  await world.sleep(forMs)
  if (host.state === 'crashed' && host.process === process) world.hosts.restartInBackground(host)
}

async function pause(world: World, host: SimHost, forMs: number): Promise<void> {
  world.count('fault: pause between the phases')
  host.pause()
  await world.sleep(forMs)
  host.resume()
}
