import { entity, fn, limit, RejectedError, workflow } from 'holdfast/app'
import { z } from 'zod'
import { type Message, model } from './model.js'
import { needsApproval, ToolCall, tools } from './tools.js'

const provider = limit('provider', { rate: { count: 5, per: '1s' } })
/** The rate bounds what one tenant can cost, and the concurrency leaves the provider's quota to the others. */
const perTenant = limit('per-tenant', { concurrency: 2, rate: { count: 300, per: '1h' }, perKey: true })

export interface TurnInput {
  readonly user: string
  readonly messages: Message[]
}

const schemas = { signals: { approve: z.boolean() }, published: { approval: ToolCall.nullable() } }

/** Answers one question: calls the model and runs its tools, until the model asks for no more. */
export const turn = workflow('turn', schemas, async (ctx, { user, messages }: TurnInput) => {
  const conversation = ctx.call(Conversation, user)

  /** Waits for the staff's answer. It must name the call, so a late or repeated one cannot approve another call. */
  async function askApproval(call: ToolCall) {
    ctx.publish('approval', call)
    const isApproved = await ctx.waitForSignal('approve', { question: call.id, timeout: '1d' })
    ctx.publish('approval', null)
    return isApproved
  }

  try {
    for (let n = 0; n < 20; n++) {
      const reply = await ctx.step(`reply ${n}`, { limit: [provider, perTenant] }, (step) =>
        model.reply(messages, step),
      )
      messages.push(reply)
      await conversation.add(reply)
      if (reply.calls.length === 0) break
      for (const call of reply.calls) {
        const mayRun = !needsApproval(call) || (await askApproval(call))
        const text = mayRun
          ? await ctx.step(call.tool, { subject: call.input }, (step) => tools[call.tool](call.input, step))
          : 'Not approved.'
        // The model gets the whole result, which can be megabytes. The conversation keeps its beginning.
        messages.push({ role: 'tool', callId: call.id, text })
        await conversation.add({ role: 'tool', callId: call.id, text: text.slice(0, 200).toWellFormed() })
      }
    }
  } finally {
    // A turn that is cancelled or fails must free its conversation too.
    await ctx.nonCancellable(() => conversation.finish(ctx.runId))
  }
})

/** Frees the conversation of a turn that ran no `finally` block: it was terminated, or cancelled before it began. */
export const verifyTurn = fn('verify-turn', { retention: '1h' }, async ({ app }, runId: string): Promise<void> => {
  const { status } = await app.getRun('turn', runId).describe()
  if (status === 'running' || status === 'stuck') return
  await app.entity(Conversation, runId.slice(0, runId.lastIndexOf('/'))).finish(runId)
})

/** The last ten turns of a user, whose id has the form `name@tenant`. */
export const Conversation = entity(
  'conversation',
  {
    retention: '1d', // Old turns are personal data, so they go soon.
    initialState: () => ({ turns: [] as Message[][], asked: 0, runId: '' }),
    events: {
      asked(state, { text, runId }: { text: string; runId: string }) {
        state.turns = [...state.turns.slice(-9), [{ role: 'user', text }]]
        state.asked++
        state.runId = runId
      },
      added: (state, message: Message) => state.turns.at(-1)!.push(message),
      finished: (state) => (state.runId = ''),
    },
  },
  {
    schemas: { say: [z.string().min(1).max(2_000)] },
    commands: {
      say(ctx, text: string) {
        if (ctx.state.runId) throw new RejectedError('BUSY')
        ctx.emit('asked', { text, runId: ctx.scopedId(`turn-${ctx.state.asked}`) })
        const input = { user: ctx.id, messages: ctx.state.turns.flat() }
        ctx.send(turn, ctx.state.runId).start(input, { owner: ctx.id, fairnessKey: ctx.id.split('@')[1] })
        ctx.setTimer('verify', '30s')
      },
      add: (ctx, message: Message) => ctx.emit('added', message),
      finish(ctx, runId: string) {
        if (runId !== ctx.state.runId) return
        ctx.cancelTimer('verify')
        // Real models refuse a history in which a call has no result.
        for (const { id } of openCalls(ctx.state.turns.at(-1) ?? []))
          ctx.emit('added', { role: 'tool', callId: id, text: 'Interrupted.' })
        ctx.emit('finished')
      },
    },
    timers: {
      verify(ctx) {
        // A check is safe to repeat, so a time will do as its name. That of a payment must be the same after a restore.
        ctx.send(verifyTurn, ctx.scopedId(`verify-${ctx.nowMs}`)).start(ctx.state.runId)
        ctx.setTimer('verify', '10m')
      },
    },
    views: { chat: (state) => state },
  },
)

function openCalls(messages: readonly Message[]): ToolCall[] {
  const answered = messages.flatMap((message) => (message.role === 'tool' ? message.callId : []))
  const calls = messages.flatMap((message) => (message.role === 'assistant' ? message.calls : []))
  return calls.filter(({ id }) => !answered.includes(id))
}
