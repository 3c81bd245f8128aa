import { expect, it } from 'vitest'
import { task, workflow } from '../../../../src/app/index.js'
import { withHost } from './fixtures.js'

it('a function starts no step after its cancellation, even if a step ends at the same moment', async () => {
  let onStep = (): Promise<void> => Promise.resolve()
  const undoFirst = task('undo-first', () => {})
  const racing = workflow('racing', { shards: 1 }, async (ctx) => {
    // A run waits for its running steps only if it has something to undo.
    await ctx.step('first', () => onStep()).compensate((undo) => undo.run(undoFirst))
    await ctx.sleep('next', '1h')
  })
  await withHost([racing, undoFirst], async ({ app, cluster }) => {
    let races = 0
    // The step ends at each moment between the sending of the cancellation and its arrival at the worker.
    for (let tenths = 0; tenths < 50; tenths++) {
      const run = app.getRun(racing, `run-${tenths}`)
      onStep = () => {
        void run.cancel()
        return cluster.clock.sleep(tenths / 10)
      }
      await app.start(racing, undefined, { id: run.id })
      await expect(run.result()).rejects.toMatchObject({ code: 'CANCELLED' })
      const types = (await run.history()).map(({ type }) => type)
      const afterCancel = types.slice(types.indexOf('cancelRequested'))
      const changes = (await run.history()).slice(-afterCancel.length).flatMap((event) => event.changes.next ?? [])
      expect(changes).not.toContain('pending')
      if (afterCancel.includes('completed')) races++
    }
    expect(races).toBeGreaterThan(0)
  })
})
