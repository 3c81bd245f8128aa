/** Each host queues the tasks of its own shards, and all compete for the same slots. */
import { expect, it } from 'vitest'
import { fn, type Priority } from '../../../../src/app/index.js'
import { shardNumber } from '../../../../src/app/model/entity/rows.js'
import { scenario, upTo } from '../entities/fixtures.js'
import { Calls, type Work } from './fixtures.js'

const SHARDS = 8
const SLOTS = 2
const JOBS = 30

it.each([
  { jobs: 'short', ms: 5, urgent: 1, bulk: 3 },
  { jobs: 'long', ms: 3_000, urgent: 1, bulk: 3 },
  { jobs: 'long', ms: 3_000, urgent: 3, bulk: 5 },
] as const)("$jobs jobs of priority $urgent go before another host's of priority $bulk", ({ ms, urgent, bulk }) => {
  const calls = new Calls()
  const job = fn('job', { shards: SHARDS, concurrencyPerHost: SLOTS }, (_, work: Work) => calls.record(work))
  return scenario({ modules: [job], hosts: 2 }, async ({ app, cluster }) => {
    calls.cluster = cluster
    const startIn = (shard: number, count: number, work: Work, priority: Priority) => {
      const ids = upTo(4 * SHARDS * count).map((at) => `${work.label}-${at}`)
      const chosen = ids.filter((id) => shardNumber(id, SHARDS) === shard).slice(0, count)
      return Promise.all(chosen.map((id) => app.start(job, work, { id, priority })))
    }
    await cluster.clock.sleep('10s')
    await startIn(0, 2 * SLOTS, { label: 'first', ms: 2_000 }, bulk)
    await cluster.clock.sleep('500ms')
    await Promise.all(upTo(SHARDS).map((at) => startIn(at - 1, JOBS / 3, { label: 'bulk', ms }, bulk)))
    await startIn(1, JOBS, { label: 'urgent', ms }, urgent)
    await cluster.clock.sleep(3_000 + 10 * ms)
    await cluster.clock.sleep('1s')
    const overtakers = calls.labels.slice(0, calls.labels.lastIndexOf('urgent')).filter((label) => label === 'bulk')
    expect(calls.labels.filter((label) => label === 'urgent')).toHaveLength(JOBS)
    // The last urgent jobs and the first bulk jobs go to different workers at the same time.
    expect(overtakers.length).toBeLessThan(2 * SLOTS)
  })
})
