import { simulate, testEntity } from 'holdfast-server/testing'
import { expect, it } from 'vitest'
import { Counter } from './counter.js'
import { Counter as NewCounter } from './counter-2.js'

it('adds only positive numbers', () => {
  const counter = testEntity(Counter)
  expect(counter.call.add(2)).toBe(2)
  expect(() => counter.call.add(-1)).toThrow('NOT_POSITIVE')
  expect(counter.query('count')).toBe(2)
})

it('expires after a minute', () => {
  const counter = testEntity(NewCounter)
  expect(counter.call.add(2)).toBe(2)
  counter.advance('1m')
  expect(counter.state).toEqual({ count: 0, record: 2 })
})

it('survives a deploy while a node is down', async () => {
  const cluster = simulate({ seed: 1, nodes: 3 })
  await cluster.run(async () => {
    const host = await cluster.host({ name: 'site', entities: [Counter] })
    const visits = (await cluster.app({ name: 'site' })).entity(NewCounter, 'visits')
    await visits.add(1)
    cluster.crash('leader')
    await host.restart({ entities: [NewCounter] })
    expect(await visits.add(1)).toBe(2)
  })
  await cluster.verify()
})
