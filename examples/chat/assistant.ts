// What makes this assistant yours: its model, instructions, tools and limits.
import { tool } from 'ai'
import { limit } from 'holdfast/app'
import { z } from 'zod'
import { type Agent, ToolContext } from './durable/loop.js'
import { scriptedModel } from './scripted-model.js'

/** Keep this within your provider's quota. */
export const providerLimit = limit('provider', { concurrency: 20, rate: { count: 300, per: '1m' } })
/** The key is the run's `fairnessKey`, which is its user's tenant. So one guest takes few of the provider's permits. */
export const tenantLimit = limit('per-tenant', { concurrency: 3, rate: { count: 60, per: '1m' }, perKey: true })

/** Stands in for a mail service. Connect a real one only once users log in, or any guest can send spam. */
export const mail = {
  async send({ to }: { to: string; text: string }, { idempotencyKey }: { idempotencyKey: string }): Promise<void> {
    console.log(`mail sent to ${to}, with the key ${idempotencyKey}`)
  },
}

const tools = {
  weather: tool({
    description: 'Tells the weather in a city.',
    inputSchema: z.object({ city: z.string() }),
    execute: async () => ({ celsius: 21, sky: 'clear' }),
  }),
  sendEmail: tool({
    description: 'Sends an email.',
    inputSchema: z.object({ to: z.email(), text: z.string() }),
    contextSchema: ToolContext,
    async execute(email, { context }) {
      // A tool can run twice, as after a crash. The key lets the mail service ignore the repetition.
      await mail.send(email, { idempotencyKey: context.step.idempotencyKey })
      return { sent: true }
    },
  }),
}

export const assistant: Agent<typeof tools> = {
  model: scriptedModel,
  instructions: 'You are a helpful assistant. Answer in plain text, without Markdown.',
  tools,
  toolApproval: { sendEmail: 'user-approval' },
  maxModelCalls: 5,
  maxOutputTokens: 2_000,
  silenceTimeout: '1m',
  limits: [providerLimit, tenantLimit],
}
