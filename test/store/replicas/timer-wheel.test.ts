import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { type Schedulable, TimerWheel } from '../../../src/store/replicas/base/time/timer-wheel.js'
import { times } from '../../support/property.js'

class Item implements Schedulable {
  scheduledTick = 0
  dueAt: number

  constructor(dueAt: number) {
    this.dueAt = dueAt
  }
}

it('reports for every tick whether an item is due, and returns the due ones, even if their time has changed', async () => {
  const change = fc.record({ at: fc.nat(400), item: fc.nat(5), in: fc.integer({ min: 1, max: 150 }) })
  const run = (changes: readonly { at: number; item: number; in: number }[]) => {
    const ticks = new TimerWheel<Item>()
    // Checked once per run, as an expectation per tick and item would take most of the time.
    const wrong: string[] = []
    const items = Array.from({ length: 6 }, (_, at) => new Item(at + 1))
    for (const item of items) ticks.schedule(item, 0)
    for (let tick = 1; tick <= 420; tick++) {
      const due = items.filter((item) => item.dueAt === tick)
      for (const ahead of [0, 1, 2, 3].map((more) => tick + more)) {
        const isDue = items.some((item) => item.dueAt === ahead)
        if (ticks.hasDue(ahead, tick - 1) !== isDue) wrong.push(`at tick ${tick - 1}, hasDue(${ahead}) is wrong`)
      }
      const taken = new Set(ticks.take(tick))
      for (const item of due) if (!taken.has(item)) wrong.push(`tick ${tick} leaves out item ${items.indexOf(item)}`)
      for (const item of taken) {
        if (item.dueAt === tick) item.dueAt = tick + 40
        ticks.schedule(item, tick)
      }
      for (const each of changes) {
        const item = items[each.item]!
        if (each.at !== tick) continue
        const before = item.dueAt
        item.dueAt = tick + each.in
        // If an item becomes due later, no call is needed.
        if (item.dueAt < before) ticks.schedule(item, tick)
      }
    }
    expect(wrong).toEqual([])
  }
  await fc.assert(fc.property(fc.array(change, { maxLength: 200 }), run), times(300, 71))
})

it('take returns an item that became due after hasDue was called', () => {
  const ticks = new TimerWheel<Item>()
  const [early, late] = [new Item(5), new Item(9)]
  for (const item of [early, late]) ticks.schedule(item, 4)
  expect(ticks.hasDue(5, 4)).toBe(true)
  late.dueAt = 5
  ticks.schedule(late, 4)
  expect(ticks.take(5)).toEqual([early, late])
})
