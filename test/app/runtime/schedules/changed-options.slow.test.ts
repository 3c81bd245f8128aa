/** Each option of a schedule is changed, and compared with "Running on a schedule" in docs/guides/tasks.md. */
import { describe, expect, it } from 'vitest'
import { type App, type ScheduleOptions, schedule, workflow } from '../../../../src/app/index.js'
import { rollback } from '../../../../src/platform/deploy/operations.js'
import { pauseApp, resumeApp } from '../../../../src/platform/deploy/pause.js'
import { SETTINGS } from '../../../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../../../sim/serverless/platform.js'
import { changesBetween, startRelease, type Way } from '../changed-options.js'
import { errorOf, type Fixture, scenario, setAppFormat } from '../entities/fixtures.js'

const waiting = (name: string) =>
  workflow(name, { shards: 1 }, async (ctx, input: unknown) => {
    await ctx.waitForSignal('go')
    return input
  })
const [first, second] = [waiting('first'), waiting('second')]

const PERIOD_MS = 10_000
type Options = Partial<ScheduleOptions> & { readonly input?: string; readonly starts?: 'second' }

function modulesOf({ starts, ...options }: Options = {}) {
  const often = schedule('often', { cron: '*/10 * * * * *', ...options } as never, starts ? second : first)
  return [first, second, often]
}

const statusOf = (app: App) => app.schedule('often').status()

/** Waits until a second after an occurrence, this many times. */
function pass({ app, cluster }: Fixture, occurrences: number): Promise<void> {
  return cluster.clock.sleep(occurrences * PERIOD_MS - (app.nowMs() % PERIOD_MS) + 1_000)
}

function withChange(
  { from, to, way }: { from: Options; to: Options; way: Way },
  body: (fixture: Fixture, replace: (whileDown?: () => Promise<unknown>) => Promise<unknown>) => Promise<void>,
): Promise<void> {
  return scenario({ hosts: 0 }, async (fixture) => {
    await pass(fixture, 1)
    const releases = { from: { modules: modulesOf(from) }, to: { modules: modulesOf(to) }, way }
    await body(fixture, (await startRelease(fixture, releases)).replace)
  })
}

describe('the options of its runs', () => {
  const changes = [{ input: 'x' }, { priority: 1 }, { labels: { team: 'a' } }, { starts: 'second' }] as const
  const cases = changes
    .flatMap((options) => changesBetween<Options>({}, options))
    .flatMap((change) => ['quiet', 'queued', 'overdue'].map((data) => ({ ...change, data })))

  it.each(cases)(
    'change from $from to $to by $way, for the next run of a schedule that is $data',
    ({ from, to, way, data }) =>
      withChange(
        { from: { ...from, overlap: 'queue' }, to: { ...to, overlap: 'queue' }, way },
        async (fixture, replace) => {
          const { app, cluster } = fixture
          if (data === 'queued') await pass(fixture, 2)
          await replace(async () => data === 'overdue' && pass(fixture, 1))
          for (const open of data === 'queued' ? (await statusOf(app)).running : [])
            await app.getRun(open.workflow, open.id).signal('go')
          await (data === 'quiet' ? pass(fixture, 1) : cluster.clock.sleep('2s'))
          const [started] = (await statusOf(app)).running
          const run = app.getRun(started!.workflow, started!.id)
          const { priority = 3, labels = {} } = (await run.describe()) as Options
          await run.signal('go')
          expect({ workflow: started!.workflow, priority, labels, input: await run.result() }).toEqual({
            workflow: to.starts ?? 'first',
            priority: to.priority ?? 3,
            labels: to.labels ?? {},
            input: to.input ?? expect.objectContaining({ schedule: 'often' }),
          })
        },
      ),
  )
})

describe('overlap', () => {
  const AFTER_ONE_QUEUED = { skip: [1, 0, 1], queue: [1, 1, 0], allow: [2, 0, 0] }

  it.each(
    (['skip', 'allow'] as const).flatMap((other) => changesBetween<keyof typeof AFTER_ONE_QUEUED>('queue', other)),
  )('changes from $from to $to by $way, for the occurrence that meets an open run', ({ from, to, way }) =>
    withChange({ from: { overlap: from }, to: { overlap: to }, way }, async (fixture, replace) => {
      await pass(fixture, from === 'queue' ? 2 : 1)
      await replace()
      if (from !== 'queue') await pass(fixture, 1)
      const { running, queued, skipped } = await statusOf(fixture.app)
      expect([running.length, queued.length, skipped]).toEqual(AFTER_ONE_QUEUED[to])
    }),
  )

  it('does not count an occurrence as missed because it has waited for an open run', () =>
    withChange(
      { from: { overlap: 'queue', catchUp: 'none' }, to: { overlap: 'allow', catchUp: 'none' }, way: 'a deploy' },
      async (fixture, replace) => {
        await pass(fixture, 9)
        await replace()
        expect(await statusOf(fixture.app)).toMatchObject({ started: 2, queued: [] })
      },
    ))
})

describe('catchUp', () => {
  const cases = (['latest', 'none'] as const).flatMap((other) =>
    changesBetween<ScheduleOptions['catchUp'] & {}>('all', other),
  )

  it.each(cases)('changes from $from to $to by $way, for three overdue occurrences', ({ from, to, way }) =>
    withChange(
      { from: { catchUp: from, overlap: 'allow' }, to: { catchUp: to, overlap: 'allow' }, way },
      async (fixture, replace) => {
        await replace(() => pass(fixture, 3))
        await fixture.cluster.clock.sleep('2s')
        expect(await statusOf(fixture.app)).toMatchObject(to === 'all' ? { started: 3 } : { started: 1, skipped: 2 })
      },
    ),
  )

  it.each(['latest', 'none'] as const)(
    'skips the occurrences that are being caught up if it changes to %s',
    (catchUp) =>
      scenario({ modules: modulesOf({ catchUp: 'all' }) }, async (fixture) => {
        const [host] = fixture.hosts
        await host!.close()
        await pass(fixture, 3)
        await Promise.all([host!.restart(), fixture.cluster.clock.sleep('2s')])
        expect((await statusOf(fixture.app)).queued).toHaveLength(2)
        await host!.restart({ modules: modulesOf({ catchUp }) })
        expect(await statusOf(fixture.app)).toMatchObject({ started: 1, queued: [], skipped: 2 })
      }),
  )
})

describe('the timing', () => {
  const YEARLY = '0 0 1 7 *'
  const cases = [
    ...changesBetween<Options>({ cron: YEARLY }, { cron: YEARLY, timeZone: 'Asia/Tokyo' }),
    ...changesBetween<Options>({ cron: YEARLY }, { cron: '0 0 2 7 *' }),
  ]

  it.each(cases)('changes from $from to $to by $way', ({ from, to, way }) =>
    withChange({ from, to, way }, async ({ app }, replace) => {
      await replace()
      const time = to.timeZone ? '06-30T15' : `07-0${to.cron![4]}T00`
      expect(new Date((await statusOf(app)).nextAt!).toISOString()).toContain(time)
    }),
  )

  it.each(changesBetween<Options>({ overlap: 'queue' }, { cron: YEARLY }).filter(({ from }) => !from.cron))(
    'counts the queued and overdue occurrences of the old pattern as skipped after $way',
    (change) =>
      withChange(change, async (fixture, replace) => {
        await pass(fixture, 2)
        await replace(() => pass(fixture, 2))
        expect(await statusOf(fixture.app)).toMatchObject({ started: 1, queued: [], skipped: 3 })
      }),
  )
})

describe('a schedule that is removed, and then deployed again', () => {
  const program = (modules: object[]) => ({ settings: { ...SETTINGS, minHosts: 1 }, load: () => modules })
  const deployWith = (platform: Platform, options?: Options) => platform.deploy(program(modulesOf(options)))
  const deployWithout = (platform: Platform) => platform.deploy(program([first, second]))

  const REMOVALS: [string, (platform: Platform, app: App) => Promise<unknown>][] = [
    ['a rollback', (platform) => rollback(platform.context())],
    ['a deploy', deployWithout],
    [
      'a rollback of the paused app',
      async (platform) => {
        await pauseApp(platform.context())
        await rollback(platform.context())
        await resumeApp(platform.context())
      },
    ],
  ]
  const DELETION: (typeof REMOVALS)[number] = ['an operator', (_, app) => app.schedule('often').delete()]

  const withSchedule = (body: (platform: Platform, app: App) => Promise<void>) =>
    withRunner(async (platform) => {
      await deployWithout(platform)
      await deployWith(platform)
      await platform.sleep(PERIOD_MS)
      await body(platform, await platform.addCaller())
    })

  it.each(REMOVALS)('is still paused after %s', (_, remove) =>
    withSchedule(async (platform, app) => {
      await app.schedule('often').pause()
      await app.listRuns({ workflow: first, status: 'running' }).terminate()
      await remove(platform, app)
      expect(await app.listSchedules()).toEqual([])
      await deployWith(platform)
      await platform.sleep(2 * PERIOD_MS)
      expect(await statusOf(app)).toMatchObject({ isPaused: true, nextAt: null, started: 0 })
    }),
  )

  it.each([...REMOVALS, DELETION])('starts no run beside its open one after %s', (_, remove) =>
    withSchedule(async (platform, app) => {
      await remove(platform, app)
      await deployWith(platform)
      await platform.sleep(2 * PERIOD_MS)
      expect(await app.listRuns({ workflow: first }).counts()).toMatchObject({ running: 1 })
    }),
  )

  it('runs again if its open run has ended meanwhile', () =>
    withSchedule(async (platform, app) => {
      const [run] = (await statusOf(app)).running
      await rollback(platform.context())
      await app.getRun(first, run!.id).signal('go')
      await deployWith(platform)
      await platform.sleep(PERIOD_MS)
      expect(await statusOf(app)).toMatchObject({ started: 1 })
    }))

  it('is no longer paused if an operator has deleted it', () =>
    withSchedule(async (platform, app) => {
      await app.schedule('often').pause()
      await app.schedule('often').delete()
      await deployWith(platform)
      expect(await statusOf(app)).toMatchObject({ isPaused: false })
    }))
})

describe('a pattern of six fields with a question mark', () => {
  const NOON = { cron: '0 12 * * ? *' }
  const READINGS = /^INVALID_ARGUMENT.*Quartz, write '0 12 \* \* \* \*'.*EventBridge, write '0 12 \* \* \*'/
  const program = (options: Options) => ({ settings: SETTINGS, load: () => modulesOf(options) })

  it('is refused by a host, with both readings, unlike one of five fields', () =>
    scenario({ hosts: 0 }, async ({ cluster }) => {
      expect(await errorOf(cluster.host({ name: 'test', modules: modulesOf(NOON) }))).toMatch(READINGS)
      await cluster.host({ name: 'test', modules: modulesOf({ cron: '0 12 * * ?' }) })
    }))

  it('is refused by the first deploy', () =>
    withRunner(async (platform) => {
      expect(await errorOf(platform.deploy(program(NOON)))).toMatch(READINGS)
    }))

  it('keeps running in a release from before the upgrade was finalized, also after a rollback', () =>
    withRunner(async (platform) => {
      const cluster = { db: platform.db, clock: { sleep: () => platform.sleep(5_000) } } as never
      await platform.deploy(program({ cron: '@daily' }))
      await platform.untilAsleep()
      await setAppFormat(cluster, 9, APP)
      await platform.deploy(program(NOON))
      await setAppFormat(cluster, 10, APP)
      expect(await errorOf(platform.deploy(program(NOON)))).toMatch(READINGS)
      await platform.deploy(program({ cron: '@daily' }))
      await rollback(platform.context())
      const { nextAt } = await statusOf(await platform.addCaller())
      expect(new Date(nextAt!).getUTCMinutes()).toBe(12)
    }))
})
