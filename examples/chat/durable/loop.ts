// An agent's loop, in which each model call and each tool call is a step. The run's output is the answer's UI chunks.
import {
  asSchema,
  convertToModelMessages,
  type JSONValue,
  type ModelMessage,
  type ToolResultPart,
  type ToolSet,
  type UIMessageChunk,
} from 'ai'
import {
  type Duration,
  type Limit,
  RejectedError,
  StepFailedError,
  type TaskContext,
  type WorkflowContext,
} from 'holdfast/app'
import { z } from 'zod'
import { byteSizeOf, isTooDeep, statusChunk, toStorable } from './message.js'
import { callModel, type ModelSettings } from './model-call.js'
import { type ChatMessage, type Ending, MODEL_STEP } from './stream.js'

export interface Agent<Tools extends ToolSet = ToolSet> extends ModelSettings {
  readonly tools: Tools
  /** The tools whose calls wait for the user. Without a decision, a call is denied after a day. */
  readonly toolApproval: { readonly [Name in keyof Tools]?: 'user-approval' }
  /** The most model calls for one answer, without retries. */
  readonly maxModelCalls: number
  /** A model call is tried again if the provider sends nothing for this long. */
  readonly silenceTimeout: Duration
  /** Each attempt of a model call waits for these. */
  readonly limits: readonly Limit[]
}

/** Give a tool this `contextSchema` to learn who has asked, and to get its step's `idempotencyKey`, `app` and `log`. */
export const ToolContext = z.custom<{ readonly user: string; readonly step: TaskContext }>()

/** The workflow must declare the signal `approve`. */
type Context = Pick<WorkflowContext, 'step' | 'uuid'> & {
  waitForSignal(name: 'approve', options: { question: string; timeout: Duration }): Promise<boolean | undefined>
}

interface Question {
  readonly user: string
  /** The conversation, which ends with the question. */
  readonly messages: ChatMessage[]
}

interface ToolCall {
  readonly toolCallId: string
  readonly toolName: string
  /** As the model wrote it. */
  readonly input: unknown
  readonly needsApproval: boolean
}

/** A result has two forms: `shown` for the page, and `output` for the model. Both get an `errorText`. */
type ToolOutcome = { shown: JSONValue; output: ToolResultPart['output'] } | { errorText: string }

/** A larger result reaches the model, but neither the page nor later questions. A chunk can have 64 KiB. */
const SHOWN_RESULT_BYTES_MAX = 16_000
const NOT_KEPT = 'The tool has run, but its result could not be kept.'

/** Calls the model and runs its tools, until the model asks for no more. It throws if a model call fails for good. */
export async function runAgent(ctx: Context, agent: Agent, { user, messages }: Question): Promise<Ending> {
  /** What the model and the tools have said in this answer. */
  let exchange: ModelMessage[] = []
  const options = { limit: agent.limits, heartbeatTimeout: agent.silenceTimeout, maxAttempts: 3 }
  for (let modelCalls = 1; ; modelCalls++) {
    const exchangeSoFar = exchange
    await show(ctx, { type: 'start-step' }, statusChunk('queued'))
    const reply = await ctx.step(MODEL_STEP, options, async (step) => {
      const history = await convertToModelMessages(messages, { tools: forStoredResults(agent.tools) })
      const reply = await callModel(agent, [...history, ...exchangeSoFar], step)
      // The step reads these settings, so that a deploy which changes them does not change the past of an open run.
      const calls = reply.calls.map((call) => ({ ...call, needsApproval: needsApproval(agent, call) }))
      return { ...reply, calls, isLast: modelCalls >= agent.maxModelCalls }
    })
    // Like the SDK, run no tool of a reply that its length or the provider's filter has ended.
    if (reply.finishReason !== 'stop' && reply.finishReason !== 'tool-calls') return 'truncated'
    if (reply.calls.length === 0) return reply.finishReason === 'stop' ? 'completed' : 'truncated'

    // The SDK has answered invalid calls itself, with an error from which the model can learn.
    const valid = reply.calls.filter((call) => !call.invalid)
    const results = await Promise.all(valid.map((call) => answerToolCall(ctx, agent, user, call)))
    if (reply.isLast) return 'truncated'
    exchange = [...exchange, ...reply.messages, { role: 'tool', content: results }]
  }
}

/**
 * The SDK calls `toModelOutput` again for the results of earlier answers. Those have become JSON, or were not kept, or
 * come from an earlier release. If it cannot take one, that must not fail every later question of the conversation.
 */
function forStoredResults(tools: ToolSet): ToolSet {
  const omitted = { type: 'text', value: NOT_KEPT } as const
  const entries = Object.entries(tools).map(([name, tool]) => {
    if (tool.toModelOutput === undefined) return [name, tool]
    async function toModelOutput(result: { toolCallId: string; input: unknown; output: unknown }) {
      try {
        return result.output === NOT_KEPT ? omitted : await tool.toModelOutput!(result as never)
      } catch {
        return omitted
      }
    }
    return [name, { ...tool, toModelOutput }]
  })
  return Object.fromEntries(entries)
}

/** The SDK has deprecated a tool's own `needsApproval`. If a tool has it, even as a function, every call waits. */
function needsApproval({ toolApproval, tools }: Agent, { toolName }: { toolName: string }): boolean {
  return Boolean(toolApproval[toolName] ?? tools[toolName]?.needsApproval)
}

/** Only steps can write output. */
function show(ctx: Context, ...chunks: UIMessageChunk[]): Promise<void> {
  return ctx.step('show', ({ write }) => {
    for (const chunk of chunks) write(chunk)
  })
}

async function answerToolCall(ctx: Context, agent: Agent, user: string, call: ToolCall): Promise<ToolResultPart> {
  const { toolCallId, toolName } = call
  const part = { type: 'tool-result', toolCallId, toolName } as const
  if (call.needsApproval && !(await askForApproval(ctx, toolCallId))) {
    await show(ctx, { type: 'tool-output-denied', toolCallId })
    return { ...part, output: { type: 'execution-denied' } }
  }
  let outcome: ToolOutcome
  try {
    const options = { subject: toolCallId, timeout: '1m', maxAttempts: 3 } as const
    outcome = await ctx.step(`tool ${toolName}`, options, (step) => runTool(agent, call, user, step).catch(toRefusal))
  } catch (error) {
    if (!(error instanceof StepFailedError)) throw error
    // The error may reveal internals, so only the run's history has it. It may also be a lost reply to a call that worked.
    outcome = { errorText: 'The tool has failed, but may have had its effect.' }
  }
  if ('errorText' in outcome) {
    await show(ctx, { type: 'tool-output-error', toolCallId, errorText: outcome.errorText })
    return { ...part, output: { type: 'error-text', value: outcome.errorText } }
  }
  await show(ctx, { type: 'tool-output-available', toolCallId, output: outcome.shown })
  return { ...part, output: outcome.output }
}

async function askForApproval(ctx: Context, toolCallId: string): Promise<boolean> {
  // The decision must name this id, so a late or repeated one cannot approve another call.
  const approvalId = ctx.uuid()
  // The wait opens first, or a quick decision would be refused.
  const decision = ctx.waitForSignal('approve', { question: approvalId, timeout: '1d' })
  await show(ctx, { type: 'tool-approval-request', approvalId, toolCallId })
  const approved = (await decision) === true
  await show(ctx, { type: 'tool-approval-response', approvalId, approved })
  return approved
}

async function runTool({ tools }: Agent, call: ToolCall, user: string, step: TaskContext): Promise<ToolOutcome> {
  const { toolCallId, toolName } = call
  // A deploy may have changed the tool since the model called it, for example while the call waited for its approval.
  const tool = tools[toolName]
  if (tool === undefined) return { errorText: 'The tool no longer exists.' }
  const parsed = await asSchema(tool.inputSchema).validate?.(call.input)
  if (parsed?.success === false) return { errorText: 'The tool no longer accepts this input.' }
  const input = parsed ? parsed.value : call.input
  // The user has approved the input as the model wrote it, so the tool must not run on less.
  const dropped = call.needsApproval ? droppedFieldOf(call.input, input) : undefined
  if (dropped !== undefined) return { errorText: `The tool does not accept the field ${dropped}.` }

  const { execute, toModelOutput } = tool
  if (execute === undefined) throw new Error(`the tool ${toolName} has no \`execute\`; give it one`)
  const returned = await execute(input, { toolCallId, messages: [], abortSignal: step.signal, context: { user, step } })
  let result = returned
  // A generator runs only while it is read. Its last value is the tool's result.
  if (returned?.[Symbol.asyncIterator]) for await (const each of returned) result = each
  try {
    let value: JSONValue = toStorable(result ?? null)
    if (isTooDeep(value)) value = NOT_KEPT
    const output = (await toModelOutput?.({ toolCallId, input, output: result })) ?? { type: 'json' as const, value }
    return { shown: byteSizeOf(value) <= SHOWN_RESULT_BYTES_MAX ? value : NOT_KEPT, output: toStorable(output) }
  } catch (error) {
    // The tool has had its effect, so it must neither run again nor count as failed.
    step.log.warn(`the result of the tool ${toolName} is not JSON, or its toModelOutput has thrown: ${error}`)
    return { shown: NOT_KEPT, output: { type: 'text', value: NOT_KEPT } }
  }
}

/** Returns a field that the model has written, and that the tool's schema has left out. */
function droppedFieldOf(written: unknown, parsed: unknown): string | undefined {
  if (!isPlainData(written) || !isPlainData(parsed)) return undefined
  for (const [name, value] of Object.entries(written)) {
    const dropped = Object.hasOwn(parsed, name) ? droppedFieldOf(value, parsed[name]) : name
    if (dropped !== undefined) return dropped
  }
  return undefined
}

/** A schema's transform may also make a `Set` or a `Date`, which has no fields to compare. */
function isPlainData(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false
  return Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype
}

/** A `RejectedError` is an answer, as it is from an entity. So it is shown, and the tool is not tried again. */
function toRefusal(error: unknown): ToolOutcome {
  if (!(error instanceof RejectedError)) throw error
  return { errorText: `The tool has refused: ${error.code}` }
}
