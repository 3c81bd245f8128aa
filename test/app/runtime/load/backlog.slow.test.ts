// Waiting work must cost disk, and not memory.
import { expect, it, onTestFinished, vi } from 'vitest'
import { entity, fn, graph, task, workflow } from '../../../../src/app/index.js'
import { Shard } from '../../../../src/app/runtime/owner/shard.js'
import { ValueWriter } from '../../../../src/app/runtime/storage/values/writer.js'
import { scenario, upTo } from '../entities/fixtures.js'
import { PRODUCTION, withHost } from '../workflows/fixtures.js'

function reminders() {
  const fired = new Map<string, number>()
  const Reminder = entity(
    'reminder',
    { shards: 1, initialState: () => ({}), events: {} },
    {
      commands: { set: (ctx, atMs: number) => ctx.setTimer('due', new Date(atMs)) },
      timers: { due: (ctx) => void fired.set(ctx.id, ctx.nowMs) },
    },
  )
  return { Reminder, fired }
}

it('a new owner works off overdue timers without reading far ahead of those that have fired', () => {
  const { Reminder, fired } = reminders()
  const pageEntries = 10
  return scenario(
    { modules: [Reminder], limits: { timerPageEntries: pageEntries } },
    async ({ app, hosts, cluster }) => {
      const dueMs = app.nowMs() + 20_000
      await Promise.all(upTo(200).map((n) => app.entity(Reminder, `r${n}`).set(dueMs)))
      hosts[0]!.crash()
      await cluster.clock.sleep('30s')
      const alarmed = new Set<string>()
      let mostWaiting = 0
      const { setAlarm } = Shard.prototype
      const spy = vi.spyOn(Shard.prototype, 'setAlarm').mockImplementation(function (this: Shard, id, atMs) {
        if (this.key.type === 'reminder') alarmed.add(id)
        mostWaiting = Math.max(mostWaiting, alarmed.size - fired.size)
        setAlarm.call(this, id, atMs)
      })
      await hosts[0]!.restart()
      while (fired.size < 200) await cluster.clock.sleep('100ms')
      spy.mockRestore()
      expect(mostWaiting).toBeLessThanOrEqual(2 * pageEntries)
    },
  )
})

it('a timer that is set behind a long scan of the index still fires on time', () => {
  const { Reminder, fired } = reminders()
  const periodMs = 1_000
  const limits = { timerPageEntries: 1, timerIndexPeriodMs: periodMs }
  return scenario({ modules: [Reminder], limits }, async ({ app, cluster }) => {
    const dueTimes = new Map<string, number>()
    // Each timer is just too far ahead for an alarm, and its id sorts before those that are in the index already.
    for (const n of upTo(100)) {
      const id = `r${1_000 - n}`
      dueTimes.set(id, app.nowMs() + 2 * periodMs + 100)
      await app.entity(Reminder, id).set(dueTimes.get(id)!)
      await cluster.clock.sleep(130)
    }
    await cluster.clock.sleep(3 * periodMs)
    const delays = [...dueTimes].map(([id, dueMs]) => (fired.get(id) ?? Number.POSITIVE_INFINITY) - dueMs)
    expect(Math.max(...delays)).toBeLessThan(periodMs / 4)
  })
})

it('runs whose tasks wait for a slot leave the memory, and finish once there is one', () => {
  let recover = () => {}
  const provider = new Promise<void>((resolve) => {
    recover = resolve
  })
  const send = fn('send', { shards: 1, concurrencyPerHost: 2 }, (_, n: number) => provider.then(() => n))
  const evict = vi.spyOn(Shard.prototype, 'evict')
  return withHost([send], async ({ app, cluster }) => {
    const runs = await Promise.all(upTo(50).map((n) => app.start(send, n)))
    await cluster.clock.sleep('10s')
    const evicted = evict.mock.calls.filter(([{ key }]) => key.shard.type === 'send')
    expect(evicted).toHaveLength(48)
    recover()
    expect(await Promise.all(runs.map((run) => run.result()))).toEqual(upTo(50))
  })
})

it.each([
  ['a new id', false],
  ['the id of a run that has ended', true],
])('a start with %s succeeds although the large values of its graph are slow to store', (_, isReused) => {
  const count = task('count', (_, text: string) => text.length)
  const measure = graph('measure', { shards: 1 }, (w, text: string) => w.run(count, text.toUpperCase()))
  return withHost([measure, count], async ({ app, cluster }) => {
    const options = { id: 'a', reuseId: 'ifEnded' } as const
    if (isReused) await app.invoke(measure, '', options)
    const { store } = ValueWriter.prototype
    const spy = vi.spyOn(ValueWriter.prototype, 'store')
    onTestFinished(() => spy.mockRestore())
    spy.mockImplementation(async function (this: ValueWriter, ...args) {
      // This outlasts two sweeps of the host's memory.
      await cluster.clock.sleep(4_100)
      return store.apply(this, args)
    })
    expect(await app.invoke(measure, 'x'.repeat(300_000), options)).toBe(300_000)
  })
})

it.each([
  ['small', 100, 1],
  ['large', 100_000, 2],
])('the cache of suspended functions counts their inputs, here a %s one', (_, inputBytes, expectedCalls) => {
  let calls = 0
  const remind = workflow('remind', { shards: 1 }, async (ctx, text: string) => {
    calls++
    await ctx.sleep('wait', '1m')
    return text.length
  })
  return withHost(
    [remind],
    async ({ app }) => {
      expect(await app.invoke(remind, 'x'.repeat(inputBytes), { timeout: '2m' })).toBe(inputBytes)
      expect(calls).toBe(expectedCalls)
    },
    { ...PRODUCTION, limits: { executionBytesMax: 50_000 } },
  )
})
