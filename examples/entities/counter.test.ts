import { simulate, testEntity } from 'holdfast-server/testing'
import { expect, it } from 'vitest'
import { Counter as OldCounter } from './counter.js'
import { Counter } from './counter-2.js'

it('expires after a minute', () => {
  const counter = testEntity(Counter)
  expect(counter.call.add(2)).toBe(2)
  counter.advance(60_000)
  expect(counter.state).toEqual({ count: 0, record: 2 })
})

it('survives a deploy while a node is down', async () => {
  const cluster = simulate({ seed: 1, nodes: 3 })
  await cluster.run(async () => {
    const host = await cluster.host({ name: 'site', entities: [OldCounter] })
    const visits = (await cluster.app({ name: 'site' })).entity(Counter, 'visits')
    await visits.add(1)
    cluster.crash('leader')
    await host.restart({ entities: [Counter] })
    expect(await visits.add(1)).toBe(2)
  })
  await cluster.verify()
})
