// One call of a model, as the body of a step.
import {
  APICallError,
  asSchema,
  type FinishReason,
  type FlexibleSchema,
  jsonSchema,
  type LanguageModel,
  type ModelMessage,
  StreamProviderError,
  streamText,
  type TextStreamPart,
  type ToolSet,
  toUIMessageStream,
} from 'ai'
import { NonRetryableError, RetryAfter, type TaskContext } from 'holdfast/app'
import { isTooDeep, statusChunk, toStorable } from './message.js'

export interface ModelSettings {
  readonly model: LanguageModel
  readonly instructions: string
  readonly tools: ToolSet
  readonly maxOutputTokens: number
}

/** Writes the reply to the run's output as it arrives. It throws unless the provider has finished the reply. */
export async function callModel(settings: ModelSettings, messages: ModelMessage[], step: TaskContext) {
  step.write(statusChunk('streaming'))
  try {
    return toStorable(await streamReply(settings, messages, step))
  } catch (error) {
    step.signal.throwIfAborted()
    const failure = toStepError(error)
    step.write(statusChunk(failure instanceof RetryAfter ? 'throttled' : 'retrying'))
    throw failure
  }
}

async function streamReply(settings: ModelSettings, messages: ModelMessage[], step: TaskContext) {
  const { model, instructions, tools, maxOutputTokens } = settings
  const result = streamText({
    model,
    instructions,
    messages,
    maxOutputTokens,
    tools: withoutExecution(tools),
    abortSignal: step.signal,
    maxRetries: 0, // The SDK's own retries would bypass the limits.
    onError() {}, // The step throws the error, so the SDK need not log it.
  })

  /** A delta can end inside an emoji. The first half cannot be stored, so it waits for the next delta. */
  let halfEmoji = ''
  // `streamText` throws neither when the provider fails, nor when it is aborted, nor when the response just ends.
  const checked = new TransformStream<TextStreamPart<ToolSet>>({
    transform(part, controller) {
      if (part.type === 'error') throw part.error
      if (part.type === 'abort') throw step.signal.reason
      if (part.type === 'finish' && isCutOff(part)) throw new Error('the response has ended before the reply')
      if (part.type === 'tool-call' && isTooDeep(part.input))
        throw new NonRetryableError('a tool call is nested too deeply')
      if (part.type !== 'text-delta') return controller.enqueue(part)
      const text = halfEmoji + part.text
      halfEmoji = /[\ud800-\udbff]$/.exec(text)?.[0] ?? ''
      controller.enqueue({ ...part, text: text.slice(0, text.length - halfEmoji.length) })
    },
  })
  const stream = result.stream.pipeThrough(checked)
  for await (const chunk of toUIMessageStream({ stream, tools, sendStart: false, sendFinish: false })) {
    step.progress()
    // The loop has written `start-step` already, so that a second attempt does not add another.
    if (chunk.type !== 'start-step') step.write(toStorable(chunk))
  }

  const calls = (await result.toolCalls).filter((call) => !call.providerExecuted)
  // The page would show two such calls as one, and so hide an approval.
  const ids = new Set(calls.map((call) => call.toolCallId))
  if (ids.size < calls.length) throw new Error('two tool calls of the reply have the same id')
  return {
    messages: await result.responseMessages,
    finishReason: await result.finishReason,
    calls: calls.map(({ toolCallId, toolName, input, invalid }) => ({ toolCallId, toolName, input, invalid })),
  }
}

/** A provider that has finished says why. Some packages report a response that just ends as `other`. */
function isCutOff({
  finishReason,
  rawFinishReason,
}: {
  finishReason: FinishReason
  rawFinishReason?: string
}): boolean {
  if (finishReason === 'other') return rawFinishReason === undefined
  return finishReason === 'interrupted' || finishReason === 'error'
}

/** With such tools, the SDK stops after one model call, and leaves the tools to their own steps. */
function withoutExecution(tools: ToolSet): ToolSet {
  const entries = Object.entries(tools).map(([name, { execute, needsApproval, inputSchema, ...tool }]) => [
    name,
    { ...tool, inputSchema: withoutTransforms(inputSchema) },
  ])
  return Object.fromEntries(entries)
}

/** Checks an input, but keeps it as the model wrote it. That is JSON, which can be stored until the tool's step parses it. */
function withoutTransforms(inputSchema: FlexibleSchema) {
  const schema = asSchema(inputSchema)
  return jsonSchema(() => schema.jsonSchema, {
    async validate(value) {
      const parsed = await schema.validate?.(value)
      return parsed?.success === false ? parsed : { success: true, value }
    },
  })
}

/** Tells Holdfast when to try again: as the provider asks, never, or after the usual backoff. */
function toStepError(error: unknown): unknown {
  const pauseMs = APICallError.isInstance(error) ? pauseMsOf(error.responseHeaders) : 0
  if (pauseMs > 0) return new RetryAfter(Math.ceil(pauseMs), 'the provider has asked for a pause')
  const isFinal = (APICallError.isInstance(error) || StreamProviderError.isInstance(error)) && !error.isRetryable
  return isFinal ? new NonRetryableError(error.message, { cause: error }) : error
}

/** `Retry-After` has seconds or a date, and some providers send milliseconds instead. Without either, this is NaN. */
function pauseMsOf({ 'retry-after-ms': ms, 'retry-after': after = '' }: Record<string, string> = {}): number {
  if (Number(ms) > 0) return Number(ms)
  return Number.isNaN(Number(after)) ? Date.parse(after) - Date.now() : 1_000 * Number(after)
}
