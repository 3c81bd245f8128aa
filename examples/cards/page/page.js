const BUY_IN = 200
const SEATS = 6
const $ = (id) => document.getElementById(id)

// The page stores only the player's name. After a reload, everything else comes from the table's view.
let player = sessionStorage.getItem('player') ?? ''
const tableId = () => decodeURIComponent(location.hash.slice(1)) || 'Amber'

let sources = []
let walletChips = BUY_IN
let clockOffsetMs = 0
let noticeTimer

const urlOf = (path) => `/${path.map(encodeURIComponent).join('/')}?${new URLSearchParams({ player })}`
const clusterMs = () => Math.floor(performance.now() + clockOffsetMs)

async function request(url, options) {
  const response = await fetch(url, options)
  clockOffsetMs = Number(response.headers.get('Holdfast-Time')) - performance.now()
  return { status: response.status, text: await response.text() }
}

/** Retries until the outcome is known. All attempts share an idempotency key, so the command runs once. */
async function call(path, ...args) {
  const url = urlOf(path)
  const headers = { 'Idempotency-Key': crypto.randomUUID() }
  $('moves').disabled = true
  for (;;) {
    const answer = await request(url, { method: 'POST', headers, body: JSON.stringify(args) }).catch(() => null)
    if (answer !== null && answer.status < 503) {
      if (answer.status !== 200) notify(JSON.parse(answer.text).message)
      break
    }
    notify('No answer yet, trying again…')
    await new Promise((resolve) => setTimeout(resolve, 500))
  }
  $('moves').disabled = false
}

/** An EventSource reconnects and resumes by itself. */
function watch(path, draw) {
  const source = new EventSource(urlOf(path))
  source.onmessage = ({ data }) => draw(JSON.parse(data))
  sources.push(source)
  return source
}

function watchAll() {
  for (const source of sources) source.close()
  sources = []
  // A browser allows six connections per server across all tabs, so a hidden tab closes its streams.
  if (document.hidden) return
  watch(['lobby', 'main', 'tables'], drawLobby)
  const table = watch(['table', tableId(), 'seat'], drawTable)
  table.addEventListener('message', ({ lastEventId }) => write('link', `Live · revision ${lastEventId}`))
  table.onopen = () => write('link', 'Live')
  table.onerror = () => write('link', 'Reconnecting…')
}

/** The wallet is polled instead of watched. With a third stream each, two windows would have no connection left for their moves. */
async function drawWallet() {
  const answer = player === '' ? null : await request(urlOf(['wallet', player, 'chips'])).catch(() => null)
  if (answer?.status === 200) {
    walletChips = Number(answer.text)
    write('wallet', `${player} · wallet ${walletChips}`)
  }
  setTimeout(drawWallet, 1000)
}

function drawLobby(tables) {
  tables.sort((a, b) => a.table.localeCompare(b.table))
  const links = tables.map(({ table, players }) => {
    const link = element('a', '', `${table} ${players}/${SEATS}`)
    return Object.assign(link, { href: `#${encodeURIComponent(table)}`, ariaCurrent: table === tableId() })
  })
  $('lobby').replaceChildren(...links)
}

function drawTable(view) {
  const { seats, round, pot, result } = view
  const own = seats.findIndex((seat) => seat.player === player)
  write('round', `${tableId()} · round ${round}`)
  write('pot', result?.chips ?? pot)
  write('news', newsOf(view))
  $('seats').replaceChildren(...seats.map((seat, at) => seatElement(view, seat, at - Math.max(own, 0))))
  $('join').hidden = own >= 0
  $('sit').disabled = seats.length === SEATS
  $('moves').hidden = own < 0
  if (own >= 0) drawMoves(view, seats[own])
}

function newsOf({ seats, turn, stake, result }) {
  if (turn !== null) return `${turn.player === player ? 'Your' : `${turn.player}’s`} turn · stake ${stake}`
  if (seats.length < 2) return 'Waiting for players'
  if (result === null) return 'Shuffling…'
  return `${result.player} wins${result.shown === null ? '' : ` with ${result.shown}`}`
}

function drawMoves({ seats, stake, turn }, { chips, hand }) {
  const canPay = (amount) => turn?.player === player && chips >= amount
  const offer = (id, textContent, isAllowed, command, ...args) => {
    const onclick = () => call(['table', tableId(), command], ...args)
    Object.assign($(id), { textContent, disabled: !isAllowed, onclick })
  }
  offer('bet', `Bet ${stake}`, canPay(stake), 'bet', stake)
  offer('raise', `Raise to ${2 * stake}`, canPay(2 * stake), 'bet', 2 * stake)
  offer('show', `Show for ${stake}`, canPay(stake) && seats.filter((seat) => seat.hand).length === 2, 'show')
  offer('fold', 'Fold', canPay(0), 'fold')
  offer('leave', 'Leave', turn === null || hand === null, 'leave')
}

function seatElement({ seats, turn, result }, { player: name, chips, hand }, place) {
  const plate = element('div', 'plate', name === player ? `${name} (you)` : name, element('span', 'chips', chips))
  plate.classList.toggle('out', hand === null)
  plate.classList.toggle('turn', name === turn?.player)
  plate.classList.toggle('winner', name === result?.player)
  const seat = element('li', 'seat', element('div', 'hand', ...(hand ?? []).map(cardElement)), plate)
  seat.style.setProperty('--angle', `${place / seats.length}turn`)
  if (turn !== null) seat.style.setProperty('--left', `${turn.untilMs - clusterMs()}ms`)
  return seat
}

function cardElement([rank, suit]) {
  if (rank === undefined) return element('span', 'card back')
  return element('span', '♥♦'.includes(suit) ? 'card red' : 'card', `${rank.replace('T', '10')}\n${suit}`)
}

function element(tag, className, ...children) {
  const made = Object.assign(document.createElement(tag), { className })
  made.append(...children)
  return made
}

function write(id, text) {
  $(id).textContent = text
}

function notify(text) {
  write('notice', text)
  clearTimeout(noticeTimer)
  noticeTimer = setTimeout(() => write('notice', ''), 4000)
}

$('name').value = player
$('join').onsubmit = (event) => {
  event.preventDefault()
  const chips = $('name').value === player ? Math.min(walletChips, BUY_IN) : BUY_IN
  player = $('name').value
  sessionStorage.setItem('player', player)
  watchAll()
  call(['wallet', player, 'buyIn'], tableId(), chips)
}
$('kill').onclick = async () => notify((await request('/kill-host', { method: 'POST' })).text)
window.onhashchange = watchAll
document.onvisibilitychange = watchAll

// Learn the cluster's time, which idempotency keys need.
await request('/', { method: 'HEAD' })
watchAll()
drawWallet()
