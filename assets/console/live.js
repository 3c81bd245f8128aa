// Keeps a page current: fetches it again and patches the differences, so that what the user typed or opened stays.
import { updateCharts } from './charts.js'

const INTERVAL_MS = 2_000
const TIMEOUT_MS = 60_000
/** A page that is slow to render is fetched less often, so that an open tab cannot keep the cluster busy. */
const IDLE_RATIO = 4

let isPaused = false

async function refresh() {
  const url = new URL(location.origin + location.pathname + location.search)
  // This leaves out the history of the charts, which the page has already.
  url.searchParams.set('refresh', 'true')
  const headers = { 'holdfast-session': localStorage.getItem('session') ?? '' }
  const response = await fetch(url, { headers, signal: AbortSignal.timeout(TIMEOUT_MS) })
  // The session has ended.
  if (response.redirected) return location.reload()
  const next = new DOMParser().parseFromString(await response.text(), 'text/html')
  if (!response.ok) throw new Error(next.querySelector('#content')?.textContent ?? response.statusText)
  if (isPaused) return
  const focused = document.activeElement
  for (const id of ['header', 'content']) patch(document.getElementById(id), next.getElementById(id))
  focused?.focus({ preventScroll: true })
  document.title = next.title
  await updateCharts()
}

function patch(node, next) {
  if (node.isEqualNode(next)) return
  if (!(node instanceof Element)) {
    node.nodeValue = next.nodeValue
    return
  }
  for (const name of node.getAttributeNames())
    if (name !== 'open' && !next.hasAttribute(name)) node.removeAttribute(name)
  for (const { name, value } of next.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value)
  if (!node.hasAttribute('data-chart')) patchChildren(node, next)
}

function patchChildren(parent, next) {
  const unused = Map.groupBy(parent.childNodes, keyOf)
  const children = [...next.childNodes].map((child) => {
    const existing = unused.get(keyOf(child))?.shift()
    if (existing) patch(existing, child)
    return existing ?? child
  })
  for (const child of [...unused.values()].flat()) child.remove()
  let position = parent.firstChild
  for (const child of children) {
    if (child === position) position = child.nextSibling
    else parent.insertBefore(child, position)
  }
}

/** The key includes a form's target, so that input or a confirmation never carries over to another action. */
function keyOf(node) {
  return [node.nodeName, node.getAttribute?.('id'), node.getAttribute?.('action')].join()
}

function showProblem(error) {
  const banner = document.getElementById('stale')
  banner.hidden = !error
  banner.textContent = error ? `This page is out of date, and keeps trying to refresh. ${error.message}` : ''
}

document.addEventListener('click', ({ target }) => {
  if (target.id !== 'live') return
  isPaused = !isPaused
  target.textContent = isPaused ? 'Paused' : 'Live'
  target.classList.toggle('good', !isPaused)
})

await updateCharts()
for (let tookMs = 0; document.getElementById('live');) {
  await new Promise((resolve) => setTimeout(resolve, Math.max(INTERVAL_MS, IDLE_RATIO * tookMs)))
  const startMs = performance.now()
  if (!isPaused && !document.hidden) await refresh().then(() => showProblem(null), showProblem)
  tookMs = performance.now() - startMs
}
