// Turns a run's output into the AI SDK's stream of UI message chunks. The page and the server both read an answer this way.
import type { UIMessage, UIMessageChunk } from 'ai'

/** Why an answer has ended. It is `truncated` if it has reached a limit on its size, or the provider's filter. */
export type Ending = 'completed' | 'truncated' | 'stopped' | 'failed'

/** An open answer is `queued` while it waits for the app's limits, and `throttled` while it waits for the provider's. */
export type AnswerStatus = 'queued' | 'streaming' | 'retrying' | 'throttled' | Ending

/** Only answers have metadata. */
export type ChatMessage = UIMessage<{ status: AnswerStatus }>

/** Such an answer must not be regenerated: that would erase the record of the call, and offer to make it again. */
export function hasApprovedCall({ parts }: ChatMessage): boolean {
  return parts.some((part) => 'approval' in part && part.approval?.approved)
}

/** The name of the steps that call the model. Holdfast numbers the later ones, as in `model#2`. */
export const MODEL_STEP = 'model'

type Output = AsyncIterable<{ readonly type: string; readonly step: string; readonly chunk?: unknown }>

async function* chunksOf(messageId: string, output: Output): AsyncGenerator<UIMessageChunk> {
  yield { type: 'start', messageId }
  for await (const event of output) {
    // `reset-step` drops all that the last model call has said. The chunks of other steps are harmless to repeat.
    if (event.type === 'reset' && event.step.split('#')[0] === MODEL_STEP) yield { type: 'reset-step' }
    if (event.type !== 'chunk') continue
    const chunk = event.chunk as UIMessageChunk
    yield chunk
    if (chunk.type === 'finish') return
  }
}

/** The stream ends with the chunk `finish`, which comes before the end of the run. */
export function toChunkStream(messageId: string, output: Output): ReadableStream<UIMessageChunk> {
  const chunks = chunksOf(messageId, output)
  // Not all browsers have `ReadableStream.from`.
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await chunks.next()
      if (done) controller.close()
      else controller.enqueue(value)
    },
  })
}
