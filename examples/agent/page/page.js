// The page keeps nothing that a reload could lose. It draws the conversation, and the output of the open turn.
import { connect } from '/-/client.js'

const login = await fetch(`/login${location.search}`, { method: 'POST' })
const { user } = await login.json()
const $ = (id) => document.getElementById(id)
const client = connect(`/${location.search}`, { timeout: '1m' })
const conversation = client.entity('conversation', user)

let chat = { turns: [], runId: '', approvalId: '' }
let following = new AbortController()
/** The text that each step of the open turn has streamed. */
const drafts = new Map()

/** The output resumes by itself after a crash. A step that starts again is reset first. */
async function followOutput(runId) {
  following.abort()
  following = new AbortController()
  drafts.clear()
  if (!runId) return
  for await (const { type, step, chunk } of client.getRun('turn', runId).output({ signal: following.signal })) {
    if (type === 'chunk') drafts.set(step, (drafts.get(step) ?? '') + chunk)
    if (type === 'reset') drafts.delete(step)
    drawDraft()
  }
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

function showError({ message }) {
  $('error').textContent = message
}

client.onStatus((status) => {
  $('status').textContent = status === 'connected' ? user : 'Connecting…'
})
conversation.watch('chat', (next) => {
  if (next.runId !== chat.runId) followOutput(next.runId).catch(showError)
  if (next.turns.length === 0) $('text').value ||= 'The lamp in order 1042 arrived broken.'
  $('error').textContent = ''
  chat = next
  draw()
})

$('ask').onsubmit = (event) => {
  event.preventDefault()
  conversation.say($('text').value).then(() => $('ask').reset(), showError)
}
$('approve').onclick = () => conversation.approve(chat.approvalId, true).catch(showError)
$('decline').onclick = () => conversation.approve(chat.approvalId, false).catch(showError)
$('kill').onclick = () => fetch('/kill-host', { method: 'POST' })
$('kill').hidden = !(await fetch('/kill-host')).ok
