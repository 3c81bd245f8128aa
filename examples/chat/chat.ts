// A conversation, and the run that answers one of its questions.
import { type EntityContext, entity, RejectedError, workflow } from 'holdfast/app'
import { z } from 'zod'
import { assistant } from './assistant.js'
import { runAgent } from './durable/loop.js'
import { byteSizeOf, finishAnswer } from './durable/message.js'
import { type ChatMessage, type Ending, hasApprovedCall } from './durable/stream.js'
import { tenantOf } from './login.js'

/** Every model call pays for the whole conversation, so this also bounds the cost of a question. */
export const HISTORY_BYTES_MAX = 100_000

/** A chat's id has the form `USER:NAME`. */
export const userOf = (chatId: string) => chatId.split(':')[0]!

interface AnswerInput {
  readonly chatId: string
  readonly user: string
  readonly messages: ChatMessage[]
}

const signals = { approve: z.boolean(), stop: z.undefined() }

export const answer = workflow(
  'answer',
  { signals, onFailure: 'fail', retention: '1d' },
  async (ctx, { chatId, ...question }: AnswerInput): Promise<void> => {
    let ending: Ending = 'failed'
    try {
      ending = await ctx.race(
        () => runAgent(ctx, assistant, question),
        () => ctx.waitForSignal('stop').then((): Ending => 'stopped'),
      )
    } finally {
      await ctx.nonCancellable(async () => {
        const message = await ctx.step('finish', (step) => finishAnswer(ending, step))
        await ctx.call(Chat, chatId).finish(message)
      })
    }
  },
)

const initialState = () => ({ user: '', title: '', askedAt: 0, messages: [] as ChatMessage[], turn: 0, runId: '' })
type State = ReturnType<typeof initialState>

interface Question {
  readonly id: string
  readonly text: string
  /** The question's place in the conversation. It replaces the messages from there on. */
  readonly index: number
}

const events = {
  asked(state: State, { id, text, index, ...turn }: Question & { user: string; runId: string; atMs: number }) {
    state.messages.splice(index)
    state.messages.push({ id, role: 'user', parts: [{ type: 'text', text }] })
    state.title ||= text.slice(0, 60).toWellFormed()
    state.user = turn.user
    state.askedAt = turn.atMs
    state.runId = turn.runId
    state.turn++
  },
  answered(state: State, message: ChatMessage) {
    state.messages.push(message)
    state.runId = ''
  },
}

function startTurn(ctx: EntityContext<State, typeof events>, question: Question): { turn: number; runId: string } {
  if (ctx.state.runId) throw new RejectedError('BUSY')
  const user = userOf(ctx.id)
  const runId = ctx.scopedId(`turn-${ctx.state.turn}`)
  ctx.emit('asked', { ...question, user, runId, atMs: ctx.nowMs })
  const messages = ctx.state.messages as ChatMessage[]
  // A rejection also undoes the event.
  if (byteSizeOf(messages) > HISTORY_BYTES_MAX) throw new RejectedError('CHAT_FULL')
  ctx.send(answer, runId).start({ chatId: ctx.id, user, messages }, { owner: user, fairnessKey: tenantOf(user) })
  return { turn: ctx.state.turn, runId }
}

const MessageId = z.string().regex(/^[\w-]{1,64}$/)

/** A conversation. It answers one question at a time. */
export const Chat = entity(
  'chat',
  {
    retention: '1d', // The state has all messages, so old events are only copies of personal data.
    initialState,
    events,
    indexes: { byUser: { on: ['user', 'askedAt'], include: ['title'] } },
  },
  {
    createdBy: ['ask'],
    schemas: { ask: [MessageId, z.string().trim().min(1).max(8_000)], regenerate: [MessageId] },
    commands: {
      ask: (ctx, id: string, text: string) => startTurn(ctx, { id, text, index: ctx.state.messages.length }),
      regenerate(ctx, id: string) {
        const index = ctx.state.messages.findLastIndex((message) => message.id === id && message.role === 'user')
        const part = ctx.state.messages[index]?.parts[0]
        if (part?.type !== 'text') throw new RejectedError('NO_SUCH_QUESTION')
        const replaced = ctx.state.messages.slice(index) as ChatMessage[]
        if (replaced.some(hasApprovedCall)) throw new RejectedError('HAS_APPROVED_CALL')
        return startTurn(ctx, { id, text: part.text, index })
      },
      // Unlike a cancel, a signal lets even a run that has not yet begun store its answer.
      stop(ctx): void {
        if (ctx.state.runId) ctx.send(answer, ctx.state.runId).signal('stop')
      },
      finish(ctx, message: ChatMessage): void {
        if (message.id === ctx.state.runId) ctx.emit('answered', message)
      },
    },
    // If a run rejects the stop but has not called `finish`, it never will: an operator has terminated it, for example.
    onRejected(ctx, { to }, error) {
      if (error.code !== 'FINISHED' && error.code !== 'NOT_FOUND') throw error
      if (to !== ctx.state.runId) return
      ctx.emit('answered', { id: to, role: 'assistant', metadata: { status: 'failed' }, parts: [] })
    },
    views: { page: ({ messages, turn, runId }) => ({ messages, turn, runId }) },
  },
)
