// The page uses the same HTTP API as a customer's server does.
const $ = (id) => document.getElementById(id)
const timeOf = (ms) => new Date(ms).toLocaleString()

let key = sessionStorage.getItem('key') ?? ''
let account = ''
/** What the tables show. They are drawn only after a change, so that selected text stays selected. */
let drawn = ''

async function api(path, args) {
  const headers = { authorization: `Bearer ${key}`, 'content-type': 'application/json' }
  const response = await fetch(path, { headers, ...(args && { method: 'POST', body: JSON.stringify(args) }) })
  $('login').hidden = response.status !== 401
  const text = await response.text()
  if (!response.ok) throw new Error(text)
  return text && JSON.parse(text)
}

const command = (name, ...args) => api(`/account/${account}/${name}`, args)

async function refresh() {
  const log = await api($('failed').checked ? '/deliveries?failed' : '/deliveries')
  account = log.account
  const endpoints = await api(`/account/${account}/endpoints`)
  const current = JSON.stringify([log, endpoints])
  if (current !== drawn) draw(endpoints, log.deliveries)
  drawn = current
}

function draw(endpoints, deliveries) {
  $('main').hidden = false
  $('account').textContent = account
  const endpointRows = endpoints.map(({ id, url, secret }) =>
    row([url, secret, button('Remove', () => command('removeEndpoint', id))]),
  )
  $('endpoints').replaceChildren(...endpointRows)
  $('deliveries').replaceChildren(...deliveries.map((delivery) => deliveryRow(delivery, endpoints)))
}

function deliveryRow({ id, type, endpoint, startedAt, status, failures, error, retryAt }, endpoints) {
  const url = endpoints.find((each) => each.id === endpoint)?.url ?? 'removed'
  const text = retryAt ? `attempt ${failures + 1} at ${timeOf(retryAt)}` : status
  const replay = button(retryAt ? 'Retry now' : 'Replay', () => api(`/deliveries/${id}/replay`, []))
  replay.hidden = !retryAt && status !== 'failed'
  return row([timeOf(startedAt), type, url, text, error ?? '', replay], status)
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
  return async (event) => {
    event.preventDefault()
    try {
      await action()
      await refresh()
      $('error').textContent = ''
    } catch ({ message }) {
      $('error').textContent = message
    }
  }
}

$('login').onsubmit = handle(() => {
  key = $('key').value
  sessionStorage.setItem('key', key)
})
$('add').onsubmit = handle(() => command('addEndpoint', $('url').value))
$('publish').onclick = handle(async () => {
  for (const step of ['placed', 'paid', 'packed', 'shipped', 'arrived'])
    await command('publish', `order.${step}`, { order: 1042 })
})
$('failed').onchange = handle(() => {})

for (;;) {
  if (!document.hidden && $('login').hidden) await refresh().catch(console.error)
  await new Promise((resolve) => setTimeout(resolve, 2_000))
}
