// The page uses the same HTTP API as a customer's server does.
const $ = (id) => document.getElementById(id)
const timeOf = (ms) => new Date(ms).toLocaleString()

/** What the page says for the code of a refusal. */
const PROBLEMS = {
  TOO_MANY_ENDPOINTS: 'An account can have up to ten endpoints.',
  TOO_MANY_CHANGES: 'Too many endpoints have been added. Try again in a minute.',
  INVALID_ARGUMENT: 'A URL must begin with http:// or https://, and can have up to 2,000 characters.',
  NOT_FAILED: 'This delivery has succeeded meanwhile.',
  NOT_FOUND: 'This delivery is no longer kept.',
}

let key = sessionStorage.getItem('key') ?? ''
let account = ''
/** What the tables show. They are drawn only after a change, so that selected text stays selected. */
let drawn = ''
/** The cursors that have led to this page of the log, and that of the next page. */
let cursors = []
let nextCursor = null

async function api(path, args) {
  const headers = { authorization: `Bearer ${key}`, 'content-type': 'application/json' }
  const signal = AbortSignal.timeout(15_000)
  const response = await fetch(path, { headers, signal, ...(args && { method: 'POST', body: JSON.stringify(args) }) })
  const { ok, status } = response
  $('login').hidden = status !== 401
  const body = await response.json().catch(() => null)
  if (!ok) throw Object.assign(new Error(), { status, code: body?.code })
  return body
}

function problemOf({ status, code }) {
  if (status === undefined || status >= 500) return 'The service cannot be reached, so that may not have arrived.'
  if (status === 401) return 'That API key is not valid.'
  return PROBLEMS[code] ?? 'That did not work. Please try again.'
}

const command = (name, ...args) => api(`/account/${account}/${name}`, args)
const logPath = () => `/deliveries?cursor=${cursors.at(-1) ?? ''}${$('failed').checked ? '&failed' : ''}`

async function refresh() {
  const path = logPath()
  const log = await api(path)
  account = log.account
  const endpoints = await api(`/account/${account}/endpoints`)
  if (path !== logPath()) return
  nextCursor = log.cursor
  $('newer').disabled = cursors.length === 0
  $('older').disabled = nextCursor === null
  const current = JSON.stringify([log, endpoints])
  if (current !== drawn) draw(endpoints, log.deliveries)
  drawn = current
}

function draw(endpoints, deliveries) {
  $('main').hidden = false
  $('account').textContent = account
  $('endpoints').replaceChildren(...endpoints.map(endpointRow))
  $('deliveries').replaceChildren(...deliveries.map((delivery) => deliveryRow(delivery, endpoints)))
}

function endpointRow({ id, url, secret, isDisabled }) {
  const enable = isDisabled ? button('Enable', () => command('addEndpoint', url)) : ''
  const remove = button('Remove', () => command('removeEndpoint', id))
  const tr = row([isDisabled ? `${url} (disabled)` : url, secret, enable], isDisabled ? 'failed' : '')
  tr.lastChild.append(' ', remove)
  return tr
}

function deliveryRow({ id, type, endpoint, publishedAt, attemptedAt, status, failures, error, retryAt }, endpoints) {
  const url = endpoints.find((each) => each.id === endpoint)?.url ?? 'removed'
  let text = status
  if (retryAt) text = `attempt ${failures + 1} at ${timeOf(retryAt)}`
  else if (attemptedAt && (status === 'completed' || status === 'failed')) text += ` at ${timeOf(attemptedAt)}`
  const replay = button(retryAt ? 'Retry now' : 'Replay', () => api(`/deliveries/${id}/replay`, []))
  replay.hidden = !retryAt && status !== 'failed'
  return row([timeOf(publishedAt), type, url, text, failures ? `${failures}× ${error ?? ''}` : '', replay], status)
}

function row(cells, className = '') {
  const tr = Object.assign(document.createElement('tr'), { className })
  for (const cell of cells) tr.insertCell().append(cell)
  return tr
}

function button(textContent, action) {
  return Object.assign(document.createElement('button'), { textContent, onclick: handle(action) })
}

/** Returns an event handler that runs the action, and then shows its effect or its error. */
function handle(action) {
  let isActing = false
  return async (event) => {
    event.preventDefault()
    // The second click of a double click can come before the answer, or after it, and then hit the button of another row.
    if (isActing || event.detail > 1) return
    isActing = true
    try {
      $('error').textContent = ''
      await action().finally(() => {
        isActing = false
      })
      await refresh()
    } catch (error) {
      $('error').textContent = problemOf(error)
    }
  }
}

function turnPage(newCursors) {
  cursors = newCursors
  $('older').disabled = true
  return poll()
}

async function poll() {
  try {
    await refresh()
    $('offline').hidden = true
  } catch ({ status }) {
    $('offline').hidden = status === 401
  }
}

$('login').onsubmit = handle(async () => {
  key = $('key').value
  sessionStorage.setItem('key', key)
})
$('add').onsubmit = handle(() => command('addEndpoint', $('url').value).then(() => $('add').reset()))
$('publish').onclick = handle(async () => {
  for (const step of ['placed', 'paid', 'packed', 'shipped', 'arrived'])
    await command('publish', `order.${step}`, { order: 1042 })
})
$('failed').onchange = () => turnPage([])
$('newer').onclick = () => turnPage(cursors.slice(0, -1))
$('older').onclick = () => turnPage([...cursors, nextCursor])

for (;;) {
  if (!document.hidden && $('login').hidden) await poll()
  await new Promise((resolve) => setTimeout(resolve, 2_000))
}
