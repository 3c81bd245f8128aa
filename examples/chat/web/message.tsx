import { type DynamicToolUIPart, getToolName, isToolUIPart, type ToolUIPart } from 'ai/ui'
import type { MouseEvent } from 'react'
import type { AnswerStatus, ChatMessage } from '../durable/stream.js'

type OnDecision = (decision: { id: string; approved: boolean }) => void
type ToolPart = ToolUIPart | DynamicToolUIPart

const NOTES: Partial<Record<AnswerStatus, string>> = {
  // Every model call is queued for a moment, so the style sheet shows this note only after a delay.
  queued: 'Many answers are being written. Yours is waiting for its turn.',
  // This one too appears after a delay, which begins again with each word.
  streaming: 'The model is slow to answer. You can wait, or stop it.',
  throttled: 'The model is at its limit. Your answer will start shortly.',
  retrying: 'The model has failed. Trying again…',
  truncated: 'This answer was cut short.',
  stopped: 'Stopped.',
  failed: 'This answer has failed.',
}

const TOOL_STATES: Record<ToolPart['state'], string> = {
  'input-streaming': 'Preparing…',
  'input-available': 'Running…',
  'approval-requested': 'Needs your approval',
  'approval-responded': 'Running…',
  'output-available': 'Done',
  'output-denied': 'Denied',
  'output-error': 'Failed',
}

function noteOf({ metadata, parts }: ChatMessage): string | undefined {
  const status = metadata?.status
  const isEmpty = !parts.some((part) => isToolUIPart(part) || (part.type === 'text' && part.text.trim() !== ''))
  if (status === 'completed' && isEmpty) return 'The model has answered nothing.'
  // While a tool runs or waits for an approval, the model is not to blame.
  const awaitsTool = parts.some((part) => isToolUIPart(part) && /^(input-available|approval-)/.test(part.state))
  if (status === 'streaming' && awaitsTool) return undefined
  return status && NOTES[status]
}

export function Message({ message, onDecision }: { message: ChatMessage; onDecision: OnDecision }) {
  const status = message.metadata?.status
  const note = noteOf(message)
  const parts = message.parts.map((part, index) => {
    const key = `${part.type}-${index}`
    if (part.type === 'text') return part.text.trim() !== '' && <p key={key}>{part.text}</p>
    return isToolUIPart(part) && <ToolCall key={key} part={part} onDecision={onDecision} />
  })
  return (
    <article className={message.role} data-status={status}>
      {parts}
      {note && <output key={`${status} ${JSON.stringify(message.parts).length}`}>{note}</output>}
    </article>
  )
}

function ToolCall({ part, onDecision }: { part: ToolPart; onDecision: OnDecision }) {
  const state = part.approval?.approved === false ? 'output-denied' : part.state
  const decide = (approved: boolean) => (event: MouseEvent) => {
    // The second click of a double click could hit the button of another call.
    if (event.detail < 2) onDecision({ id: part.approval!.id, approved })
  }
  return (
    <section className="tool" data-state={part.state}>
      <header>
        <strong>{getToolName(part)}</strong>
        <span>{part.errorText ?? TOOL_STATES[state]}</span>
      </header>
      <Fields value={part.input} />
      <Fields value={part.output} />
      {part.state === 'approval-requested' && (
        <footer>
          <button type="button" className="primary" onClick={decide(true)}>
            Approve
          </button>
          <button type="button" onClick={decide(false)}>
            Deny
          </button>
        </footer>
      )}
    </section>
  )
}

function Fields({ value }: { value: unknown }) {
  if (value === undefined || value === null) return null
  const fields = Object.entries(typeof value === 'object' ? value : { result: value })
  return (
    <dl>
      {fields.map(([name, field]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{typeof field === 'string' ? field : JSON.stringify(field)}</dd>
        </div>
      ))}
    </dl>
  )
}
