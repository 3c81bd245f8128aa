import assert from 'node:assert/strict'
import { check, createApp, entity } from '../../../src/app/index.js'
import { startLocalCluster } from '../../../src/testing/index.js'
import type { Build } from '../../cluster/builds.js'

const name = 'stray'

function lot(define: typeof entity, options: object) {
  return define(
    'lot',
    {
      shards: 1,
      initialState: () => ({ price: 0 }),
      events: { priced: (state, price: number) => (state.price = price) },
      ...options,
    },
    { commands: { setPrice: (ctx, price: number) => ctx.emit('priced', price) } },
  )
}

/** Checks that a host of the old build cannot change an indexed entity, even once the new host has stopped. */
export async function checkStrayHost(oldBuild: Pick<Build, 'app' | 'sdk'>): Promise<void> {
  const cluster = await startLocalCluster()
  const old = await oldBuild.app()
  const oldDb = await (await oldBuild.sdk()).connect({ endpoints: cluster.endpoints })
  const [OldLot, Lot] = [lot(old.entity, {}), lot(entity, { indexes: { byPrice: { on: ['price'] } } })]
  const host = await createApp(cluster.db, { name, entities: [Lot], replaceHost: false, watchdogTimeout: 0 })
  await host.entity(Lot, 'a').setPrice(1)
  const errors: unknown[] = []
  const logger = { debug() {}, info() {}, warn() {}, error: (...line: unknown[]) => void errors.push(...line) }
  const stray = await old.createApp(oldDb, { name, entities: [OldLot], logger, timeout: '3s', watchdogTimeout: 0 })
  try {
    await assert.rejects(stray.entity(OldLot, 'a').setPrice(2))
    await host.entity(Lot, 'a').setPrice(3)
    assert.deepEqual((await host.index('lot', 'byPrice').scanPage()).rows, [{ id: 'a', price: 3 }])
    await host.close()
    await assert.rejects(stray.entity(OldLot, 'a').setPrice(4))
    assert.match(errors.join(), /number 0 is not iterable/)
    assert.deepEqual((await check(cluster.db, name)).problems, [])
  } finally {
    await Promise.all([host.close(), stray.close()])
    await oldDb.close()
    await cluster.stop()
  }
}
