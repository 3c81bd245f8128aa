// The cells of the table that run on virtual time. All cells of a row share one cluster and one host.
import { afterAll, beforeAll, describe, it } from 'vitest'
import { simulate } from '../../../src/testing/index.js'
import { checkCell, expectServed, hostCellsOf } from './harness/check-cell.js'
import { SimulatedWorld } from './harness/simulated-world.js'
import { FIRST_USER } from './misbehaviours.js'
import { TABLE } from './table.js'

for (const place of TABLE) {
  const cells = hostCellsOf(place, 'simulated')
  if (cells.length === 0) continue

  describe(`if ${place.name}`, () => {
    const cluster = simulate({ seed: 1, nodes: 1 })
    const world = new SimulatedWorld(cluster, place)
    const run = (body: () => Promise<void>) => cluster.run(body, { timeout: '10m' })

    beforeAll(async () => {
      await run(() => world.start())
      await run(() => expectServed(world, FIRST_USER))
    })
    afterAll(async () => {
      // The check of the stored rows loads every entity, which needs code that behaves.
      await run(() => world.restart('fixed'))
      await cluster.verify()
    })

    for (const [column, cell] of cells) it(`${column}: ${cell.text}`, () => run(() => checkCell(world, column, cell)))
  })
}
