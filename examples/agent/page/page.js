// The page keeps nothing that a reload could lose. It draws the conversation, and the output of the open turn.
const user = new URLSearchParams(location.search).get('user') ?? 'ann@acme'
const $ = (id) => document.getElementById(id)
const url = (...path) => `/${path.map(encodeURIComponent).join('/')}?user=${encodeURIComponent(user)}`

let chat = { turns: [], runId: '', approvalId: '' }
let stopOutput = () => {}
/** The text that each step of the open turn has streamed. */
const drafts = new Map()

/** Listens to server-sent events, and returns a function that stops. */
function listen(address, listeners) {
  let source
  let timer
  const open = () => {
    source = new EventSource(address)
    for (const [type, listener] of Object.entries(listeners))
      source.addEventListener(type, ({ data }) => listener(data && JSON.parse(data)))
    // A browser resumes a broken stream by itself, but gives up after an error status, such as that of a proxy.
    source.addEventListener('error', () => {
      if (source.readyState !== EventSource.CLOSED) return
      listeners.reopen?.()
      timer = setTimeout(open, 1_000)
    })
  }
  open()
  return () => {
    clearTimeout(timer)
    source.close()
  }
}

function followOutput(runId) {
  stopOutput()
  drafts.clear()
  if (!runId) return
  stopOutput = listen(url('-', 'runs', 'turn', runId, 'output'), {
    message({ step, chunks }) {
      drafts.set(step, (drafts.get(step) ?? '') + chunks.join(''))
      drawDraft()
    },
    reset({ step }) {
      drafts.delete(step)
      drawDraft()
    },
    reopen: () => drafts.clear(),
    end: () => stopOutput(),
  })
}

/** Shows the first reply that is not in the conversation yet, so no text appears twice. */
function drawDraft() {
  const turn = chat.turns.at(-1) ?? []
  const replies = turn.filter(({ role }) => role === 'assistant')
  $('draft').textContent = drafts.get(`reply ${replies.length}`) ?? ''
  $('draft').hidden = !chat.runId || chat.approvalId !== ''
}

function draw() {
  const messages = chat.turns.flat()
  const calls = new Map(messages.flatMap(({ calls = [] }) => calls.map((call) => [call.id, call])))
  const describe = (id) => `${calls.get(id).tool}(${calls.get(id).input})`
  const items = messages.map(({ role, text, callId }) => {
    const item = Object.assign(document.createElement('li'), { className: role, textContent: text })
    if (callId) item.dataset.call = describe(callId)
    return item
  })
  $('messages').replaceChildren(...items)
  $('hint').hidden = messages.length > 0
  $('approval').hidden = !chat.approvalId
  $('question').textContent = chat.approvalId && `Allow ${describe(chat.approvalId)}?`
  $('send').disabled = chat.runId !== ''
  drawDraft()
}

/** Calls a command, and returns whether it succeeded. */
async function call(command, ...args) {
  const headers = { 'Content-Type': 'application/json', 'Idempotency-Key': crypto.randomUUID() }
  const request = { method: 'POST', headers, body: JSON.stringify(args) }
  try {
    const response = await fetch(url('conversation', user, command), request)
    $('error').textContent = response.ok ? '' : (await response.json()).message
    return response.ok
  } catch {
    $('error').textContent = 'The connection was lost. Try again if nothing happens.'
    return false
  }
}

listen(url('conversation', user, 'chat'), {
  message(next) {
    if (next.runId !== chat.runId) followOutput(next.runId)
    if (next.turns.length === 0) $('text').value ||= 'The lamp in order 1042 arrived broken.'
    chat = next
    draw()
  },
  open: () => ($('status').textContent = user),
  error: () => ($('status').textContent = 'Reconnecting…'),
})

$('ask').onsubmit = async (event) => {
  event.preventDefault()
  if (await call('say', $('text').value)) $('text').value = ''
}
$('approve').onclick = () => call('approve', chat.approvalId, true)
$('decline').onclick = () => call('approve', chat.approvalId, false)
$('kill').onclick = () => fetch('/kill-host', { method: 'POST' })
