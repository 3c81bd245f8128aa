import { describe, expect, it } from 'vitest'
import { entity } from '../../../../src/app/index.js'
import { simulate } from '../../../../src/testing/index.js'
import { errorOf, List, listEntity, scenario, upTo } from './fixtures.js'

const ids = upTo(40).map(String)
const modules = [listEntity({ shards: 16 })]

describe('a canary with a higher version', () => {
  const Broken = entity(
    'list',
    {
      shards: 16,
      version: 2,
      migrations: {
        1: () => {
          throw new Error('a bug')
        },
      },
      initialState: () => ({}),
      events: {},
    },
    { commands: {}, views: { items: () => [] } },
  )

  it.each(['close', 'crash'] as const)('that could load nothing leaves every entity available after a %s', (stop) =>
    scenario({ hosts: 3, modules }, async ({ app, cluster }) => {
      await Promise.all(ids.map((id) => app.entity(List, id).ring('bell', 10_000)))
      const canary = await cluster.host({ name: 'test', modules: [Broken] })
      await cluster.clock.sleep('3s')
      const errors = await Promise.all(ids.map((id) => errorOf(app.entity(List, id).query('items'))))
      expect(errors).toContainEqual(expect.stringContaining("can't be loaded"))
      await canary[stop]()
      await cluster.clock.sleep('9s')
      const firedByMs = app.nowMs() - 1_000
      for (const id of ids) {
        expect((await app.entity(List, id).query('items'))[0]).toBeLessThan(firedByMs)
        expect(await app.entity(List, id).add(2)).toBe(2)
      }
      // The final check replays the logs with the highest version that a host has.
      await canary.restart({ modules })
    }),
  )

  it('does not upgrade quiet entities by compacting their logs', () => {
    const options = (version: number) => ({
      modules: [listEntity({ shards: 16, retention: '4s', version })],
      limits: { timerIndexPeriodMs: 1_000 },
    })
    return scenario(options(1), async ({ app, cluster }) => {
      for (const item of [1, 2]) await Promise.all(ids.map((id) => app.entity(List, id).add(item)))
      const canary = await cluster.host({ name: 'test', ...options(2) })
      await cluster.clock.sleep('10s')
      await canary.close()
      for (const id of ids) expect(await app.entity(List, id).add(3)).toBe(3)
    })
  })

  it('holds up only the entities that it has written, until that version returns', () =>
    scenario({ modules: [listEntity({ shards: 1 })] }, async ({ app, cluster, hosts }) => {
      const [written, neighbour] = [app.entity(List, 'a'), app.entity(List, 'b')]
      await Promise.all([written.add(1), neighbour.add(1)])
      await hosts[0]!.close()
      const canary = await cluster.host({ name: 'test', modules: [listEntity({ shards: 1, version: 2 })] })
      await written.ring('bell', 5_000)
      await canary.close()
      await hosts[0]!.restart()
      expect(await neighbour.add(2)).toBe(2)
      for (const use of [() => written.query('items'), () => written.stateAt()])
        expect(await errorOf(use())).toMatch(/^(UNAVAILABLE|OUTCOME_UNKNOWN): .*runs list with version 2 or higher/)
      await canary.restart()
      await cluster.clock.sleep('2s')
      expect(await written.add(3)).toBe(3)
    }))

  it('leaves entities that the lower version can delete, with their timers', () =>
    scenario({ modules: [listEntity({ shards: 1 })] }, async ({ app, cluster, hosts }) => {
      const written = app.entity(List, 'a')
      await hosts[0]!.close()
      const canary = await cluster.host({ name: 'test', modules: [listEntity({ shards: 1, version: 2 })] })
      await written.add(1)
      await written.ring('bell', 30_000)
      await canary.close()
      await hosts[0]!.restart()

      await app.deleteEntity(List, 'a')
      expect(await written.add(2)).toBe(1)

      await canary.restart()
      await cluster.clock.sleep('40s')
      expect(await written.query('items')).toEqual([2])
    }))
})

it('time advances and timers fire after all clocks were a day ahead and the nodes have restarted', async () => {
  const cluster = simulate({ seed: 1, nodes: 3 })
  const body = async () => {
    await cluster.host({ name: 'test', modules: [List] })
    const app = await cluster.app({ name: 'test' })
    const corrections = cluster.nodes.map((target) => cluster.inject({ kind: 'clock skew', target, offset: '1d' })!)
    await cluster.clock.sleep('20s')
    for (const correct of corrections) correct()
    expect(app.nowMs() - cluster.clock.nowMs()).toBeGreaterThan(86_000_000)
    for (const restarted of [cluster.nodes.map((node) => [node]), [cluster.nodes]]) {
      for (const nodes of restarted) {
        for (const node of nodes) cluster.crash(node)
        await cluster.clock.sleep('4s')
        for (const node of nodes) cluster.restart(node)
        await cluster.clock.sleep('4s')
      }
      await cluster.clock.sleep('10s')
      const list = app.entity(List, 'a')
      const beforeMs = app.nowMs()
      await Promise.all([list.clear(), list.ring('bell', 10_000)])
      await cluster.clock.sleep('13s')
      expect(app.nowMs() - beforeMs).toBeGreaterThan(11_000)
      expect(await list.query('items')).toHaveLength(1)
    }
  }
  await cluster.run(body, { timeout: '5m' })
  await cluster.verify()
})
