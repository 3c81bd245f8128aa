/** Whoever starts a run by its definition gets the result of that definition's version, also without an input. */
import { describe, expect, it } from 'vitest'
import { createHandler } from '../../../../../src/app/http/handler.js'
import { entity, expose, NonRetryableError, type Run, workflow } from '../../../../../src/app/index.js'
import { post } from '../../../http/fixtures.js'
import { SocketWorld } from '../../../http/socket/fixtures.js'
import { errorOf } from '../../entities/fixtures.js'
import { descriptionWhen, hasStep, ownerOf, type Scenario, withHost } from '../fixtures.js'

const shards = 1

/** Two versions of `report`, which return their numbers, and what starts the one that is `expected`. */
function reportsOf(expected: 1 | 2) {
  const state = { isFailing: false }
  const reportOf = (version: number) =>
    workflow('report', { shards, version }, async (ctx) => {
      if (state.isFailing) throw new NonRetryableError('no data')
      if (ctx.runId === 'joined') await ctx.waitForSignal('end')
      return version
    })
  const versions = { 1: reportOf(1), 2: reportOf(2) }
  const report = versions[expected]
  const parent = workflow('parent', { shards }, (ctx) => ctx.child(report, undefined))
  const Till = entity(
    'till',
    { shards, initialState: () => ({}), events: {} },
    { commands: { send: (ctx) => ctx.send(report, 'a').start() } },
  )
  return { versions, report, senders: [parent, Till], Till, state }
}

type Reports = ReturnType<typeof reportsOf>
type Start = (scenario: Scenario, reports: Reports) => Promise<Pick<Run, 'result'>>

async function startOverHttp(scenario: Scenario, { report }: Reports) {
  const web = new SocketWorld(scenario, { expose: [expose(report, { authorize: 'everybody' })] })
  await web.startServer()
  const request = new Request('http://shop/-/runs/report', { ...post(undefined), body: null })
  const { id } = (await (await createHandler(web.server).fetch(request)).json()) as { id: string }
  await web.close()
  return scenario.app.getRun('report', id)
}

async function failAndRetry(start: () => Promise<Run>, { state }: Reports, meanwhile = async () => {}): Promise<Run> {
  state.isFailing = true
  const run = await start()
  await errorOf(run.result())
  state.isFailing = false
  await meanwhile()
  await run.retry()
  return run
}

/** Starts `joining` with a signal, while a run of version 1 is open that will not read that signal. */
async function startSuccessor({ app, cluster }: Scenario, { versions }: Reports, joining: Reports['report'] | string) {
  const first = await app.start(versions[1], undefined, { id: 'joined' })
  await app.start(joining as string, undefined, { id: 'joined', reuseId: 'ifEnded', withSignal: { name: 'unread' } })
  await first.signal('end')
  await cluster.clock.sleep('5s')
  const successor = app.getRun('report', 'joined')
  await successor.signal('end')
  return successor
}

const BY_DEFINITION: Record<string, Start> = {
  'the SDK': ({ app }, { report }) => app.start(report),
  'a parent': ({ app }) => app.start('parent'),
  HTTP: startOverHttp,
}

const BY_NAME: Record<string, Start> = {
  'a start by name': ({ app }) => app.start('report'),
  async 'a message'({ app, cluster }, { Till }) {
    await app.entity(Till, 'a').send()
    await cluster.clock.sleep('1s')
    return app.getRun('report', 'a')
  },
}

describe('while both versions are hosted', () => {
  async function versionStartedBy(start: Start): Promise<unknown> {
    const reports = reportsOf(1)
    let result: unknown
    await withHost([reports.versions[1], reports.versions[2], ...reports.senders], async (scenario) => {
      result = await (await start(scenario, reports)).result()
    })
    return result
  }

  it.each<[string, Start]>([
    ...Object.entries(BY_DEFINITION),
    ['a retry of the failed run', ({ app }, reports) => failAndRetry(() => app.start(reports.report), reports)],
    [
      'a start that is carried out once the open run has ended',
      (scenario, reports) => startSuccessor(scenario, reports, reports.report),
    ],
  ])("the definition's version runs for %s", async (_, start) => {
    expect(await versionStartedBy(start)).toBe(1)
  })

  it.each<[string, Start]>([
    ...Object.entries(BY_NAME),
    [
      'a start by name that is carried out once the open run has ended',
      (scenario, reports) => startSuccessor(scenario, reports, 'report'),
    ],
  ])('the newest version runs for %s', async (_, start) => {
    expect(await versionStartedBy(start)).toBe(2)
  })
})

it('a retry of a run that was started by name takes the version that has been deployed since', () => {
  const reports = reportsOf(1)
  return withHost([reports.versions[1]], async ({ app, hosts }) => {
    const deploy = async () => void (await hosts[0]!.restart({ modules: [reports.versions[2]] }))
    const run = await failAndRetry(() => app.start('report'), reports, deploy)
    expect(await run.result()).toBe(2)
  })
})

describe('a run of version 2 that has had no turn before a rollback', () => {
  /** Returns the run's result after the rollback, if it has one, and after version 2 is back. */
  async function resultsAfter(start: Start) {
    const reports = reportsOf(2)
    const { versions, senders } = reports
    const results = { afterRollback: undefined as unknown, afterFix: undefined as unknown }
    await withHost([ownerOf(versions[2]), ...senders], async (scenario) => {
      const run = await start(scenario, reports)
      await scenario.cluster.clock.sleep('1s')
      await scenario.hosts[0]!.restart({ modules: [versions[1], ...senders] })
      results.afterRollback = await run.result({ timeout: '1m' }).catch(() => undefined)
      await scenario.hosts[0]!.restart({ modules: [versions[2], ...senders] })
      results.afterFix = await run.result()
    })
    return results
  }

  it.each(Object.entries(BY_DEFINITION))('waits for that version, if it was started by %s', async (_, start) => {
    expect(await resultsAfter(start)).toEqual({ afterRollback: undefined, afterFix: 2 })
  })

  it.each(Object.entries(BY_NAME))('begins on version 1 after %s', async (_, start) => {
    expect(await resultsAfter(start)).toEqual({ afterRollback: 1, afterFix: 1 })
  })
})

it("an operator's retry of a refused child does not give its parent another version's result", () => {
  const { versions, senders } = reportsOf(1)
  return withHost([versions[2], ...senders], async ({ app, cluster, hosts }) => {
    const run = await app.start('parent')
    await descriptionWhen(cluster, run, ({ status }) => status === 'stuck')
    await run.retry('report')
    await cluster.clock.sleep('30s')
    await descriptionWhen(cluster, run, hasStep('report', 'running'))
    await hosts[0]!.restart({ modules: [versions[1], versions[2], ...senders] })
    expect(await run.result({ timeout: '10m' })).toBe(1)
  })
})
