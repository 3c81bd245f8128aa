import { expect, it } from 'vitest'
import { type TaskContext, task, workflow } from '../../../../../src/app/index.js'
import { descriptionWhen, withHost } from '../fixtures.js'

it.each([
  { kind: 'inline step', signal: 'ignores', outcome: 'returns its value', compensated: 'completed' },
  { kind: 'task', signal: 'ignores', outcome: 'returns its value', compensated: 'completed' },
  { kind: 'inline step', signal: 'reads', outcome: 'rejects', compensated: 'unknown' },
  { kind: 'task', signal: 'reads', outcome: 'rejects', compensated: 'unknown' },
])('a cancelled $kind that $signal its signal and succeeds $outcome', ({ kind, signal, ...expected }) => {
  const seen = { outcome: '', compensated: '' }
  let pause = async () => {}
  async function handler(step: TaskContext): Promise<string> {
    if (signal === 'reads') step.signal.throwIfAborted()
    await pause()
    return 'returns its value'
  }
  const work = task('work', handler)
  const undoWork = task('undo-work', (_, outcome: { status: string }) => {
    seen.compensated = outcome.status
  })
  const order = workflow('order', { shards: 1 }, async (ctx) => {
    const step = kind === 'task' ? ctx.run(work) : ctx.step('work', handler)
    try {
      seen.outcome = await step.compensate((undo) => undo.run(undoWork))
    } catch {
      seen.outcome = 'rejects'
    }
    await ctx.sleep('next', '1s')
  })
  return withHost([order, work, undoWork], async ({ app, cluster }) => {
    pause = () => cluster.clock.sleep('2s')
    const run = await app.start(order)
    await cluster.clock.sleep('1s')
    await run.cancel()
    await descriptionWhen(cluster, run, ({ status }) => status === 'cancelled')
    expect(seen).toEqual(expected)
  })
})
