import { ClientError } from 'holdfast/browser'
import { useView } from 'holdfast/react'
import { type Dispatch, type KeyboardEvent, type SetStateAction, useSyncExternalStore } from 'react'
import { hasApprovedCall } from '../durable/stream.js'
import { useDurableChat } from '../durable/use-durable-chat.js'
import { client } from './client.js'
import { keepDuring } from './draft.js'
import { Message } from './message.js'

const NEW_CHAT = { messages: [], turn: 0, runId: '' }
const SUGGESTIONS = ['What can you do?', 'What is the weather in Oslo?', 'Send Bob an email about lunch']

/** What the page says for the code of an error. */
const PROBLEMS: Record<string, string> = {
  BUSY: 'Another answer is still being written. Wait for it, or stop it.',
  CHAT_FULL: 'This conversation is full. Please start a new one.',
  QUOTA_EXCEEDED: 'Your network has used up its questions for today.',
  HAS_APPROVED_CALL: 'An answer cannot be regenerated once you have approved one of its actions.',
  INVALID_ARGUMENT: 'The question or the address of this page is not valid.',
  NOT_WAITING: 'That has already been decided.',
  DEADLINE_EXCEEDED: 'The server could not be reached, so that was not sent.',
  OUTCOME_UNKNOWN: 'The connection was lost, so that may not have arrived.',
}

function problemOf(error: unknown): string {
  if (!(error instanceof ClientError)) return 'That did not work. Please try again.'
  // If an access rule throws a `RejectedError`, as the quota does, the page gets a denial whose message is that code.
  if (error.code === 'PERMISSION_DENIED') return PROBLEMS[error.message] ?? 'Your session has ended. Please reload.'
  return PROBLEMS[error.code] ?? 'That did not work. Please try again.'
}

interface Props {
  readonly id: string
  readonly draft: string
  readonly setDraft: Dispatch<SetStateAction<string>>
  readonly problem: string
  readonly setProblem: (problem: string) => void
}

export function Conversation({ id, draft, setDraft, problem, setProblem }: Props) {
  const isConnecting = useSyncExternalStore(client.onStatus, () => client.status === 'connecting')
  const entity = client.entity('chat', id)
  const view = useView(entity, 'page')
  const isNew = view.error?.code === 'NOT_FOUND'
  const stored = isNew ? NEW_CHAT : view.value
  const { messages, sendMessage, regenerate, stop, addToolApprovalResponse, isBusy } = useDurableChat({
    stored,
    entity: {
      ask: (questionId, text) => keepDuring(entity.ask(questionId, text), questionId, text),
      regenerate: (questionId) => entity.regenerate(questionId),
      stop: () => entity.stop(),
    },
    getRun: (runId) => client.getRun('answer', runId),
    onError(error, unsent) {
      const isTooLong = unsent !== undefined && unsent.trim().length > 8_000
      setProblem(isTooLong ? 'A question can have up to 8,000 characters.' : problemOf(error))
      if (unsent !== undefined) setDraft((typedSince) => `${unsent}\n${typedSince}`.trim())
    },
  })
  const isReady = stored !== undefined && !isBusy
  const viewProblem = view.error && !isNew && problemOf(view.error)
  const isWaiting = isConnecting || (!view.error && (view.value === undefined || view.isStale))

  function ask(text: string): void {
    setProblem('')
    void sendMessage({ text })
  }

  function submit(event: { preventDefault(): void }): void {
    event.preventDefault()
    if (!isReady || draft.trim() === '') return
    ask(draft)
    setDraft('')
  }

  function submitOnEnter(event: KeyboardEvent): void {
    if (event.key === 'Enter' && !event.shiftKey && !event.nativeEvent.isComposing) submit(event)
  }

  function askAgain(): void {
    setProblem('')
    void regenerate()
  }

  return (
    <main aria-busy={!isReady}>
      <div className="scroller">
        <div className="messages">
          {isReady && messages.length === 0 && <Welcome onAsk={ask} />}
          {messages.map((message) => (
            <Message key={message.id} message={message} onDecision={addToolApprovalResponse} />
          ))}
          {isReady && messages.length > 0 && !hasApprovedCall(messages.at(-1)!) && (
            <button type="button" className="quiet" onClick={askAgain}>
              Regenerate
            </button>
          )}
        </div>
      </div>
      {isWaiting && (
        <p role="status" className="waiting">
          Waiting for the server…
        </p>
      )}
      <p role="alert">{problem || viewProblem}</p>
      <form onSubmit={submit}>
        <textarea
          aria-label="Question"
          placeholder="Ask anything"
          rows={1}
          value={draft}
          onChange={(event) => setDraft(event.target.value)}
          onKeyDown={submitOnEnter}
        />
        {isBusy ? (
          // The second click of a double click on Send must not stop the answer.
          <button key="stop" type="button" onClick={(event) => event.detail < 2 && stop()}>
            Stop
          </button>
        ) : (
          <button key="send" type="submit" className="primary" disabled={!isReady || draft.trim() === ''}>
            Send
          </button>
        )}
      </form>
    </main>
  )
}

function Welcome({ onAsk }: { onAsk(text: string): void }) {
  return (
    <section className="welcome">
      <h2>How can I help?</h2>
      {SUGGESTIONS.map((text) => (
        <button key={text} type="button" onClick={() => onAsk(text)}>
          {text}
        </button>
      ))}
    </section>
  )
}
