import { describe, expect, it } from 'vitest'
import { entity, fn, schedule } from '../../src/app/index.js'
import { simulate, testEntity } from '../../src/testing/index.js'
import { expensive } from '../support/cases.js'

describe('simulate', () => {
  expensive(it).each([
    ['2024-02-29T23:59:50Z', '2024-03-01'],
    ['2099-11-30T23:59:50Z', '2099-12-01'],
  ])('reaches the end of the month from %s', async (start, nextDay) => {
    const cluster = simulate({ seed: 1, nodes: 1, startAt: new Date(start) })
    const days: string[] = []
    const bill = fn(
      'bill',
      { shards: 1 },
      (ctx) => void days.push(new Date(ctx.app.nowMs()).toISOString().slice(0, 10)),
    )
    expect(cluster.clock.nowMs()).toBe(Date.parse(start))
    await cluster.run(async () => {
      await cluster.host({ name: 'test', modules: [bill, schedule('monthly', { cron: '0 0 1 * *' }, bill)] })
      await cluster.clock.sleep('20s')
    })
    await cluster.verify()
    expect(days).toEqual([nextDay])
  })

  it.each([new Date(Number.NaN), new Date('2100-01-01'), 1_800_000_000, '2027-01-31'])(
    'refuses to start at %o',
    (startAt) => {
      expect(() => simulate({ seed: 1, startAt: startAt as Date })).toThrow(/startAt/)
    },
  )
})

describe('testEntity', () => {
  const Meter = entity(
    'meter',
    { initialState: () => ({}), events: { closed(_, _day: string) {} } },
    {
      commands: { open: (ctx) => ctx.setTimer('close', '1d') },
      timers: { close: (ctx) => ctx.emit('closed', new Date(ctx.nowMs).toISOString()) },
    },
  )

  it.each([
    [new Date('2024-02-28T12:00Z'), '2024-02-29T12:00'],
    [Date.UTC(2027, 0, 31), '2027-02-01T00:00'],
    [undefined, '2027-01-16T08:00'],
  ])('counts its timers from %o', (startAt, expected) => {
    const meter = testEntity(Meter, 'a', { startAt })
    meter.call.open()
    meter.advance('1d')
    expect(JSON.stringify(meter.events)).toContain(expected)
  })

  it('refuses a date in the place of its options', () => {
    expect(() => testEntity(Meter, 'a', new Date() as never)).toThrow(/options/)
  })
})
