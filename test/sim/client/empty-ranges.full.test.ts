import { expect, it } from 'vitest'
import { keyAt, startEmptyRanges } from './empty-ranges.js'

it('a transaction that takes a job from behind 2,000 empty ranges commits', async () => {
  const cluster = await startEmptyRanges(2_002)
  const db = cluster.client()
  await cluster.run(() => db.put(keyAt(2_001), 'work'))
  const take = () =>
    db.transaction(async (tx) => {
      const { entries } = await tx.scanPage({ prefix: 'job/', limit: 1 })
      tx.delete(entries[0]!.key)
      return { job: entries[0]!.value, attempt: tx.attempt }
    })
  expect(await cluster.run(take)).toEqual({ job: 'work', attempt: 1 })
  expect(await cluster.run(() => db.get(keyAt(2_001)))).toBeUndefined()
  expect(await cluster.run(() => db.put(keyAt(1_000), 'unlocked'))).toBeDefined()
})
