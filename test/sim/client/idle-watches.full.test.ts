import { expect, it } from 'vitest'
import { keyAt, ManyWatches } from './many-watches.js'

it('an idle client sends as many requests with 50,000 watches as with 50', async () => {
  const measure = async (count: number) => {
    const many = await ManyWatches.start({ nodes: 1 })
    const followers = await many.open(count)
    const cursors = followers.map(({ cursor }) => cursor)
    const counts = await many.idleFor(90_000)
    expect(followers.filter(({ cursor }, index) => cursor === cursors[index]).length).toBe(0)
    expect(await many.delayOf(keyAt(count - 7), followers.at(-7)!)).toBeLessThan(20)
    many.core.close()
    return counts
  }
  const [few, many] = [await measure(50), await measure(50_000)]
  expect(few.polls).toBeLessThanOrEqual(90)
  expect(Math.abs(many.polls - few.polls)).toBeLessThanOrEqual(1)
  // The only work per watch is a fresh cursor about once a minute.
  expect(many.batches / 50_000).toBeLessThan(1.6)
})
