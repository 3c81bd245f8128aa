/** Minimal regression tests for bugs in starting runs and in queuing their tasks. */
import { describe, expect, it } from 'vitest'
import { entity, graph, task } from '../../../../src/app/index.js'
import { errorOf, scenario, upTo } from '../entities/fixtures.js'

const text = task('text', (_, length: number) => 'x'.repeat(length))
const count = task('count', (_, ...texts: string[]) => texts.length)
const one = graph('one', { shards: 1 }, (w, length: number) => w.run(text, length))

describe('starting a run', () => {
  it('stores the original input even if the workflow function mutates it', () => {
    const drains = graph('drains', { shards: 1 }, (w, texts: string[]) => w.run(count, ...texts.splice(0)))
    return scenario({ modules: [drains, count] }, async ({ app }) => {
      const run = await app.start(drains, ['x'], { id: 'a' })
      expect(await errorOf(app.start(drains, ['y', 'z'], { id: 'a' }))).toMatch(/^ALREADY_STARTED/)
      expect((await run.describe()).input).toEqual(['x'])
    })
  })

  it('by a message with an invalid fairness key fails without stopping the shard', () => {
    // The receiver must not rely on the sender's check of the options.
    const unchecked = { ...one, expectDeliverable: undefined }
    const Sender = entity(
      'sender',
      { shards: 1, initialState: () => ({}), events: {} },
      {
        commands: { send: (ctx): void => Reflect.apply(ctx.send(unchecked, 'a').start, null, [1, { fairnessKey: 7 }]) },
      },
    )
    return scenario({ modules: [one, Sender], limits: { bufferedIndexEntriesMax: 1 } }, async ({ app, cluster }) => {
      await app.entity(Sender, 's').send()
      await cluster.clock.sleep(500)
      await app.start(one, 1)
      expect((await app.getRun(one, 'a').history())[0]!.error).toMatch(/fairnessKey/)
    })
  })

  it('is rejected if a task takes one result more often than fits into a message', () => {
    const repeats = graph('repeats', { shards: 1 }, (w, times: number) =>
      w.run(count, ...Array(times).fill(w.run(text, 500_000))),
    )
    return scenario({ modules: [repeats, text] }, async ({ app, cluster }) => {
      await cluster.host({ name: 'test', modules: [count] })
      const result = async (times: number) => (await app.start(repeats, times)).result()
      expect(await result(8)).toBe(8)
      expect(await errorOf(result(9))).toMatch(/^INVALID_ARGUMENT: count takes text more than/)
    })
  })
})

describe('a task queue', () => {
  it('is still fair after a store outage', () =>
    scenario({ modules: [one] }, async ({ app, cluster }) => {
      let calls = 0
      const slow = task('text', { concurrencyPerHost: 4 }, () => cluster.clock.sleep(1_000).then(() => `${++calls}`))
      await cluster.host({ name: 'test', modules: [slow] })
      await Promise.all(upTo(80).map(() => app.start(one, 1, { fairnessKey: 'large' })))
      const node = cluster.crash('leader')
      await cluster.clock.sleep(4_000)
      cluster.restart(node!)
      await cluster.clock.sleep(3_000)
      const small = await app.start(one, 1, { fairnessKey: 'small' })
      const before = calls
      expect(Number(await small.result({ timeout: 60_000 })) - before).toBeLessThan(16)
    }))

  it('yields to the event loop while encoding a large value for many tasks', () => {
    const fans = graph('fans', { shards: 1 }, (w) => {
      // A larger value would be stored apart, and the jobs would carry only a reference.
      const large = w.run(text, 150_000)
      for (const _ of upTo(48)) w.run(count, large)
    })
    return scenario({ hosts: 0 }, async ({ app, cluster }) => {
      const times = new Set<number>()
      const timed = task('count', () => void times.add(cluster.clock.nowMs()))
      await cluster.host({ name: 'test', modules: [fans, text, timed] })
      await (await app.start(fans)).result()
      expect(times.size).toBeGreaterThanOrEqual(4)
    })
  })
})
