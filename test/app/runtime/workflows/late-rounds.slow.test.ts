import { expect, it } from 'vitest'
import { task, workflow } from '../../../../src/app/index.js'
import { withHost } from './fixtures.js'

it('a late result from an earlier round does not complete a step of the next one', () => {
  const finishers: (() => void)[] = []
  const echo = task(
    'echo',
    (_, round: number) => new Promise<number>((resolve) => finishers.push(() => resolve(round))),
  )
  const flow = workflow('flow', { shards: 1 }, async (ctx, round: number) => {
    const echoed = await ctx.run(echo, round)
    return round === 0 ? ctx.continueAsNew(1) : echoed
  })
  return withHost([flow], async ({ app, cluster, addHost }) => {
    const untilAttempts = async (count: number) => {
      while (finishers.length < count) await cluster.clock.sleep(500)
    }
    const worker = await addHost([echo])
    const run = await app.start(flow, 0)
    await untilAttempts(1)
    const reconnect = worker.partition()
    finishers[0]!()
    await addHost([echo])
    await untilAttempts(2)
    finishers[1]!()
    await untilAttempts(3)
    reconnect()
    await cluster.clock.sleep('30s')
    finishers[2]!()
    expect(await run.result()).toBe(1)
  })
})
