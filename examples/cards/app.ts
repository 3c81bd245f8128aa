// The game as a deployed app, page included: `holdfast deploy app.ts --app cards`.
import { defineApp } from 'holdfast/app'
import { httpApi } from './http.js'
import html from './page/index.html?raw'
import css from './page/page.css?raw'
import script from './page/page.js?raw'

export { Lobby } from './lobby.js'
export { Table } from './table.js'
export { Wallet } from './wallet.js'

const FILES = new Map([
  // Visitors of a deployed game must not be able to kill its hosts.
  ['/', { type: 'text/html', content: html.replace('id="kill"', 'id="kill" hidden') }],
  ['/page.css', { type: 'text/css', content: css }],
  ['/page.js', { type: 'text/javascript', content: script }],
])

export default defineApp({
  ...httpApi,
  fallback(request, response) {
    const file = FILES.get(request.url!.split('?', 1)[0]!)
    if (file === undefined) return response.writeHead(404).end()
    return response.writeHead(200, { 'Content-Type': `${file.type}; charset=utf-8` }).end(file.content)
  },
})
