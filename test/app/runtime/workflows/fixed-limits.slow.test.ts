/** Another attempt cannot get past a fixed limit, so the run is stuck at once. */
import { expect, it } from 'vitest'
import { fn, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { setAppFormat, upTo } from '../entities/fixtures.js'
import { PRODUCTION, Wallet, withHost } from './fixtures.js'

type Body = (ctx: WorkflowContext<unknown>) => PromiseLike<unknown>

const item = fn('item', (_, __: unknown) => {})
const MiB = 1024 * 1024
const text = (bytes: number) => 'x'.repeat(bytes)
const tooManyItems: Body = (ctx) => ctx.map(item, upTo(10_001))

/** Returns the status of a run, a moment after its start. */
async function outcomeOf(body: Body, format = 10): Promise<{ status: string; error: string | undefined }> {
  const flow = workflow('flow', { shards: 1 }, async (ctx: WorkflowContext<unknown>) => await body(ctx))
  let outcome!: Awaited<ReturnType<typeof outcomeOf>>
  await withHost(
    [flow, item, Wallet],
    async ({ app, cluster }) => {
      await setAppFormat(cluster, format)
      const run = await app.start(flow)
      await cluster.clock.sleep('10s')
      const { status, stuckOn } = await run.describe()
      outcome = { status, error: stuckOn?.error }
    },
    PRODUCTION,
  )
  return outcome
}

it.each<[string, Body, RegExp]>([
  ['the items of a map', tooManyItems, /at most 10000 items/],
  ['open steps', (ctx) => Promise.all(upTo(1_001).map(() => ctx.sleep('s', '1h'))), /1001 open steps/],
  ['the steps of a round', (ctx) => Promise.all(upTo(10_001).map(() => ctx.sleep('s', '1h'))), /limit of 10000 steps/],
  [
    'the concurrency of maps',
    (ctx) => Promise.all(upTo(11).map(() => ctx.map(item, [1], { concurrency: 1_000 }))),
    /total concurrency/,
  ],
  ['the concurrency of a map', (ctx) => ctx.map(item, [1], { concurrency: 1_001 }), /at most 1000/],
  ['the arguments of a command', (ctx) => ctx.call(Wallet, 'w').add(text(MiB) as never), /ctx.send take at most/],
  ['the input of a child', (ctx) => ctx.child(item, text(129 * MiB)), /but the limit is/],
  ['the result', async () => text(129 * MiB), /but the limit is/],
  ['the input of the next round', async (ctx) => ctx.continueAsNew(text(129 * MiB)), /but the limit is/],
  ['a published value', async (ctx) => ctx.publish('big', text(100_000)), /at most|the limit is/],
  ['published names', async (ctx) => upTo(101).map((n) => ctx.publish(`name-${n}`, n)), /101 values/],
])('the limit on %s makes a run stuck at once', async (_, body, error) => {
  expect(await outcomeOf(body)).toEqual({ status: 'stuck', error: expect.stringMatching(error) })
})

it.each<[string, Body, number]>([
  ['a bug, which a deploy may fix', (ctx) => ctx.map(item, undefined as never), 10],
  ['a limit in a run that 0.8.0 began', tooManyItems, 9],
])('%s is still retried', async (_, body, format) => {
  expect(await outcomeOf(body, format)).toMatchObject({ status: 'running' })
})
