import { describe, expect, it, vi } from 'vitest'
import * as agent from '../../examples/agent/agent.js'
import { model } from '../../examples/agent/model.js'
import { tools } from '../../examples/agent/tools.js'
import { simulate } from '../../src/testing/index.js'

const COMPLAINT = 'Order 1042 arrived broken'

async function start() {
  const cluster = simulate({ seed: 1, nodes: 1 })
  vi.restoreAllMocks()
  vi.spyOn(model, 'pause').mockImplementation(() => cluster.clock.sleep(20))
  const refund = vi.spyOn(tools, 'refund')
  const host = await cluster.run(() => cluster.host({ name: 'agent', modules: [agent] }))
  const app = await cluster.run(() => cluster.app({ name: 'agent', timeout: '1m' }))
  const conversationOf = (user: string) => app.entity(agent.Conversation, user)
  async function until(user: string, condition: 'asks' | 'is done') {
    for (;;) {
      const chat = await conversationOf(user).query('chat')
      const call = chat.runId ? await app.getRun(agent.turn, chat.runId).query('approval') : null
      if (condition === 'asks' ? call : !chat.runId) return { ...chat, approvalId: call?.id }
      await cluster.clock.sleep(100)
    }
  }
  const approve = (question: string | undefined, isApproved: boolean) =>
    app.getRun(agent.turn, 'ann@acme/conversation:turn-0~1').signal('approve', isApproved, { question })
  return { cluster, app, host, refund, conversationOf, until, approve }
}

describe('the support agent', () => {
  it.each([
    { isApproved: true, refunds: 1, answer: /^Done/ },
    { isApproved: false, refunds: 0, answer: /not refunded/ },
  ])(
    'survives restarts, and refunds once or not at all (approved: $isApproved)',
    async ({ isApproved, ...expected }) => {
      const { cluster, host, refund, conversationOf, until, approve } = await start()
      await cluster.run(async () => {
        const ann = conversationOf('ann@acme')
        await ann.say(COMPLAINT)
        const { approvalId, turns } = await until('ann@acme', 'asks')
        expect(turns[0]!.at(-1)!.text).toMatch(/all 2.0 MB .* dropped at the depot/)
        await host.restart()
        await approve(approvalId, isApproved)
        await cluster.clock.sleep(200)
        await host.restart()
        const [messages] = (await until('ann@acme', 'is done')).turns
        expect(messages!.map(({ role }) => role).join(' ')).toBe('user assistant tool tool assistant tool assistant')
        expect(messages!.at(-1)!.text).toMatch(expected.answer)
        expect(refund).toHaveBeenCalledTimes(expected.refunds)
      })
      await cluster.verify()
    },
  )

  it('takes one question at a time, and an approval only for the call that waits for it', async () => {
    const { cluster, conversationOf, until, approve } = await start()
    await cluster.run(async () => {
      const ann = conversationOf('ann@acme')
      await ann.say(COMPLAINT)
      await expect(ann.say('Hello?')).rejects.toMatchObject({ code: 'BUSY' })
      const { approvalId } = await until('ann@acme', 'asks')
      await expect(approve('another', true)).rejects.toMatchObject({ code: 'NOT_WAITING' })
      await approve(approvalId, false)
      await expect(approve(approvalId, true)).rejects.toMatchObject({ code: 'NOT_WAITING' })
    })
  })

  it.each<[string, number, number, string]>([
    ['at its start', 0, 35_000, 'user'],
    ['in mid-reply', 300, 5_000, 'user'],
    ['while it waits for an approval', 10_000, 1_000, 'tool'],
  ])('takes the next question after a turn was cancelled %s', async (_, delayMs, freedWithinMs, lastRole) => {
    const { cluster, app, conversationOf } = await start()
    await cluster.run(async () => {
      const ann = conversationOf('ann@acme')
      await ann.say(COMPLAINT)
      await cluster.clock.sleep(delayMs)
      const run = app.getRun(agent.turn, 'ann@acme/conversation:turn-0~1')
      // The run exists only once the conversation's message has arrived.
      const cancel = (): Promise<unknown> =>
        run.cancel().catch((error) => (error.code === 'NOT_FOUND' ? cancel() : Promise.reject(error)))
      await cancel()
      await cluster.clock.sleep(freedWithinMs)
      await ann.say('Hello?')
      expect((await ann.query('chat')).turns[0]!.at(-1)!.role).toBe(lastRole)
    })
  })

  it('calls the model 300 times an hour for one tenant, and answers another meanwhile', async () => {
    const { cluster, conversationOf, until } = await start()
    const reply = vi.spyOn(model, 'reply').mockResolvedValue({ role: 'assistant', text: 'Hello', calls: [] })
    const askAndWait = async () => {
      await Promise.all(Array.from({ length: 320 }, (_, n) => conversationOf(`${n}@flood`).say('Hello')))
      await cluster.clock.sleep('2m')
      expect(reply).toHaveBeenCalledTimes(300)

      await conversationOf('ann@acme').say('Hello')
      await until('ann@acme', 'is done')
      expect(reply).toHaveBeenCalledTimes(301)
    }
    await cluster.run(askAndWait, { timeout: '130s' })
  })

  it('calls the model five times a second in all, and twice at once for a tenant', async () => {
    const { cluster, conversationOf, until } = await start()
    const calls: { tenant: string; startMs: number; endMs: number }[] = []
    vi.spyOn(model, 'reply').mockImplementation(async ([question]) => {
      const startMs = cluster.clock.nowMs()
      await cluster.clock.sleep(1_500)
      calls.push({ tenant: question!.text, startMs, endMs: cluster.clock.nowMs() })
      return { role: 'assistant', text: 'Hello', calls: [] }
    })
    await cluster.run(async () => {
      const users = ['a', 'b', 'c', 'd'].flatMap((tenant) =>
        [1, 2, 3, 4].map((n) => [`${n}@${tenant}`, tenant] as const),
      )
      await Promise.all(users.map(([user, tenant]) => conversationOf(user).say(tenant)))
      for (const [user] of users) await until(user, 'is done')
    })
    type Call = (typeof calls)[number]
    const most = (isCounted: (a: Call, b: Call) => boolean) =>
      Math.max(...calls.map((a) => calls.filter((b) => b.startMs <= a.startMs && isCounted(a, b)).length))
    expect(calls).toHaveLength(16)
    expect(most((a, b) => a.startMs - b.startMs < 1_000)).toBe(5)
    expect(most((a, b) => a.tenant === b.tenant && b.endMs > a.startMs)).toBe(2)
  })
})
