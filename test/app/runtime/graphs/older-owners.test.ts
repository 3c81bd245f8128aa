// A host of release 0.2.0 takes a shard back if no newer host is alive. It must refuse the runs that one has written.
import { describe, expect, it } from 'vitest'
import { graph } from '../../../../src/app/index.js'
import type { Snapshot } from '../../../../src/app/model/entity/rows.js'
import { decode } from '../../../../src/app/model/entity/values.js'
import { rowsNewestFirst } from '../../../../src/app/runtime/base/log.js'
import { type Fixture, scenario } from '../entities/fixtures.js'

const OLD_VERSION = 2
const flow = graph('flow', { shards: 1 }, (w) => w.waitForSignal('go'))
const oldFlow = { ...flow, schemaVersion: OLD_VERSION }

/** Returns the versions of the run's stored snapshots, newest first. Release 0.2.0 refuses it if the first is above 2. */
async function snapshotVersions({ cluster }: Fixture): Promise<number[]> {
  const versions: number[] = []
  for await (const { rowType, bytes } of rowsNewestFirst(cluster.db, { shard: ['test', 'flow', 0], id: 'a' })) {
    if (rowType === 'snapshot') versions.push(decode<Snapshot>(bytes).schemaVersion)
  }
  return versions
}

async function upgrade({ cluster, hosts }: Fixture) {
  await hosts[0]!.close()
  return cluster.host({ name: 'test', modules: [flow] })
}

describe('a run of a workflow that release 0.2.0 has hosted', () => {
  it('stores the new version when a new host starts it', () =>
    scenario({ modules: [oldFlow] }, async (fixture) => {
      await upgrade(fixture)
      await fixture.app.start('flow', undefined, { id: 'a' })
      expect(await snapshotVersions(fixture)).toEqual([3])
    }))

  it('stores it just once, also on a host that has never seen an old one', () =>
    scenario({ modules: [oldFlow] }, async (fixture) => {
      await (await upgrade(fixture)).close()
      await fixture.cluster.host({ name: 'test', modules: [flow] })
      const run = await fixture.app.start('flow', undefined, { id: 'a' })
      await run.signal('go')
      await run.result()
      expect(await snapshotVersions(fixture)).toEqual([3])
    }))

  it.each([
    ['without a snapshot', {}, []],
    ['with a snapshot', { snapshotAfterBytes: 1 }, [OLD_VERSION]],
  ])('stores the new version when a new host continues an old log %s', (_, limits, before) =>
    scenario({ modules: [oldFlow], limits }, async (fixture) => {
      const run = await fixture.app.start('flow', undefined, { id: 'a' })
      expect(await snapshotVersions(fixture)).toEqual(before)
      await upgrade(fixture)
      await run.signal('go')
      expect(await snapshotVersions(fixture)).toEqual([3, ...before])
    }),
  )
})

it('stores no snapshot for a short run of any other workflow', () =>
  scenario({ modules: [flow] }, async (fixture) => {
    await upgrade(fixture)
    await fixture.app.start('flow', undefined, { id: 'a' })
    expect(await snapshotVersions(fixture)).toEqual([])
  }))
