// The agent as a deployed app: what browsers may call, and the page.
import { defineApp, expose } from 'holdfast/app'
import { Conversation, turn } from './agent.js'
import html from './page/index.html?raw'
import css from './page/page.css?raw'
import script from './page/page.js?raw'

export { Conversation, turn }

/** Visitors of a deployed agent must not be able to kill its hosts. */
const mayKill = process.env.NODE_ENV === 'development'
const FILES = new Map([
  ['/', { type: 'text/html', content: mayKill ? html.replace('id="kill" hidden', 'id="kill"') : html }],
  ['/page.css', { type: 'text/css', content: css }],
  ['/page.js', { type: 'text/javascript', content: script }],
])

export default defineApp({
  // Everybody is who they claim to be. A real app looks up a session cookie here.
  authenticate: (request) => new URL(request.url).searchParams.get('user'),
  expose: [
    expose(Conversation, {
      commands: ['say', 'approve'],
      views: ['chat'],
      authorize: ({ caller, id }) => caller === id,
    }),
    expose(turn, { operations: ['output'], authorize: ({ caller, id }) => caller === id?.split('/')[0] }),
  ],
  fallback(request, response) {
    const path = request.url!.split('?', 1)[0]!
    if (mayKill && request.method === 'POST' && path === '/kill-host')
      return response.end(`kill -9 ${process.pid}`, () => process.kill(process.pid, 'SIGKILL'))
    const file = FILES.get(path)
    if (file === undefined) return response.writeHead(404).end()
    return response.writeHead(200, { 'Content-Type': `${file.type}; charset=utf-8` }).end(file.content)
  },
})
