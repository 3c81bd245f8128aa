import { describe, expect, it } from 'vitest'
import { entity, graph, task } from '../../../../src/app/index.js'
import { testEntity } from '../../../../src/testing/index.js'
import { errorOf, List, scenario } from './fixtures.js'

const double = task('double', {}, (_, n: number) => 2 * n)
const doubling = graph('doubling', { shards: 1 }, (w, n: number) => w.run(double, n))

describe('an app', () => {
  it('hosts the entities, workflows and tasks that its options list', () =>
    scenario({ hosts: 0 }, async ({ cluster }) => {
      const host = await cluster.host({ name: 'test', entities: [List], workflows: [doubling], tasks: [double] })
      expect(await host.entity(List, 'a').add('x')).toBe(1)
      expect(await (await host.start(doubling, 2)).result()).toBe(4)
    }))

  it.each([
    [{ runs: [List] }, /^INVALID_ARGUMENT: .*"runs".*entities, workflows, tasks/],
    [{ entities: [doubling] }, /^INVALID_ARGUMENT: entities\[0\] .*the result of entity\(\)/],
    [{ tasks: [List] }, /^INVALID_ARGUMENT: tasks\[0\] .*the result of task\(\)/],
    [{ timeout: '11m' }, /^INVALID_ARGUMENT: timeout is "11m"/],
  ])('rejects an unknown or invalid option (%#)', (options, expected) =>
    scenario({}, async ({ cluster }) => {
      expect(await errorOf(cluster.host({ name: 'test', ...options } as never))).toMatch(expected)
    }),
  )

  it('accepts a timeout as a string', () =>
    scenario({}, async ({ app, cluster, hosts }) => {
      await hosts[0]!.close()
      const startedMs = cluster.clock.nowMs()
      await errorOf(app.entity(List, 'a').withOptions({ timeout: '2s' }).query('items'))
      expect(cluster.clock.nowMs() - startedMs).toBeCloseTo(2_000, -3)
    }))
})

it('a timer accepts a duration string, can be cancelled, and is due immediately after a negative delay', () => {
  const Alarm = entity(
    'alarm',
    { initialState: () => ({ rings: 0 }), events: { rang: (state) => void state.rings++ }, retention: 60_000 },
    {
      commands: {
        set: (ctx, delay: number | '1m') => ctx.setTimer('ring', delay),
        cancel: (ctx) => ctx.cancelTimer('ring'),
      },
      timers: { ring: (ctx) => ctx.emit('rang') },
    },
  )
  const alarm = testEntity(Alarm)
  const ringsAfter = (ms: number) => {
    alarm.advance(ms)
    return alarm.state.rings
  }
  alarm.call.set('1m')
  expect([ringsAfter(59_999), ringsAfter(1)]).toEqual([0, 1])
  alarm.call.set('1m')
  alarm.call.cancel()
  expect(ringsAfter(60_000)).toBe(1)
  alarm.call.set(-5)
  expect(ringsAfter(0)).toBe(2)
})
