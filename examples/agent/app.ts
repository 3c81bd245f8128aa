// The agent as a deployed app: what browsers may call, and the page.
import { defineApp, expose, type HttpAccess } from 'holdfast/app'
import { Conversation, turn, verifyTurn } from './agent.js'
import { authenticate, isDevelopment, isStaff, logIn } from './login.js'

export { Conversation, turn, verifyTurn }

/** A turn's id begins with its user, and even staff may not approve their own refunds. */
const isOtherStaff = ({ caller, id }: HttpAccess) => isStaff(caller) && !id.startsWith(`${caller}/`)

export default defineApp({
  authenticate,
  // The keys of the sessions. A deploy checks that the app's user may use them.
  permissions: ['read:["agent",*]', 'write:["agent",*]'],
  queryParameters: ['user'],
  expose: [
    expose(Conversation, { commands: ['say'], views: ['chat'], authorize: ({ caller, id }) => caller === id }),
    // A turn is open only to its owner, whom the conversation names.
    expose(turn, { operations: ['output'], published: ['approval'], authorize: ({ caller }) => caller !== null }),
    // A refund costs the shop money, so only its staff may approve one.
    expose(turn, { signals: ['approve'], authorize: isOtherStaff, sharedWith: isOtherStaff }),
  ],
  assets: new URL('page', import.meta.url),
  fetch(request, context) {
    const { method } = request
    const { pathname } = new URL(request.url)
    if (method === 'POST' && pathname === '/login') return logIn(request, context)
    // Visitors of a deployed agent must not be able to kill its hosts. The page shows its button only if a GET succeeds.
    if (!isDevelopment || pathname !== '/kill-host') return new Response('Not found', { status: 404 })
    // The delay lets the response leave, or else the browser might repeat the request at the next host.
    if (method === 'POST') setTimeout(() => process.kill(process.pid, 'SIGKILL'), 100)
    return new Response(null, { status: 204 })
  },
})
