// Ends an answer, and rebuilds it from its run's output. So the stored message is what pages have seen, also after a stop.
import { isToolUIPart, readUIMessageStream, type UIMessageChunk } from 'ai'
import type { TaskContext } from 'holdfast/app'
import { type AnswerStatus, type ChatMessage, type Ending, toChunkStream } from './stream.js'

type Part = ChatMessage['parts'][number]

/** The arguments of an entity's command can have 256 KiB. */
const ANSWER_BYTES_MAX = 200_000
/** An entity's state, which will contain a tool's input and result, can have 100 levels. */
const DEPTH_MAX = 64

export const byteSizeOf = (value: unknown) => Buffer.byteLength(JSON.stringify(value))

export function isTooDeep(value: unknown, levels = DEPTH_MAX): boolean {
  if (typeof value !== 'object' || value === null) return false
  return levels === 0 || Object.values(value).some((field) => isTooDeep(field, levels - 1))
}

/** Returns a copy as plain JSON. Holdfast stores no instances of classes, no half of an emoji, and no key `__proto__`. */
export function toStorable<T>(value: T): T {
  const json = JSON.stringify(value, function (key, field) {
    if (key === '__proto__' || !key.isWellFormed()) return undefined
    // The SDK takes the bytes of a file as base64 too. `field` would be the `toJSON` of a Buffer.
    if (this[key] instanceof Uint8Array) return Buffer.from(this[key]).toString('base64')
    return typeof field === 'string' ? field.toWellFormed() : field
  })
  return JSON.parse(json)
}

export function statusChunk(status: AnswerStatus): UIMessageChunk {
  return { type: 'message-metadata', messageMetadata: { status } }
}

/** The body of an answer's last step. The message has the id of the run. */
export async function finishAnswer(status: Ending, step: TaskContext): Promise<ChatMessage> {
  const { app, workflow, runId, signal } = step
  step.write({ type: 'finish', messageMetadata: { status } } satisfies UIMessageChunk)
  const stream = toChunkStream(runId, app.getRun(workflow, runId).output({ signal }))
  let shown: Part[] = []
  for await (const message of readUIMessageStream<ChatMessage>({ stream, terminateOnError: true }))
    shown = message.parts
  signal.throwIfAborted()

  const parts = toStorable(shown.map(closePart))
  while (byteSizeOf(parts) > ANSWER_BYTES_MAX) parts.pop()
  const metadata = { status: parts.length < shown.length ? 'truncated' : status } as const
  return { id: runId, role: 'assistant', metadata, parts }
}

/** Models refuse a history in which a tool call has no result. */
function closePart(part: Part): Part {
  if (part.type === 'text' || part.type === 'reasoning') return { ...part, state: 'done' }
  if (!isToolUIPart(part) || part.state.startsWith('output-')) return part
  const approval = part.approval?.approved ? part.approval : undefined
  const mayHaveRun = part.state === 'input-available' || approval !== undefined
  const errorText = mayHaveRun ? 'Interrupted. The tool may have run.' : 'Interrupted before the tool ran.'
  const input = isTooDeep(part.input) ? {} : (part.input ?? {})
  return { ...part, state: 'output-error', input, approval, errorText } as Part
}
