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
const ORDERS_PER_PAGE = 4
const POLL_MS = 1_000

const byId = (id) => document.getElementById(id)
const money = (cents) => (cents / 100).toLocaleString('en', { style: 'currency', currency: 'EUR' })
const runPath = (id) => `-/runs/checkout/${encodeURIComponent(id)}`

let user
let products = []
let cart = { lines: [] }
let cartStream
let orders = {}
/** The cursors that led to the current page of orders. */
let cursors = []

async function request(path, init) {
  const response = await fetch(`/api/${path}`, init)
  // The session has ended, so go back to the login form.
  if (response.status === 401 && user !== undefined) location.reload()
  const body = response.status === 204 ? null : await response.json()
  if (!response.ok) throw Object.assign(new Error(), body)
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

function element(tag, properties, ...children) {
  const node = Object.assign(document.createElement(tag), properties)
  node.append(...children)
  return node
}

function changeQuantity(sku, by) {
  const quantity = cart.lines.find((line) => line.sku === sku)?.quantity ?? 0
  return post(`cart/${encodeURIComponent(user)}/setQuantity`, [sku, quantity + by])
}

function productCard({ sku, name, cents, warehouse, available }) {
  return element(
    'li',
    { innerHTML: `<svg viewBox="0 0 48 48" aria-hidden="true"><path d="${DRAWINGS[sku]}"/></svg>` },
    element('h3', {}, name),
    element('small', {}, `${available} in stock in ${warehouse}`),
    element('span', {}, money(cents)),
    element('button', { onclick: () => changeQuantity(sku, 1), disabled: available === 0 }, 'Add to cart'),
  )
}

function cartRow({ sku, quantity }) {
  return element(
    'li',
    {},
    element('span', {}, products.find((product) => product.sku === sku).name),
    element('button', { onclick: () => changeQuantity(sku, -1), ariaLabel: 'Remove one' }, '−'),
    quantity,
    element('button', { onclick: () => changeQuantity(sku, 1), ariaLabel: 'Add one' }, '+'),
  )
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
  else request(`${runPath(runId)}/result?wait=1m`).catch((error) => note.append(reasonOf(error)))
  return row
}

function reasonOf(error) {
  return REASONS[error.details?.code ?? error.code] ?? 'The order was not completed.'
}

async function refreshStockAndBalance() {
  products = await request('products')
  byId('products').replaceChildren(...products.map(productCard))
  byId('balance').textContent =
    `${user} · ${money(await request(`account/${encodeURIComponent(user)}/balance`))} credit`
}

function drawCart(contents) {
  cart = contents
  byId('cart').replaceChildren(...cart.lines.map(cartRow))
  byId('pay').textContent = `Check out · ${money(cart.cents)}`
  byId('pay').disabled = cart.lines.length === 0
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
  await refreshStockAndBalance()
}

function turnPage(newCursors) {
  cursors = newCursors
  byId('older').disabled = true
  return refreshOrders()
}

async function pollOrders() {
  try {
    if (!document.hidden) await refreshOrders()
  } finally {
    setTimeout(pollOrders, POLL_MS)
  }
}

/** A browser has only six connections per origin, so hidden tabs give theirs up. */
function watchCartWhileVisible() {
  cartStream?.close()
  if (document.hidden) return
  cartStream = new EventSource(`/api/cart/${encodeURIComponent(user)}/contents`)
  cartStream.onmessage = ({ data }) => drawCart(JSON.parse(data))
}

async function enter({ name }) {
  user = name
  await refreshStockAndBalance()
  byId('account').hidden = byId('shop').hidden = false
  document.addEventListener('visibilitychange', watchCartWhileVisible)
  watchCartWhileVisible()
  await pollOrders()
}

function onSubmit(id, submit) {
  byId(id).onsubmit = (event) => {
    event.preventDefault()
    submit(Object.fromEntries(new FormData(event.target)))
  }
}

const reload = () => location.reload()
addEventListener('unhandledrejection', ({ reason }) => byId('error').replaceChildren(reason.message))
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
request('session').then(enter, () => byId('welcome').removeAttribute('hidden'))
