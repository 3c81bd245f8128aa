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
}

const user = encodeURIComponent(new URLSearchParams(location.search).get('user') ?? 'ann')
const byId = (id) => document.getElementById(id)
const money = (cents) => (cents / 100).toLocaleString('en', { style: 'currency', currency: 'EUR' })
const runPath = (id) => `-/runs/checkout/${encodeURIComponent(id)}`

let products = []
let cart = { lines: [] }
let streams = []

async function request(path, { query = '', ...init } = {}) {
  const response = await fetch(`/api/${path}?user=${user}${query}`, init)
  const body = response.status === 204 ? null : await response.json()
  if (!response.ok) throw Object.assign(new Error(), body)
  return body
}

function post(path, body) {
  byId('error').textContent = ''
  return request(path, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) })
}

function element(tag, properties, ...children) {
  const node = Object.assign(document.createElement(tag), properties)
  node.append(...children)
  return node
}

function changeQuantity(sku, by) {
  const quantity = cart.lines.find((line) => line.sku === sku)?.quantity ?? 0
  return post(`cart/${user}/setQuantity`, [sku, quantity + by])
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

function orderRow({ id, cents, status }) {
  const note = element('small', {})
  const title = element('span', {}, `${id} · ${money(cents)}`)
  const row = element('li', {}, title, element('b', { className: status }, status), note)
  if (status === 'placed' || status === 'ready') {
    const confirm = () => post(`${runPath(id)}/signals/confirm`, { acceptTerms: true })
    row.append(
      element('button', { onclick: confirm }, 'Accept terms and confirm'),
      element('button', { onclick: () => post(`${runPath(id)}/cancel`) }, 'Cancel'),
    )
  } else describeOutcome(id).then((text) => note.append(text))
  return row
}

async function describeOutcome(id) {
  try {
    const trackingNumbers = await request(`${runPath(id)}/result`, { query: '&wait=1m' })
    return `Tracking: ${trackingNumbers.join(', ')}`
  } catch (error) {
    return REASONS[error.details?.code ?? error.code] ?? 'Something went wrong.'
  }
}

async function refreshStockAndBalance() {
  products = await request('products')
  byId('products').replaceChildren(...products.map(productCard))
  byId('balance').textContent = `${user} · ${money(await request(`account/${user}/balance`))} credit`
}

function drawCart(contents) {
  cart = contents
  byId('cart').replaceChildren(...cart.lines.map(cartRow))
  byId('pay').textContent = `Check out · ${money(cart.cents)}`
  byId('pay').disabled = cart.lines.length === 0
}

function drawOrders(orders) {
  byId('orders').replaceChildren(...orders.map(orderRow))
  return refreshStockAndBalance()
}

function watch(path, draw) {
  const stream = new EventSource(`/api/${path}?user=${user}`)
  stream.onmessage = ({ data }) => draw(JSON.parse(data))
  return stream
}

/** A browser has only six connections per origin, so hidden tabs give theirs up. */
function watchWhileVisible() {
  for (const stream of streams) stream.close()
  if (!document.hidden) streams = [watch(`cart/${user}/contents`, drawCart), watch(`orders/${user}/latest`, drawOrders)]
}

addEventListener('unhandledrejection', ({ reason }) => byId('error').replaceChildren(reason.message))
byId('checkout').onsubmit = (event) => {
  event.preventDefault()
  post(`cart/${user}/checkOut`, [byId('address').value])
}
refreshStockAndBalance().then(() => {
  document.addEventListener('visibilitychange', watchWhileVisible)
  watchWhileVisible()
})
