// The assistant as a deployed app: what browsers may call, and the page.
import { defineApp, expose, exposeList, type HttpAccess } from 'holdfast/app'
import { answer, Chat, userOf } from './chat.js'
import { authenticate, logIn, tenantOf } from './login.js'
import { Quota } from './quota.js'

export { providerLimit, tenantLimit } from './assistant.js'
export { answer, Chat, Quota }

const isUser = ({ caller }: { caller: string | null }) => caller !== null
const ownsChat = ({ caller, id }: HttpAccess) => caller === userOf(id)

/**
 * The quota is spent before the command runs, so a question beyond it creates neither a chat nor a run.
 * In return, a request also counts if the chat then refuses it, or if it repeats an earlier one.
 */
async function mayAsk(access: HttpAccess): Promise<boolean> {
  if (!ownsChat(access)) return false
  await access.app.entity(Quota, tenantOf(userOf(access.id))).spend()
  return true
}

export default defineApp({
  authenticate,
  // The keys of the sessions. A deploy checks that the app's user may use them.
  permissions: ['read:["chat",*]', 'write:["chat",*]'],
  expose: [
    expose(Chat, { commands: ['ask', 'regenerate'], authorize: mayAsk }),
    expose(Chat, { commands: ['stop'], views: ['page'], authorize: ownsChat }),
    exposeList(Chat, 'byUser', { name: 'mine', prefix: ({ caller }) => [caller], reverse: true, authorize: isUser }),
    // A run is open only to its owner, whom the chat names.
    expose(answer, { operations: ['output'], signals: ['approve'], authorize: isUser }),
  ],
  // The addresses of your reverse proxies. Without them, all visitors share the limits and the quota of one tenant.
  trustedProxies: process.env.TRUSTED_PROXIES?.match(/[^\s,]+/g) ?? [],
  assets: new URL('public', import.meta.url),
  fetch(request, context) {
    const isLogin = request.method === 'POST' && new URL(request.url).pathname === '/login'
    return isLogin ? logIn(request, context) : new Response('Not found', { status: 404 })
  },
})
