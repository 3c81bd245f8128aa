import { describe, expect, it } from 'vitest'
import { encodeArguments } from '../../../cli/calls/call-file.js'
import { CallList } from '../../../cli/calls/call-list.js'
import { Job } from '../../../cli/calls/job.js'
import { openJob } from '../../../cli/calls/job-record.js'
import { Pacer } from '../../../cli/calls/pacer.js'
import {
  errorOf,
  type Fixture,
  List,
  listEntity,
  scenario,
  suspend,
  upTo,
} from '../../app/runtime/entities/fixtures.js'

/** Runs the job `load`, whose rows are written as `id:item`. `onRest` is called after each wave. */
async function runJob(
  { app, cluster }: Fixture,
  rows: string,
  onRest = (_stop: () => void): unknown => undefined,
  command = 'add',
) {
  async function* calls() {
    for (const [at, text] of rows.split(' ').entries()) {
      const [id, item] = text.split(':') as [string, string]
      yield { row: at + 1, id, args: encodeArguments([item]) }
    }
  }
  using list = new CallList()
  await list.addAll(calls())
  const record = await openJob(cluster.db, { app: 'test', name: 'load' }, {}, app.nowMs())
  const controller = new AbortController()
  const sleep = async (ms: number) => {
    await cluster.clock.sleep(ms)
    await onRest(() => controller.abort())
  }
  const spec = { name: 'load', type: 'list', command, caller: undefined, timeoutMs: 10_000, record }
  const job = new Job(spec, { app, list, monotonicMs: cluster.clock.nowMs, sleep, onFailure: async () => {} })
  await job.run(controller.signal)
  return { ...job.counts, failures: Array.from(list.failures(), ({ row, status }) => `${row} ${status}`) }
}

const itemsOf = async ({ app }: Fixture, ...ids: string[]) =>
  Promise.all(ids.map(async (id) => (await app.entity(List, id).query('items')).join('')))

describe('a job', () => {
  it('runs each call once and in order, through crashes of its host and interruptions', () =>
    scenario({}, async (fixture) => {
      const ids = upTo(20).map((number) => `e${number}`)
      const rows = ids.flatMap((id) => [`${id}:x`, `${id}:x`, `${id}:y`]).join(' ')
      for (const lastWave of [2, 4]) {
        let waves = 0
        const { succeeded } = await runJob(fixture, rows, (stop) => {
          waves++
          if (waves === lastWave - 1) fixture.cluster.clock.setTimer(2, () => void fixture.hosts[0]!.restart())
          if (waves === lastWave) stop()
        })
        expect(succeeded).toBeLessThan(60)
      }
      expect(await runJob(fixture, rows)).toMatchObject({ succeeded: 60, failures: [] })
      expect(await itemsOf(fixture, ...ids)).toEqual(ids.map(() => 'xxy'))
    }))

  it('repeats no call after its file has been edited, and refuses what it cannot tell', () =>
    scenario({}, async (fixture) => {
      await runJob(fixture, 'same:1 longer:1 edited:1 swapped:1 cut:1 cut:2 inserted:1')
      const edited = 'new:1 inserted:0 inserted:1 cut:2 swapped:2 swapped:1 edited:2 longer:1 longer:2 same:1'
      const { failures } = await runJob(fixture, edited)
      expect(failures).toEqual(['2 refused', '3 held', '4 refused', '5 refused', '6 held', '7 refused'])
      expect(await itemsOf(fixture, 'new', 'longer', 'cut')).toEqual(['1', '12', '12'])
      expect(await itemsOf(fixture, 'same', 'edited', 'swapped', 'inserted')).toEqual(['1', '1', '1', '1'])
    }))

  it('holds back the rows of a suspended entity until it is resumed', () =>
    scenario({}, async (fixture) => {
      await suspend(fixture.cluster, List, 'a')
      expect(await runJob(fixture, 'a:1 b:1 a:2 b:2')).toMatchObject({
        succeeded: 2,
        failures: ['1 unknown', '3 held'],
      })
      await fixture.app.resumeEntity(List, 'a')
      expect(await runJob(fixture, 'a:1 b:1 a:2 b:2')).toMatchObject({ succeeded: 4, failures: [] })
      expect(await itemsOf(fixture, 'a', 'b')).toEqual(['12', '12'])
    }))

  it('goes on after each failure that an entity records, because resuming would only repeat it', () =>
    scenario({}, async (fixture) => {
      const { failures } = await runJob(fixture, 'a:throws a:large a:rejects', undefined, 'misbehave')
      expect(failures).toEqual(['1 failed', '2 failed', '3 failed'])
    }))

  it('resumes for 23 hours, even with the shortest retention, and then stops and refuses to', () =>
    scenario({ modules: [listEntity({ retention: '1s' })] }, async (fixture) => {
      await runJob(fixture, 'a:1')
      await fixture.cluster.skip('1375m')
      const overnight = runJob(fixture, 'a:1 a:2', () => fixture.cluster.skip('10m'))
      expect(await errorOf(overnight)).toMatch(/^FAILED_PRECONDITION: the job load expired/)
      expect(await errorOf(runJob(fixture, 'a:1'))).toMatch(/^FAILED_PRECONDITION: the job load expired/)
      expect(await itemsOf(fixture, 'a')).toEqual(['1'])
    }))

  it('stops if no host answers', () =>
    scenario({}, async (fixture) => {
      await fixture.hosts[0]!.close()
      const rows = upTo(1_000).map((number) => `e${number}:1`)
      expect(await errorOf(runJob(fixture, rows.join(' ')))).toMatch(/^UNAVAILABLE: the job load has stopped/)
    }))
})

describe('the waves of a job', () => {
  it.each([
    { latencyMs: 2, callMs: 0.1, sizeMin: 128 },
    { latencyMs: 200, callMs: 0.1, sizeMin: 128 },
    { latencyMs: 2, callMs: 5, sizeMin: 5 },
  ])('leave a host idle half of the time, and stay short, with %o', ({ latencyMs, callMs, sizeMin }) => {
    const pacer = new Pacer()
    for (const _ of upTo(100)) {
      const workMs = pacer.size * callMs
      expect(workMs).toBeLessThan(100)
      expect(pacer.afterWave({ elapsedMs: latencyMs + workMs, isRefused: false })).toBeGreaterThanOrEqual(workMs)
    }
    expect(pacer.size).toBeGreaterThanOrEqual(sizeMin)
  })
})
