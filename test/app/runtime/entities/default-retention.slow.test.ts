import { expect, it } from 'vitest'
import { TEMPLATES } from '../../../../cli/new/templates.js'
import { simulate } from '../../../../src/testing/index.js'
import { readSources } from '../../../conventions/project.js'
import { errorOf, listEntity } from './fixtures.js'

it("an entity's events can be read the next morning, and are deleted within three days", async () => {
  const List = listEntity({ shards: 1 })
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(
    async () => {
      const list = (await cluster.host({ name: 'test', modules: [List] })).entity(List, 'a')
      // Only a commit before a snapshot can be deleted, so write enough for several snapshots.
      const addMany = () => Promise.all(Array.from({ length: 100 }, () => list.add('x'.repeat(1_000))))
      const wait = async (time: '23h' | '2d') => {
        await cluster.skip(time)
        await cluster.clock.sleep('2m')
      }
      await list.add('first')
      await addMany()
      await wait('23h')
      expect(await list.stateAt(1)).toMatchObject({ state: { items: ['first'] } })
      await wait('2d')
      expect(await errorOf(list.stateAt(1))).toMatch(/^COMPACTED/)
    },
    { timeout: '4d' },
  )
})

it.each(Object.entries(TEMPLATES))('each entity type of the template %s chooses its retention', (_, { folder }) => {
  const texts = readSources(folder).map(({ text }) => text)
  const models = texts.flatMap((text) => text.match(/= entity\(.*?commands:/gs) ?? [])
  expect(models.length).toBeGreaterThan(0)
  expect(models.filter((model) => !model.includes('retention:'))).toEqual([])
})
