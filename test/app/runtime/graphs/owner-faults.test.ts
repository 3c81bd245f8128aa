import { expect, it, vi } from 'vitest'
import { graph, task } from '../../../../src/app/index.js'
import { scenario } from '../entities/fixtures.js'

it('a task does not start before the step that schedules it is committed', () => {
  const handler = vi.fn(() => 'done')
  const work = task('work', () => handler())
  const job = graph('job', { shards: 1 }, (w) => w.after(w.sleep('500ms')).run(work))
  return scenario({ modules: [work, job] }, async ({ app, cluster, hosts }) => {
    const run = await app.start(job)
    const heal = hosts[0]!.partition('nodes')
    await cluster.clock.sleep(1_000)
    expect(handler).not.toHaveBeenCalled()
    heal()
    expect(await run.result()).toBe('done')
  })
})

it('a new owner resumes the task of a run that nobody asks for', () => {
  const handler = vi.fn(async () => 'done').mockReturnValueOnce(new Promise(() => {}))
  const work = task('work', () => handler())
  const job = graph('job', { shards: 1 }, (w) => w.run(work))
  return scenario({ modules: [work, job] }, async ({ app, cluster, hosts }) => {
    await app.start(job)
    await cluster.clock.sleep(50)
    await hosts[0]!.restart()
    await cluster.clock.sleep(10_000)
    expect(handler).toHaveBeenCalledTimes(2)
  })
})

it('a child outlives its retention until its parent has a host to report to', () => {
  const child = graph('child', { shards: 1, retention: '1s' }, (w) => w.sleep('3s'))
  const parent = graph('parent', { shards: 1 }, (w) => w.child(child, undefined))
  return scenario({ modules: [child], limits: { timerIndexPeriodMs: 1_000 } }, async ({ app, cluster }) => {
    const host = await cluster.host({ name: 'test', modules: [parent] })
    const run = await app.start(parent)
    await cluster.clock.sleep(2_000)
    host.crash()
    await cluster.clock.sleep(20_000)
    await host.restart()
    await cluster.clock.sleep(20_000)
    expect(await run.describe()).toMatchObject({ status: 'completed' })
  })
})
