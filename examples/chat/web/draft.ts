// What the user has written and the server does not have yet. The tab's storage keeps it through a reload.
import { useEffect, useState } from 'react'

interface Unsent {
  draft: string
  /** The questions that are on their way, by id. */
  readonly questions: Record<string, string>
}

const KEY = 'unsent'
const before: Unsent = JSON.parse(sessionStorage.getItem(KEY) ?? 'null') ?? { draft: '', questions: {} }
const interrupted = Object.values(before.questions)
const unsent: Unsent = { draft: [...interrupted, before.draft].filter(Boolean).join('\n'), questions: {} }

/** Whether a question was on its way when the page was left. It is back in the draft. */
export const wasInterrupted = interrupted.length > 0

function save(): void {
  try {
    sessionStorage.setItem(KEY, JSON.stringify(unsent))
  } catch {
    // The storage is full, which must not stop the chat.
  }
}

export function useDraft() {
  const [draft, setDraft] = useState(unsent.draft)
  useEffect(() => {
    unsent.draft = draft
    save()
  }, [draft])
  return [draft, setDraft] as const
}

/** Keeps a question until `request` has ended. */
export function keepDuring<T>(request: Promise<T>, id: string, text: string): Promise<T> {
  unsent.questions[id] = text
  save()
  return request.finally(() => {
    delete unsent.questions[id]
    save()
  })
}
