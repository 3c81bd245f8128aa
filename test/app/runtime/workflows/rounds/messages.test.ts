/** A signal or an update that arrives between two rounds reaches the handler that a loop would have had for it. */
import { describe, expect, it } from 'vitest'
import { type Run, type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { ownerOf, PRODUCTION, type Scenario, withHost, workerOf } from '../fixtures.js'

interface Outcome {
  readonly status: string
  /** What the handlers have received by the end of the second round. */
  readonly received: unknown
  readonly unread: readonly unknown[]
}

/** Calls `send` once the first round has ended, and before the run has got the first turn of the second. */
async function outcomeOf(
  secondRound: (ctx: WorkflowContext<number>) => unknown,
  send: (run: Run, pause: () => Promise<void>) => Promise<void>,
  { isTurnInFlight }: { isTurnInFlight: boolean },
): Promise<Outcome> {
  let pause: () => Promise<void>
  let onSecondRound = () => {}
  const flow = workflow('inbox', { shards: 1 }, async (ctx, round: number): Promise<void> => {
    const received: unknown[] = []
    ctx.publish('received', () => received)
    ctx.onSignal('note', (note) => void received.push(note))
    ctx.onUpdate('ask', (question) => received.push(question))
    if (round === 0) {
      await ctx.step('two pauses', () => pause().then(pause))
      return ctx.continueAsNew(1)
    }
    onSecondRound()
    await secondRound(ctx)
  })
  let outcome!: Outcome
  const play = async ({ app, cluster, addHost }: Scenario) => {
    pause = () => new Promise((resolve) => cluster.clock.setTimer(500, resolve))
    const worker = await addHost([workerOf(flow)])
    const run = await app.start('inbox', 0)
    await pause()
    let heal: (() => unknown) | undefined
    if (isTurnInFlight) onSecondRound = () => (heal ??= worker.partition('apps'))
    else await worker.close()
    await cluster.clock.sleep('1s')
    expect(await run.journal()).toMatchObject({ round: 1, turns: [] })
    await send(run, pause)
    await (heal === undefined ? worker.restart() : heal())
    await cluster.clock.sleep('20s')
    const { status, unreadSignals = [] } = await run.describe()
    outcome = { status, received: await run.query('received'), unread: unreadSignals.map(({ value }) => value) }
  }
  await withHost([ownerOf(flow)], play, PRODUCTION)
  return outcome
}

describe.each([
  ['has no worker', { isTurnInFlight: false }],
  ['has its first turn in flight', { isTurnInFlight: true }],
])('while a round %s,', (_, situation) => {
  const waits = (ctx: WorkflowContext<number>) => ctx.waitForSignal('go')

  it('a signal reaches its handler, although that turn returns', async () => {
    const send = (run: Run) => run.signal('note', 'a')
    expect(await outcomeOf(() => {}, send, situation)).toEqual({ status: 'completed', received: ['a'], unread: [] })
  })

  it('updates that come before a cancel are answered', async () => {
    const answers: Promise<unknown>[] = []
    const send = async (run: Run, pause: () => Promise<void>) => {
      for (const question of ['a', 'b']) {
        answers.push(run.update('ask', question, { timeout: '1m' }).catch(({ code }) => code))
        await pause()
      }
      await run.cancel()
    }
    expect(await outcomeOf(waits, send, situation)).toEqual({ status: 'cancelled', received: ['a', 'b'], unread: [] })
    expect(await Promise.all(answers)).toEqual([1, 2])
  })

  it('a signal that comes before a cancel reaches its handler, even behind one for a wait', async () => {
    const send = async (run: Run) => {
      await run.signal('go', 'a')
      await run.signal('note', 'b')
      await run.cancel()
    }
    expect(await outcomeOf(waits, send, situation)).toEqual({ status: 'cancelled', received: ['b'], unread: ['a'] })
  })
})
