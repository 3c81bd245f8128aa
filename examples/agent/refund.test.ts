import { simulate } from 'holdfast-server/testing'
import { afterEach, expect, it, vi } from 'vitest'
import * as agent from './agent.js'
import { model } from './model.js'
import { tools } from './tools.js'

afterEach(() => vi.restoreAllMocks())

it('refunds once after an approval, although its host crashes while it waits', async () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  // The simulated cluster runs on virtual time, so the model must not use real timers.
  vi.spyOn(model, 'pause').mockImplementation(() => cluster.clock.sleep('20ms'))
  const refund = vi.spyOn(tools, 'refund')

  await cluster.run(async () => {
    const host = await cluster.host({ name: 'agent', modules: [agent] })
    const app = await cluster.app({ name: 'agent', timeout: '1m' })
    const conversation = app.entity(agent.Conversation, 'ann@acme')
    await conversation.say('Order 1042 arrived broken')
    const { runId } = await conversation.query('chat')
    const turn = app.getRun(agent.turn, runId)
    while (!(await turn.query('approval'))) await cluster.clock.sleep('1s')
    expect(refund).not.toHaveBeenCalled()

    host.crash()
    await host.restart()
    const call = await turn.query('approval')
    await turn.signal('approve', true, { question: call!.id })
    await turn.result()
    expect(refund).toHaveBeenCalledOnce()
  })
  await cluster.verify()
}, 60_000)
