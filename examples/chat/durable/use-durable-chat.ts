// `useChat` for a conversation that the server owns: an entity has the finished messages, and a run has the open answer.
import { useChat } from '@ai-sdk/react'
import type { ChatTransport } from 'ai'
import { ClientError, type RemoteOutputEvent } from 'holdfast/browser'
import { useEffect, useRef } from 'react'
import { type ChatMessage, toChunkStream } from './stream.js'

/** A question and its answer. The numbers of a conversation's turns rise from 1. */
export interface Turn {
  readonly turn: number
  /** The run that answers, or `''` once the answer is stored. */
  readonly runId: string
}

interface Options {
  /** The entity's latest view, or undefined while that loads. */
  readonly stored: (Turn & { readonly messages: readonly unknown[] }) | undefined
  readonly entity: {
    ask(questionId: string, text: string): Promise<Turn>
    regenerate(questionId: string): Promise<Turn>
    stop(): Promise<void>
  }
  getRun(runId: string): {
    output(options: { signal?: AbortSignal }): AsyncIterable<RemoteOutputEvent>
    signal(name: 'approve', approved: boolean, options: { question: string }): Promise<void>
  }
  /** `unsent` is the text of a question that the server has not accepted. That can come after an unmount. */
  onError(error: unknown, unsent?: string): void
}

/** Use it in a component that has the conversation's id as its `key`. */
export function useDurableChat({ stored, entity, getRun, onError }: Options) {
  const followedTurn = useRef(0)

  function follow({ turn, runId }: Turn, signal?: AbortSignal) {
    followedTurn.current = turn
    // React's strict mode aborts the first stream, and the effect below must then open another.
    signal?.addEventListener('abort', () => {
      followedTurn.current = 0
    })
    return toChunkStream(runId, outputOf(runId, signal))
  }

  async function* outputOf(runId: string, signal?: AbortSignal) {
    try {
      yield* getRun(runId).output({ signal })
    } catch (error) {
      // The server waits five seconds for a run to start. A backlog can take longer, so let the effect below try again.
      const isLate = error instanceof ClientError && error.isRejection && error.code === 'NOT_FOUND'
      if (!isLate) throw error
      followedTurn.current = 0
    }
  }

  const transport: ChatTransport<ChatMessage> = {
    resumeStreamIsReplay: true,
    // The server takes only the new text, so a page cannot forge the history.
    async sendMessages({ trigger, messages, abortSignal }) {
      const { id, parts } = messages.at(-1)!
      if (trigger === 'regenerate-message') return follow(await entity.regenerate(id), abortSignal)
      const text = parts.map((part) => (part.type === 'text' ? part.text : '')).join('')
      const turn = await entity.ask(id, text).catch((cause) => {
        // `useChat` reports no error once its component has gone, as when the user has opened another conversation.
        onError(cause, text)
        throw new UnsentError()
      })
      return follow(turn, abortSignal)
    },
    reconnectToStream: async ({ abortSignal }) => (stored?.runId ? follow(stored, abortSignal) : null),
  }

  const { messages, status, setMessages, resumeStream, sendMessage, regenerate } = useChat<ChatMessage>({
    transport,
    onError: (error) => error instanceof UnsentError || onError(error),
  })
  const isStreaming = status === 'submitted' || status === 'streaming'

  // This catches up after a reload, after a refusal, and with what other tabs do.
  useEffect(() => {
    if (stored === undefined || isStreaming) return
    // The view can lag behind the stream that has just ended.
    const isBehind = stored.runId ? stored.turn <= followedTurn.current : stored.turn < followedTurn.current
    if (isBehind) return
    setMessages(structuredClone(stored.messages) as ChatMessage[])
    if (stored.runId) void resumeStream()
  }, [stored, status, isStreaming, setMessages, resumeStream])

  return {
    messages,
    sendMessage,
    regenerate,
    /** Whether an answer is open, whichever tab has asked for it. */
    isBusy: isStreaming || Boolean(stored?.runId),
    // The `stop` of `useChat` only closes this tab's stream, as a reload does.
    stop: () => entity.stop().catch(onError),
    // That of `useChat` sends nothing while a stream is open. The run's output shows the decision in all tabs.
    addToolApprovalResponse: ({ id, approved }: { id: string; approved: boolean }) =>
      getRun(messages.at(-1)!.id).signal('approve', approved, { question: id }).catch(onError),
  }
}

/** Ends a request whose error has been reported. */
class UnsentError extends Error {}
