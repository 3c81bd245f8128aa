// The agent as a deployed app: what browsers may call, and the page.
import { defineApp, expose } from 'holdfast/app'
import { Conversation, turn, verifyTurn } from './agent.js'
import { authenticate, isDevelopment, logIn } from './login.js'

export { Conversation, turn, verifyTurn }

export default defineApp({
  authenticate,
  queryParameters: ['user'],
  expose: [
    expose(Conversation, { commands: ['say'], views: ['chat'], authorize: ({ caller, id }) => caller === id }),
    expose(turn, {
      operations: ['output'],
      signals: ['approve'],
      published: ['approval'],
      // A turn is open only to its owner, whom the conversation names.
      authorize: ({ caller }) => caller !== null,
    }),
  ],
  assets: new URL('page', import.meta.url),
  fetch(request) {
    const { method } = request
    const { pathname } = new URL(request.url)
    if (method === 'POST' && pathname === '/login') return logIn(request)
    // Visitors of a deployed agent must not be able to kill its hosts. The page shows its button only if a GET succeeds.
    if (!isDevelopment || pathname !== '/kill-host') return new Response('Not found', { status: 404 })
    // The delay lets the response leave, or else the browser might repeat the request at the next host.
    if (method === 'POST') setTimeout(() => process.kill(process.pid, 'SIGKILL'), 100)
    return new Response(null, { status: 204 })
  },
})
