import { expect } from 'vitest'
import { type Run, workflow } from '../../../../../src/app/index.js'
import { take } from '../../entities/fixtures.js'
import { onSharedCluster } from './fixtures.js'

const pattern = onSharedCluster()

/** Returns the chunks of a run's output, and `'reset'` where a step has started again. */
async function chunksOf(run: Run, options?: Parameters<Run['output']>[0]): Promise<unknown[]> {
  const chunks: unknown[] = []
  for await (const event of run.output(options)) {
    if (event.type === 'chunk') chunks.push(event.chunk)
    if (event.type === 'reset') chunks.push('reset')
  }
  return chunks
}

const stages = workflow('stages', async (ctx) => {
  for (const stage of ['load', 'check', 'save']) {
    await ctx.step(stage, ({ write }) => write(stage))
    await ctx.sleep('pause', '2s')
  }
})

pattern('workflow-streams: a reader follows the events of a run', async ({ app, host, crash }) => {
  await host(stages)
  const [chunks] = await Promise.all([chunksOf(await app.start(stages)), crash()])
  expect(chunks).toEqual(['load', 'check', 'save'])
})

pattern('workflow-streams: a reader resumes where it has stopped', async ({ app, host }) => {
  await host(stages)
  const run = await app.start(stages)
  const [first] = await take(1, run.output())
  expect(await chunksOf(run, { after: first!.position })).toEqual(['check', 'save'])
})

pattern('workflow-streams: a reader learns that a retry starts the text again', async ({ app, host, pass }) => {
  const main = workflow('main', (ctx) =>
    ctx.step('answer', async ({ write, attempt }) => {
      write('Good')
      await pass(1)
      if (attempt === 1) throw new Error('the connection was reset')
      write('bye')
    }),
  )
  await host(main)
  expect(await chunksOf(await app.start(main))).toEqual(['Good', 'reset', 'Good', 'bye'])
})

pattern('workflow-streams: another process adds events (workaround)', async ({ app, host }) => {
  const main = workflow('main', async (ctx) => {
    ctx.onSignal('news', (text: string) => ctx.step('relay', ({ write }) => write(text)))
    await ctx.waitForSignal('close')
  })
  await host(main)
  const run = await app.start(main)
  for (const text of ['a', 'b']) await run.signal('news', text)
  await run.signal('close')
  expect(await chunksOf(run)).toEqual(['a', 'b'])
})

pattern('workflow-streams: an endless stream drops its old events (workaround)', async ({ cluster, app, host }) => {
  const main = workflow('main', async (ctx, round: number) => {
    await ctx.step('tick', ({ write }) => write(round))
    if (round === 3) return
    if (round === 2) await ctx.sleep('pause', '1h')
    return ctx.continueAsNew(round + 1)
  })
  await host(main)
  const run = await app.start(main, 0)
  await cluster.skip('2h')
  expect(await chunksOf(run)).toEqual([2, 3])
})
