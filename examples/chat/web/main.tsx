// The page: a list of conversations, and the one that the URL's fragment names.
import { useView } from 'holdfast/react'
import { StrictMode, useEffect, useState, useSyncExternalStore } from 'react'
import { createRoot } from 'react-dom/client'
import { client, user } from './client.js'
import { Conversation } from './conversation.js'
import { useDraft, wasInterrupted } from './draft.js'

const INTERRUPTED = 'Your question may not have arrived. If it is not in the conversation, send it again.'

const newChatName = () => crypto.getRandomValues(new BigUint64Array(1))[0]!.toString(36)

function openNewChat(): void {
  location.hash = newChatName()
}

function onHashChange(listener: () => void) {
  addEventListener('hashchange', listener)
  return () => removeEventListener('hashchange', listener)
}

function App() {
  const chatId = `${user}:${useSyncExternalStore(onHashChange, () => location.hash.slice(1))}`
  const chats = client.lists('chat')
  const { value } = useView(chats, 'mine')
  // The draft outlives its conversation, so a question that a full one has refused can be asked in a new one.
  const [draft, setDraft] = useDraft()
  // So does a problem: a question can fail after the user has opened another conversation.
  const [problem, setProblem] = useState(wasInterrupted ? INTERRUPTED : '')
  useEffect(() => onHashChange(() => setProblem('')), [])
  return (
    <>
      <nav aria-label="Conversations">
        <h1>Assistant</h1>
        <button type="button" onClick={openNewChat}>
          New chat
        </button>
        {value?.rows.map(({ id, title }) => (
          <a key={id} href={`#${id.slice(user.length + 1)}`} aria-current={id === chatId}>
            {title}
          </a>
        ))}
        {value?.cursor && (
          <button type="button" onClick={() => chats.loadMore('mine')}>
            Show more
          </button>
        )}
      </nav>
      <Conversation
        key={chatId}
        id={chatId}
        draft={draft}
        setDraft={setDraft}
        problem={problem}
        setProblem={setProblem}
      />
    </>
  )
}

if (!location.hash) history.replaceState(null, '', `#${newChatName()}`)
createRoot(document.getElementById('app')!).render(
  <StrictMode>
    <App />
  </StrictMode>,
)
