import { describe, expect, it } from 'vitest'
import { task, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { withHost } from './fixtures.js'

const echo = task('echo', (_, value: number) => value)
const CRASHES_MAX = 10

describe('a workflow function that crashes its host outside its steps', () => {
  it.each<[string, (ctx: WorkflowContext) => Promise<unknown>]>([
    ['at its start', async () => {}],
    ['after a timer', (ctx) => ctx.sleep('nap', '1m')],
    ['after a task', (ctx) => ctx.run(echo, 1)],
    ['after an inline step', (ctx) => ctx.step('inline', () => 1)],
  ])('%s becomes stuck, and crashes no further host', (_, prefix) => {
    let crashHost = () => {}
    const crashing = workflow('crashing', { shards: 1 }, async (ctx, _input: null) => {
      await prefix(ctx)
      crashHost()
    })
    return withHost([crashing, echo], async ({ app, cluster, hosts }) => {
      let crashes = 0
      let restarts = 0
      crashHost = () => {
        crashes = restarts + 1
        hosts[0]!.crash()
      }
      const started = app.start(crashing, null, { id: 'run' })

      for (let second = 0; second < 300; second++) {
        await cluster.clock.sleep('1s')
        if (restarts === crashes) continue
        restarts++
        await hosts[0]!.restart()
      }

      expect(crashes).toBeLessThanOrEqual(CRASHES_MAX)
      expect(await (await started).describe()).toMatchObject({ status: 'stuck' })
    })
  })
})
