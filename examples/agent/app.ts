// The agent as a deployed app: what browsers may call, and the page.
import { defineApp, expose } from 'holdfast/app'
import { Conversation, turn } from './agent.js'

export { Conversation, turn }

/** Visitors of a deployed agent must not be able to kill its hosts. */
const mayKill = process.env.NODE_ENV === 'development'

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
  assets: new URL('page', import.meta.url),
  // The page shows its button only if a GET succeeds.
  fetch({ method, url }) {
    if (!mayKill || new URL(url).pathname !== '/kill-host') return new Response('Not found', { status: 404 })
    // The delay lets the response leave, or else the browser might repeat the request at the next host.
    if (method === 'POST') setTimeout(() => process.kill(process.pid, 'SIGKILL'), 100)
    return new Response(null, { status: 204 })
  },
})
