const DRAWINGS = {
  notebook: 'M14 9h22v30H14zM19 9v30M23 16h9M23 20h6',
  pencils: 'M15 39V17l3-8 3 8v22zM15 17h6M15 34h6M27 39V21l3-8 3 8v18zM27 21h6M27 34h6',
  mug: 'M12 19h20v15q0 5-5 5H17q-5 0-5-5zM32 23c9 0 9 11 0 11M19 9v5M25 9v5',
  lamp: 'M18 9h12l6 15H12zM24 24v15M16 39h16M30 24v6',
}
const REASONS = {
  NO_FUNDS: 'You do not have enough credit.',
  OUT_OF_STOCK: 'There is not enough stock.',
  NO_DELIVERY: 'There is no delivery to this address.',
  CANCELLED: 'The order was cancelled.',
  DEADLINE_EXCEEDED: 'The order timed out.',
  NOT_CONFIRMED: 'The order was not confirmed in time.',
}
/** What the page says for the code of a refusal. */
const PROBLEMS = {
  EMPTY_CART: 'Your cart is empty.',
  TOO_MANY_ITEMS: 'A cart can hold up to 99 of a product.',
  TOO_MANY_ORDERS: 'Too many orders have come from your network. Try again in a minute.',
  INVALID_ARGUMENT: 'Please check what you have entered.',
  FINISHED: 'This order has already ended.',
}
const UNREACHABLE = 'The shop cannot be reached, so that may not have arrived.'
const ORDERS_PER_PAGE = 4
const POLL_MS = 1_000

const byId = (id) => document.getElementById(id)
const money = (cents) => (cents / 100).toLocaleString('en', { style: 'currency', currency: 'EUR' })
const runPath = (id) => `-/runs/checkout/${encodeURIComponent(id)}`

let user
let lastClickedSku
let cartStream
let orders = {}
/** The cursors that led to the current page of orders. */
let cursors = []

async function request(path, init) {
  const response = await fetch(`/api/${path}`, { signal: AbortSignal.timeout(15_000), ...init })
  // The session has ended, so go back to the login form.
  if (response.status === 401 && user !== undefined) location.reload()
  const body = response.status === 204 ? null : await response.json()
  if (!response.ok) throw Object.assign(new Error(), body, { status: response.status })
  return body
}

function post(path, body, headers) {
  byId('error').textContent = ''
  return request(path, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', ...headers },
    body: JSON.stringify(body),
  })
}

/** Holdfast's routes answer with a code, and the shop's own with a sentence. */
function problemOf({ status, code, message }) {
  if (status === undefined || status >= 500) return UNREACHABLE
  if (code === undefined) return message
  // If an access rule throws a `RejectedError`, as the quota does, the denial's message is that code.
  return PROBLEMS[code === 'PERMISSION_DENIED' ? message : code] ?? 'That did not work. Please try again.'
}

function element(tag, properties, ...children) {
  const node = Object.assign(document.createElement(tag), properties)
  node.append(...children)
  return node
}

function addButton(sku, count, label, ariaLabel) {
  function onclick(click) {
    // Quick clicks all count, unless another product has moved under the pointer.
    if (click.detail > 1 && sku !== lastClickedSku) return
    lastClickedSku = sku
    return post(`cart/${encodeURIComponent(user)}/add`, [sku, count])
  }
  return element('button', { onclick, ariaLabel, className: 'repeats' }, label)
}

/** Cards and rows are made once and then updated, because a click is lost if its button is replaced meanwhile. */
function addProduct({ sku, name, cents }) {
  const card = element(
    'li',
    { id: `card-${sku}`, innerHTML: `<svg viewBox="0 0 48 48" aria-hidden="true"><path d="${DRAWINGS[sku]}"/></svg>` },
    element('h3', {}, name),
    element('small'),
    element('span', {}, money(cents)),
    addButton(sku, 1, 'Add to cart'),
  )
  const row = element(
    'li',
    { id: `row-${sku}`, hidden: true },
    element('span', {}, name),
    addButton(sku, -1, '−', 'Remove one'),
    element('output'),
    addButton(sku, 1, '+', 'Add one'),
  )
  byId('products').append(card)
  byId('cart').append(row)
}

function orderRow({ runId, cents, status, trackingNumbers }) {
  const note = element('small', {})
  const title = element('span', {}, `${runId} · ${money(cents)}`)
  const row = element('li', {}, title, element('b', { className: status }, status), note)
  if (status === 'placed' || status === 'ready') {
    const confirm = () =>
      post(`${runPath(runId)}/signals/confirm`, { acceptTerms: true }, { 'Idempotency-Key': 'confirm' })
    row.append(
      element('button', { onclick: confirm }, 'Accept terms and confirm'),
      element('button', { onclick: () => post(`${runPath(runId)}/cancel`) }, 'Cancel'),
    )
  } else if (status === 'confirmed') note.append(`Tracking: ${trackingNumbers.join(', ')}`)
  else request(`${runPath(runId)}/result?wait=10s`).catch((error) => note.append(reasonOf(error)))
  return row
}

function reasonOf(error) {
  return REASONS[error.details?.code ?? error.code] ?? 'The order was not completed.'
}

async function refreshStockAndBalance() {
  for (const product of await request('products')) {
    const { sku, available, warehouse } = product
    if (byId(`card-${sku}`) === null) addProduct(product)
    byId(`card-${sku}`).querySelector('small').textContent = `${available} in stock in ${warehouse}`
    byId(`card-${sku}`).querySelector('button').disabled = available === 0
  }
  byId('balance').textContent =
    `${user} · ${money(await request(`account/${encodeURIComponent(user)}/balance`))} credit`
}

function drawCart({ lines, cents }) {
  for (const row of byId('cart').children) {
    const line = lines.find(({ sku }) => row.id === `row-${sku}`)
    row.hidden = line === undefined
    row.querySelector('output').value = line?.quantity ?? 0
  }
  byId('pay').textContent = `Check out · ${money(cents)}`
  byId('pay').disabled = lines.length === 0
}

function ordersPath() {
  const query = { limit: ORDERS_PER_PAGE, status: byId('status').value, cursor: cursors.at(-1) }
  return `orders?${new URLSearchParams(Object.entries(query).filter(([, value]) => value))}`
}

async function refreshOrders() {
  const path = ordersPath()
  const page = await request(path)
  if (path !== ordersPath()) return
  byId('newer').disabled = cursors.length === 0
  byId('older').disabled = page.cursor === null
  if (JSON.stringify(page) === JSON.stringify(orders)) return
  orders = page
  byId('orders').replaceChildren(...orders.rows.map(orderRow))
}

function turnPage(newCursors) {
  cursors = newCursors
  byId('older').disabled = true
  return refreshOrders()
}

function watchCart() {
  // A stream reconnects by itself after a network error, but not after an error status.
  if (cartStream !== undefined && cartStream.readyState !== EventSource.CLOSED) return
  cartStream = new EventSource(`/api/cart/${encodeURIComponent(user)}/contents`)
  cartStream.onmessage = ({ data }) => drawCart(JSON.parse(data))
}

async function refresh() {
  user ??= (await request('session')).name
  await refreshStockAndBalance()
  byId('account').hidden = byId('shop').hidden = false
  if (!document.hidden) watchCart()
  await refreshOrders()
}

async function poll() {
  try {
    if (!document.hidden) await refresh()
    byId('offline').hidden = true
  } catch ({ status }) {
    byId('offline').hidden = status === 401
    if (status === 401) return byId('welcome').removeAttribute('hidden')
  }
  setTimeout(poll, POLL_MS)
}

/** A form is not sent again while it waits for its answer. */
function onSubmit(id, submit) {
  let isSending = false
  byId(id).onsubmit = async (event) => {
    event.preventDefault()
    if (isSending) return
    isSending = true
    await submit(Object.fromEntries(new FormData(event.target))).finally(() => {
      isSending = false
    })
  }
}

/** The second click of a double click can come after the answer to the first, and hit another button. */
function ignoreSecondClick(click) {
  if (click.detail < 2 || !click.target.matches('button:not(.repeats)')) return
  click.preventDefault()
  click.stopPropagation()
}

const reload = () => location.reload()
addEventListener('click', ignoreSecondClick, { capture: true })
addEventListener('unhandledrejection', ({ reason }) => byId('error').replaceChildren(problemOf(reason)))
// A browser has only six connections per origin, so hidden tabs give theirs up.
document.addEventListener('visibilitychange', () => document.hidden && cartStream?.close())
onSubmit('login', (fields) => post('session', fields).then(reload))
onSubmit('signup', (fields) => post('customers', fields).then(reload))
onSubmit('checkout', async () => {
  await post(`cart/${encodeURIComponent(user)}/checkOut`, [byId('address').value])
  byId('status').value = ''
  await turnPage([])
})
byId('logout').onclick = () => request('session', { method: 'DELETE' }).then(reload)
byId('status').onchange = () => turnPage([])
byId('newer').onclick = () => turnPage(cursors.slice(0, -1))
byId('older').onclick = () => turnPage([...cursors, orders.cursor])
await poll()
