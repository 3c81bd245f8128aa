// These tests run a whole cluster on virtual time, so a crash takes a moment.
import { RejectedError } from 'holdfast/app'
import { simulate, testEntity } from 'holdfast-server/testing'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { z } from 'zod'
import * as definitions from './app.js'
import { assistant, mail } from './assistant.js'
import { answer, Chat, HISTORY_BYTES_MAX } from './chat.js'
import { type ChatMessage, toChunkStream } from './durable/stream.js'
import { QUESTIONS_PER_DAY, Quota } from './quota.js'
import { INTRODUCTION, pace, scriptedModel } from './scripted-model.js'

// The tests must not call a model that costs money, whichever one the app uses.
Object.assign(assistant, { model: scriptedModel })
vi.setConfig({ testTimeout: 60_000 })
afterEach(() => {
  vi.restoreAllMocks()
  delete assistant.tools.weather.toModelOutput
})

const textOf = ({ parts }: ChatMessage) => parts.map((part) => (part.type === 'text' ? part.text : '')).join('')

/** Replaces parts of what the scripted model streams. */
function rewriteReplies(rewrite: (part: { type: string }) => object[]): void {
  const { doStream } = scriptedModel
  vi.spyOn(scriptedModel, 'doStream').mockImplementation(async (options) => {
    const rewriting = new TransformStream({
      transform(part, controller) {
        for (const each of rewrite(part)) controller.enqueue(each)
      },
    })
    return { stream: (await doStream(options)).stream.pipeThrough(rewriting) }
  })
}

/** Lets the weather tool return this result, and show the model only a text. */
function summarizeWeather<Result>(result: Result, summarize: (result: Result) => string): void {
  const { weather } = assistant.tools
  vi.spyOn(weather, 'execute').mockResolvedValue(result as never)
  weather.toModelOutput = ({ output }) => ({ type: 'text', value: summarize(output as Result) })
}

async function openApp(cluster: ReturnType<typeof simulate>) {
  const host = await cluster.host({ name: 'chat', modules: [definitions] })
  const app = await cluster.app({ name: 'chat', timeout: '1m' })
  const chat = app.entity(Chat, 'ann@acme:first')

  /** Waits until the open answer is stored. */
  async function storedAnswer(): Promise<ChatMessage> {
    for await (const { value } of chat.watch('page')) {
      if (value?.runId === '') return value.messages.at(-1) as ChatMessage
    }
    throw new Error('the watch has ended')
  }

  /** Waits until a run asks for an approval, and returns the approval's id. */
  async function approvalOf(runId: string): Promise<string> {
    for await (const chunk of toChunkStream(runId, app.getRun(answer, runId).output())) {
      if (chunk.type === 'tool-approval-request') return chunk.approvalId
    }
    throw new Error('the run has asked for no approval')
  }

  return { host, app, clock: cluster.clock, chat, storedAnswer, approvalOf }
}

async function inSimulation(test: (world: Awaited<ReturnType<typeof openApp>>) => Promise<void>): Promise<void> {
  const cluster = simulate({ seed: 1, nodes: 1 })
  vi.spyOn(pace, 'word').mockImplementation(() => cluster.clock.sleep('100ms'))
  await cluster.run(async () => test(await openApp(cluster)), { timeout: '10m' })
  await cluster.verify()
}

describe('an answer', () => {
  it('has no text twice after a crash in mid-sentence', () =>
    inSimulation(async ({ host, clock, chat, storedAnswer }) => {
      const modelCalls = vi.spyOn(scriptedModel, 'doStream')
      await chat.ask('q1', 'Hello')
      await clock.sleep('2s')
      host.crash()
      await host.restart()
      expect(textOf(await storedAnswer())).toBe(INTRODUCTION)
      expect(modelCalls).toHaveBeenCalledTimes(2)
    }))

  it('keeps an emoji that the provider sends in two halves', () =>
    inSimulation(async ({ chat, storedAnswer }) => {
      const halves = '😀'.split('').map((delta) => ({ type: 'text-delta', id: 'text', delta }))
      rewriteReplies((part) => (part.type === 'text-end' ? [...halves, part] : [part]))
      await chat.ask('q1', 'Hello')
      expect(textOf(await storedAnswer())).toBe(`${INTRODUCTION}😀`)
    }))

  it('ends after a deploy that allows fewer model calls than it has made', () =>
    inSimulation(async ({ host, app, chat, storedAnswer, approvalOf }) => {
      const email = { toolName: 'sendEmail', input: '{"to":"bob@example.com","text":"Hello"}' }
      let replies = 0
      rewriteReplies((part) => {
        if (part.type !== 'finish') return [part]
        replies++
        return replies === 2 ? [{ type: 'tool-call', toolCallId: 'second', ...email }, part] : [part]
      })
      const { runId } = await chat.ask('q1', 'The weather?')
      const question = await approvalOf(runId)
      host.crash()
      vi.spyOn(assistant, 'maxModelCalls', 'get').mockReturnValue(1)
      await host.restart()
      await app.getRun(answer, runId).signal('approve', false, { question })
      expect((await storedAnswer()).metadata).toEqual({ status: 'completed' })
    }))

  it('keeps its text so far when it is stopped', () =>
    inSimulation(async ({ clock, chat, storedAnswer }) => {
      await chat.ask('q1', 'Hello')
      await clock.sleep('2s')
      await chat.stop()
      const stopped = await storedAnswer()
      expect(stopped.metadata).toEqual({ status: 'stopped' })
      expect(textOf(stopped)).toMatch(/^I am a scripted model/)
      expect(textOf(stopped).length).toBeLessThan(INTRODUCTION.length)
    }))

  it('can be stopped before it has begun, and then regenerated', () =>
    inSimulation(async ({ chat, storedAnswer }) => {
      await Promise.all([chat.ask('q1', 'Hello'), chat.stop(), chat.stop()])
      expect((await storedAnswer()).metadata).toEqual({ status: 'stopped' })
      await chat.regenerate('q1')
      expect(textOf(await storedAnswer())).toBe(INTRODUCTION)
      expect((await chat.query('page')).messages).toHaveLength(2)
    }))

  it('that an operator has terminated frees its chat at the next stop', () =>
    inSimulation(async ({ app, chat, storedAnswer }) => {
      const { runId } = await chat.ask('q1', 'Hello')
      await app.getRun(answer, runId).terminate()
      await chat.stop()
      expect((await storedAnswer()).metadata).toEqual({ status: 'failed' })
    }))
})

describe('a tool call', () => {
  it.each([
    { approved: true, mails: 1 },
    { approved: false, mails: 0 },
  ])('waits through a crash, and sends $mails mails if approved is $approved', ({ approved, mails }) =>
    inSimulation(async ({ host, app, chat, storedAnswer, approvalOf }) => {
      const send = vi.spyOn(mail, 'send').mockResolvedValue()
      const { runId } = await chat.ask('q1', 'Send an email about the weather')
      const question = await approvalOf(runId)
      host.crash()
      await host.restart()
      expect(send).not.toHaveBeenCalled()
      await app.getRun(answer, runId).signal('approve', approved, { question })
      expect((await storedAnswer()).metadata).toEqual({ status: 'completed' })
      expect(send).toHaveBeenCalledTimes(mails)
    }),
  )

  it('that fails does not fail the answer', () =>
    inSimulation(async ({ app, chat, storedAnswer, approvalOf }) => {
      vi.spyOn(mail, 'send').mockRejectedValue(new Error('the mail server is down'))
      const { runId } = await chat.ask('q1', 'Send an email')
      await app.getRun(answer, runId).signal('approve', true, { question: await approvalOf(runId) })
      expect(await storedAnswer()).toMatchObject({
        metadata: { status: 'completed' },
        parts: expect.arrayContaining([
          expect.objectContaining({ errorText: 'The tool has failed, but may have had its effect.' }),
        ]),
      })
    }))

  it('that throws a RejectedError runs once, and shows its code', () =>
    inSimulation(async ({ chat, storedAnswer }) => {
      const execute = vi.spyOn(assistant.tools.weather, 'execute').mockRejectedValue(new RejectedError('NO_SUCH_CITY'))
      await chat.ask('q1', 'The weather?')
      const errorText = 'The tool has refused: NO_SUCH_CITY'
      expect((await storedAnswer()).parts).toContainEqual(expect.objectContaining({ errorText }))
      expect(execute).toHaveBeenCalledOnce()
    }))

  it.each([
    { what: 'drops a field', written: { cents: 5 }, cc: z.object({ amount: z.int().default(40) }), mails: 0 },
    { what: 'drops a field in a list', written: [{ cents: 5 }], cc: z.array(z.object({})), mails: 0 },
    { what: 'adds a default', written: {}, cc: z.object({ amount: z.int().default(40) }), mails: 1 },
    { what: 'makes a Set', written: ['ann'], cc: z.array(z.string()).transform((all) => new Set(all)), mails: 1 },
  ])('that is approved sends $mails mails if its schema $what', ({ written, cc, mails }) =>
    inSimulation(async ({ app, chat, storedAnswer, approvalOf }) => {
      const send = vi.spyOn(mail, 'send').mockResolvedValue()
      vi.spyOn(assistant.tools.sendEmail, 'inputSchema', 'get').mockReturnValue(z.object({ cc }) as never)
      const input = JSON.stringify({ cc: written })
      rewriteReplies((part) => [part.type === 'tool-call' ? { ...part, input } : part])
      const { runId } = await chat.ask('q1', 'Send an email')
      await app.getRun(answer, runId).signal('approve', true, { question: await approvalOf(runId) })
      await storedAnswer()
      expect(send).toHaveBeenCalledTimes(mails)
    }),
  )

  it.each(['length', 'content-filter'])('does not run if its reply has ended with %s', (unified) =>
    inSimulation(async ({ chat, storedAnswer }) => {
      const execute = vi.spyOn(assistant.tools.weather, 'execute')
      rewriteReplies((part) => [part.type === 'finish' ? { ...part, finishReason: { unified } } : part])
      await chat.ask('q1', 'The weather?')
      expect((await storedAnswer()).metadata).toEqual({ status: 'truncated' })
      expect(execute).not.toHaveBeenCalled()
    }),
  )

  it('gets the value that its schema makes of the input', () =>
    inSimulation(async ({ chat, storedAnswer }) => {
      const execute = vi.spyOn(assistant.tools.weather, 'execute')
      const schema = z.object({ city: z.string().transform((city) => new Set([city])) })
      vi.spyOn(assistant.tools.weather, 'inputSchema', 'get').mockReturnValue(schema as never)
      await chat.ask('q1', 'The weather?')
      expect((await storedAnswer()).metadata).toEqual({ status: 'completed' })
      expect(execute).toHaveBeenCalledExactlyOnceWith({ city: new Set(['Oslo']) }, expect.anything())
    }))

  it.each([
    {
      change: 'changed its schema',
      sendEmail: { ...assistant.tools.sendEmail, inputSchema: z.object({ recipient: z.email() }) },
      errorText: 'The tool no longer accepts this input.',
    },
    {
      change: 'renamed an optional field',
      sendEmail: {
        ...assistant.tools.sendEmail,
        inputSchema: z.object({ to: z.email(), body: z.string().optional() }),
      },
      errorText: 'The tool does not accept the field text.',
    },
    { change: 'removed its tool', sendEmail: undefined, errorText: 'The tool no longer exists.' },
  ])('does not run if a deploy has $change before the approval', ({ sendEmail, errorText }) =>
    inSimulation(async ({ host, app, chat, storedAnswer, approvalOf }) => {
      const send = vi.spyOn(mail, 'send').mockResolvedValue()
      const { runId } = await chat.ask('q1', 'Send an email')
      const question = await approvalOf(runId)
      host.crash()
      vi.spyOn(assistant, 'tools', 'get').mockReturnValue((sendEmail ? { sendEmail } : {}) as never)
      await host.restart()
      await app.getRun(answer, runId).signal('approve', true, { question })
      expect((await storedAnswer()).parts).toContainEqual(expect.objectContaining({ errorText }))
      expect(send).not.toHaveBeenCalled()
    }),
  )

  it('does not run if another call of its reply has the same id', () =>
    inSimulation(async ({ chat, storedAnswer }) => {
      const execute = vi.spyOn(assistant.tools.weather, 'execute')
      rewriteReplies((part) => (part.type === 'tool-call' ? [part, part] : [part]))
      await chat.ask('q1', 'The weather?')
      expect((await storedAnswer()).metadata).toEqual({ status: 'failed' })
      expect(execute).not.toHaveBeenCalled()
    }))

  it('of a generator has its last value as the result', () =>
    inSimulation(async ({ chat, storedAnswer }) => {
      vi.spyOn(assistant.tools.weather, 'execute').mockImplementation(async function* () {
        yield { celsius: 0, sky: 'unknown' }
        yield { celsius: 5, sky: 'grey' }
      })
      await chat.ask('q1', 'The weather?')
      const output = { celsius: 5, sky: 'grey' }
      expect((await storedAnswer()).parts).toContainEqual(expect.objectContaining({ output }))
    }))

  it.each([
    ['is larger than a chunk', 'x'.repeat(100_000)],
    ['has the key __proto__', JSON.parse('{"__proto__":1}')],
    ['is nested 200 levels deep', JSON.parse('['.repeat(200) + ']'.repeat(200))],
    ['has half an emoji', '😀'.slice(0, 1)],
    ['has half an emoji as a key', { ['😀'.slice(0, 1)]: 1 }],
  ])('whose result %s does not fail the answer', (_, sky) =>
    inSimulation(async ({ chat, storedAnswer }) => {
      vi.spyOn(assistant.tools.weather, 'execute').mockResolvedValue({ celsius: 21, sky })
      await chat.ask('q1', 'The weather?')
      expect(textOf(await storedAnswer())).toContain('That is done.')
    }),
  )

  it.each([
    ['has a bigint', () => summarizeWeather({ id: 1n }, () => 'clear')],
    ['makes toModelOutput throw', () => summarizeWeather('not JSON', JSON.parse)],
  ])('whose result %s runs once, and does not count as failed', (_, prepare) =>
    inSimulation(async ({ chat, storedAnswer }) => {
      prepare()
      await chat.ask('q1', 'The weather?')
      expect((await storedAnswer()).parts).toContainEqual(expect.objectContaining({ state: 'output-available' }))
      expect(assistant.tools.weather.execute).toHaveBeenCalledOnce()
    }),
  )

  it('can show the model an image', () =>
    inSimulation(async ({ chat, storedAnswer }) => {
      const modelCalls = vi.spyOn(scriptedModel, 'doStream')
      const image = { type: 'file', mediaType: 'image/png', data: { type: 'data', data: Buffer.from('map') } } as const
      assistant.tools.weather.toModelOutput = () => ({ type: 'content', value: [image] })
      await chat.ask('q1', 'The weather?')
      await storedAnswer()
      expect(JSON.stringify(modelCalls.mock.lastCall![0].prompt)).toContain(btoa('map'))
    }))

  it('whose toModelOutput cuts an emoji in half does not make the run stuck', () =>
    inSimulation(async ({ chat, storedAnswer }) => {
      summarizeWeather('🌧', (sky) => sky.slice(0, 1))
      await chat.ask('q1', 'The weather?')
      expect((await storedAnswer()).metadata).toEqual({ status: 'completed' })
    }))

  it.each([
    ['was too large to keep', () => summarizeWeather({ sky: 'grey', map: 'x'.repeat(20_000) }, ({ sky }) => sky)],
    ['has lost its Date', () => summarizeWeather({ at: new Date(0) }, ({ at }) => at.toISOString())],
  ])('whose toModelOutput cannot take a stored result that %s does not fail later questions', (_, prepare) =>
    inSimulation(async ({ chat, storedAnswer }) => {
      prepare()
      await chat.ask('q1', 'The weather?')
      await storedAnswer()
      const modelCalls = vi.spyOn(scriptedModel, 'doStream')
      await chat.ask('q2', 'Hello')
      expect((await storedAnswer()).metadata).toEqual({ status: 'completed' })
      expect(JSON.stringify(modelCalls.mock.lastCall![0].prompt)).toContain('its result could not be kept')
    }),
  )

  it.each([96, 200])('whose input is nested %i levels deep fails the answer, and frees the chat', (levels) =>
    inSimulation(async ({ chat, storedAnswer }) => {
      const input = `{"city":"Oslo","extra":${'['.repeat(levels)}${']'.repeat(levels)}}`
      const call = [
        { type: 'tool-input-start', id: 'deep', toolName: 'weather' },
        { type: 'tool-input-delta', id: 'deep', delta: input },
        { type: 'tool-call', toolCallId: 'deep', toolName: 'weather', input },
      ]
      rewriteReplies((part) => (part.type === 'tool-call' ? call : [part]))
      await chat.ask('q1', 'The weather?')
      expect((await storedAnswer()).metadata).toEqual({ status: 'failed' })
    }),
  )

  it('that is stopped before its approval leaves a history that the model accepts', () =>
    inSimulation(async ({ chat, storedAnswer, approvalOf }) => {
      await approvalOf((await chat.ask('q1', 'Send an email')).runId)
      await chat.stop()
      await storedAnswer()
      await chat.ask('q2', 'And the weather?')
      expect((await storedAnswer()).metadata).toEqual({ status: 'completed' })
    }))
})

describe('regenerating', () => {
  it.each(['has run', 'has failed', 'was stopped'])('is refused if it would erase an approved call that %s', (end) =>
    inSimulation(async ({ app, clock, chat, storedAnswer, approvalOf }) => {
      vi.spyOn(mail, 'send').mockImplementation(async () => {
        if (end === 'has failed') throw new Error('the mail server is down')
        if (end === 'was stopped') await chat.stop().then(() => clock.sleep('1s'))
      })
      await chat.ask('q1', 'The weather?')
      await storedAnswer()
      const { runId } = await chat.ask('q2', 'Send an email')
      await app.getRun(answer, runId).signal('approve', true, { question: await approvalOf(runId) })
      await storedAnswer()
      await expect(chat.regenerate('q1')).rejects.toMatchObject({ code: 'HAS_APPROVED_CALL' })
      await expect(chat.regenerate('q2')).rejects.toMatchObject({ code: 'HAS_APPROVED_CALL' })

      await chat.ask('q3', 'And the weather?')
      expect((await storedAnswer()).metadata).toEqual({ status: 'completed' })
      await expect(chat.regenerate('q3')).resolves.toMatchObject({ turn: 4 })
    }),
  )

  it('is allowed after a denial', () =>
    inSimulation(async ({ app, chat, storedAnswer, approvalOf }) => {
      const { runId } = await chat.ask('q1', 'Send an email')
      await app.getRun(answer, runId).signal('approve', false, { question: await approvalOf(runId) })
      await storedAnswer()
      await expect(chat.regenerate('q1')).resolves.toMatchObject({ turn: 2 })
    }))
})

describe('a chat', () => {
  it('answers one question at a time', () => {
    const chat = testEntity(Chat, 'ann@acme:first')
    chat.call.ask('q1', 'Hello')
    expect(() => chat.call.ask('q2', 'Hello')).toThrow('BUSY')
  })

  it('refuses a question once it is full', () => {
    const chat = testEntity(Chat, 'ann@acme:first')
    const { runId } = chat.call.ask('q1', 'Hello')
    chat.call.finish({ id: runId, role: 'assistant', parts: [{ type: 'text', text: 'x'.repeat(HISTORY_BYTES_MAX) }] })
    expect(() => chat.call.ask('q2', 'Hello')).toThrow('CHAT_FULL')
  })
})

describe('a tenant', () => {
  it('does not delay another tenant, however many guests it has', () =>
    inSimulation(async ({ app, clock, chat }) => {
      const guests = Array.from({ length: 60 }, (_, n) => app.entity(Chat, `eve${n}@guests:first`))
      await Promise.all(guests.map((guest) => guest.ask('q1', 'Hello')))
      await chat.ask('q1', 'The weather?')
      await clock.sleep('5s')
      const { messages } = await chat.query('page')
      expect(messages.at(-1)?.metadata).toEqual({ status: 'completed' })
    }))

  it('is refused beyond its quota, until the next day', () => {
    const quota = testEntity(Quota, 'guests')
    for (let n = 0; n < QUESTIONS_PER_DAY; n++) quota.call.spend()
    expect(() => quota.call.spend()).toThrow('QUOTA_EXCEEDED')
    quota.advance('1d')
    expect(() => quota.call.spend()).not.toThrow()
  })
})
