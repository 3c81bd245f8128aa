// The page keeps nothing that a reload could lose. It draws the conversation, and the open turn's output and question.
import { connect } from '/-/client.js'

const $ = (id) => document.getElementById(id)
const login = await fetch(`/login${location.search}`, { method: 'POST' })
const { user, message } = await login.json()
if (!login.ok) {
  showError({ message })
  throw new Error(message)
}
const client = connect(`/${location.search}`, { timeout: '1m' })
const conversation = client.entity('conversation', user)
/** Under `npm start`, the page can play the staff too. A deployed agent ignores `?user=`, and would refuse the answer. */
const staff = connect('/?user=sam@staff', { timeout: '1m' })

let chat = { turns: [], runId: '' }
/** The tool call for which the open turn wants an approval. */
let approval = null
let following = new AbortController()
/** The text that each step of the open turn has streamed. */
const drafts = new Map()

/** The output resumes by itself after a crash. A step that starts again is reset first. */
async function followTurn(runId) {
  following.abort()
  following = new AbortController()
  drafts.clear()
  approval = null
  if (!runId) return
  const turn = client.getRun('turn', runId)
  const stopWatching = turn.watch('approval', (call) => {
    approval = call
    draw()
  })
  following.signal.addEventListener('abort', stopWatching)
  for await (const { type, step, chunk } of turn.output({ signal: following.signal })) {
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
  $('draft').hidden = !chat.runId || approval !== null
}

function draw() {
  const messages = chat.turns.flat()
  const calls = new Map(messages.flatMap(({ calls = [] }) => calls.map((call) => [call.id, call])))
  const describe = ({ tool, input }) => `${tool}(${input})`
  const items = messages.map(({ role, text, callId }) => {
    const item = Object.assign(document.createElement('li'), { className: role, textContent: text })
    if (callId) item.dataset.call = describe(calls.get(callId))
    return item
  })
  $('messages').replaceChildren(...items)
  $('hint').hidden = messages.length > 0
  $('approval').hidden = approval === null
  $('question').textContent = approval && `The staff must approve ${describe(approval)}.`
  $('send').disabled = chat.runId !== ''
  drawDraft()
}

function answer(click, isApproved) {
  // The next question can appear between the two clicks of a double click.
  if (click.detail > 1) return
  staff.getRun('turn', chat.runId).signal('approve', isApproved, { question: approval.id }).catch(showError)
}

function showError({ message }) {
  $('error').textContent = message
}

client.onStatus((status) => {
  $('status').textContent = status === 'connected' ? user : 'Connecting…'
})
conversation.watch('chat', (next) => {
  if (next.runId !== chat.runId) followTurn(next.runId).catch(showError)
  if (next.turns.length === 0) $('text').value ||= 'The lamp in order 1042 arrived broken.'
  $('error').textContent = ''
  chat = next
  draw()
})

$('ask').onsubmit = (event) => {
  event.preventDefault()
  conversation.say($('text').value).then(() => $('ask').reset(), showError)
}
$('approve').onclick = (click) => answer(click, true)
$('decline').onclick = (click) => answer(click, false)
$('kill').onclick = () => fetch('/kill-host', { method: 'POST' })
const isDevelopment = (await fetch('/kill-host')).ok
for (const id of ['kill', 'approve', 'decline']) $(id).hidden = !isDevelopment
