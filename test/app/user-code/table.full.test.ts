// The cells of the table that need a real process. All rows share one cluster, and the cells of a row share its host.
// They spend most of their time waiting for a watchdog, so several rows run at once.
import { afterAll, beforeAll, describe, it } from 'vitest'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { checkCell, expectServed, hostCellsOf } from './harness/check-cell.js'
import { RealWorld } from './harness/real-world.js'
import { createRunner } from './harness/runner.js'
import { COLUMNS, FIRST_USER } from './misbehaviours.js'
import { TABLE } from './table.js'

/** Code that blocks must soon stop being retried, because all users wait while their host is replaced. */
const DEATHS_MAX = 4

const project = new ProjectFolder()
let cluster: LocalCluster

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
})
afterAll(async () => {
  await cluster.stop()
  project.remove()
})

// The last rows take longest, so they start first.
for (const place of TABLE.toReversed()) {
  describe.concurrent(`if ${place.name}`, () => {
    for (const column of COLUMNS) {
      const cell = place.cells[column]
      if (cell.kind === 'deploy')
        it(`${column}: ${cell.text}`, { concurrent: false }, () => cell.run(createRunner(cluster.db, project)))
    }

    const cells = hostCellsOf(place, 'real')
    if (cells.length === 0) return
    let world: RealWorld

    beforeAll(async () => {
      world = new RealWorld(cluster, place)
      await world.start()
      await expectServed(world, FIRST_USER)
    })
    afterAll(() => world.stop())

    for (const [column, cell] of cells) {
      it(`${column}: ${cell.text}`, { concurrent: false }, async ({ expect }) => {
        await checkCell(world, column, cell)
        expect(world.deaths > 0, 'whether the host was killed').toBe(column === 'blocks' && !place.isolatedModule)
        expect(world.deaths, 'how many hosts were killed').toBeLessThanOrEqual(DEATHS_MAX)
      })
    }
  })
}
