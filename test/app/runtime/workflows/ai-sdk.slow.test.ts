/** The agent loop of the AI SDK runs in the workflow itself, and its model calls and tools are steps. */
import { Readable } from 'node:stream'
import { generateText, stepCountIs, streamText, tool } from 'ai'
import { convertArrayToReadableStream, MockLanguageModelV3 } from 'ai/test'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { descriptionWhen, hasStep, withHost } from './fixtures.js'

const USAGE = {
  inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 1, text: 1, reasoning: 0 },
}
const TOOL_CALL = { type: 'tool-call', toolCallId: 'c1', toolName: 'refund', input: '{"cents":500}' } as const
const ANSWER = { type: 'text', text: 'Refunded.' } as const
const ANSWER_CHUNKS = [
  { type: 'text-start', id: 't' },
  { type: 'text-delta', id: 't', delta: ANSWER.text },
  { type: 'text-end', id: 't' },
] as const

function agentOptions(ctx: WorkflowContext, effects: string[]) {
  const ask = (prompt: readonly { role: string }[]) =>
    ctx.step('model', () => {
      effects.push('model')
      const isDone = prompt.at(-1)?.role === 'tool'
      return {
        isDone,
        usage: USAGE,
        finishReason: { unified: isDone ? 'stop' : 'tool-calls', raw: undefined },
      } as const
    })
  const model = new MockLanguageModelV3({
    async doGenerate({ prompt }) {
      const { isDone, ...ending } = await ask(prompt)
      return { ...ending, content: [isDone ? ANSWER : TOOL_CALL], warnings: [] }
    },
    async doStream({ prompt }) {
      const { isDone, ...ending } = await ask(prompt)
      const chunks = [...(isDone ? ANSWER_CHUNKS : [TOOL_CALL]), { type: 'finish', ...ending } as const]
      return { stream: convertArrayToReadableStream(chunks) }
    },
  })
  const refund = tool({
    inputSchema: z.object({ cents: z.number() }),
    async execute({ cents }) {
      await ctx.waitForSignal('approve')
      return ctx.step('refund', () => effects.push(`refund ${cents}`))
    },
  })
  return { model, tools: { refund }, prompt: 'Refund my order', stopWhen: stepCountIs(3) }
}

it.each<[string, (options: ReturnType<typeof agentOptions>) => PromiseLike<string>]>([
  ['generateText', async (options) => (await generateText(options)).text],
  ['streamText', (options) => streamText(options).text],
])('%s runs each model call and tool once, across a restart', async (_, answer) => {
  const effects: string[] = []
  const agent = workflow('agent', async (ctx) => answer(agentOptions(ctx, effects)))
  await withHost([agent], async ({ app, cluster, hosts }) => {
    const run = await app.start(agent, undefined)
    await descriptionWhen(cluster, run, (graph) => graph.status === 'stuck' || hasStep('approve')(graph))
    await hosts[0]!.restart()
    await run.signal('approve')
    expect(await run.result()).toBe(ANSWER.text)
    expect(effects).toEqual(['model', 'refund 500', 'model'])
    expect(hosts[0]!.logs).not.toContainEqual(expect.stringContaining('outside a step'))
  })
})

it('concurrent turns each outlast their own ticks and streams', async () => {
  const ticking = workflow('ticking', async (ctx, ticks: number) => {
    for (let tick = 0; tick < ticks; tick++) await new Promise((resolve) => process.nextTick(resolve))
    let sum = 0
    for await (const item of Readable.from([ticks, 1])) sum += await ctx.step('item', (): number => item)
    return sum
  })
  await withHost([ticking], async ({ app }) => {
    expect(await Promise.all([0, 1, 200].map((ticks) => app.invoke(ticking, ticks)))).toEqual([1, 2, 201])
  })
})
