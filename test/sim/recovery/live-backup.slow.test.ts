import { expect, it } from 'vitest'
import { entity } from '../../../src/app/index.js'
import type { Checkpoint } from '../../../src/app/model/entity/live/types.js'
import { keys } from '../../../src/app/model/entity/rows.js'
import { resumeApp } from '../../../src/platform/deploy/pause.js'
import { SimHosts } from '../../../src/testing/simulator/hosts/hosts.js'
import { SHARD } from '../../app/runtime/entities/live-fixture.js'
import { join } from '../../app/runtime/entities/presence-fixture.js'
import { startRestoredCluster } from '../store/restore.js'
import { startCluster } from './backup-fixture.js'

const COINS = 1_000

/** Every third tick moves a coin from the live state to the durable score. */
function coinRoom(departures: string[]) {
  return entity(
    'room',
    { shards: 1, initialState: () => ({ score: 0 }), events: { scored: (state) => void state.score++ } },
    {
      commands: { open() {} },
      views: { score: (state) => state.score },
      presence: { onDisconnect: (_, caller) => void departures.push(caller) },
      live: {
        initialState: () => ({ ticks: 0, coins: COINS }),
        tick(ctx, world) {
          world.ticks++
          if (world.ticks % 3 !== 0) return
          world.coins--
          ctx.emit('scored')
        },
        views: { coins: (world) => world.coins },
      },
    },
  )
}

it('a room that is restored from the middle of a match disconnects its callers, and loses no coin', async () => {
  const departures: string[] = []
  const Room = coinRoom(departures)
  const options = { name: 'test', modules: [Room] }
  const { cluster, backups, snapshot } = await startCluster()
  await cluster.run(async () => {
    const app = await new SimHosts(cluster).add('host', options)
    await app.entity(Room, 'a').open()
    for (const caller of ['ann', 'bob']) join(app, caller)
  })
  await cluster.runFor(3_000)
  await snapshot()
  expect(departures).toEqual([])

  const restored = await startRestoredCluster(cluster, backups, { version: null, seed: 2 })
  const [hosts, db] = [new SimHosts(restored), restored.client()]
  const coins = async () =>
    ((await db.get<Checkpoint>(keys.index(SHARD, 'live', 'a')))!.state as { coins: number }).coins
  const coinsInBackup = await restored.run(coins)
  expect(coinsInBackup).toBeLessThan(COINS - 10)
  await restored.run(() => resumeApp({ db, clock: restored.clientCore().process.clock, app: 'test' }))
  const app = await restored.run(() => hosts.add('host', options))
  // No request loads the room, so the host has to find it by itself.
  await restored.runFor(30_000)
  expect(departures.sort()).toEqual(['ann', 'bob'])
  await restored.run(async () => {
    const left = await coins()
    expect(left).toBeLessThanOrEqual(coinsInBackup)
    expect(left + (await app.entity(Room, 'a').query('score'))).toBe(COINS)
    await hosts.check(db)
  })
  expect(restored.violations).toEqual([])
})
