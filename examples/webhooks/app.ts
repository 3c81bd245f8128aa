// The service as a deployed app: its HTTP API, and the page.
import { defineApp, expose } from 'holdfast/app'
import { CURSOR, listDeliveries, replay } from './log.js'
import { authenticate, isDevelopment } from './login.js'
import { Account, deliver } from './webhooks.js'

export { Account, deliver }

export default defineApp({
  authenticate,
  expose: [
    expose(Account, {
      commands: ['addEndpoint', 'removeEndpoint', 'publish'],
      views: ['endpoints'],
      authorize: ({ caller, id }) => caller === id,
    }),
  ],
  assets: new URL('page', import.meta.url),
  async fetch(request, { app, authenticate }) {
    const { pathname, searchParams } = new URL(request.url)
    const route = `${request.method} ${pathname}`

    // Endpoints to try the service with. /try/500 answers with the status 500.
    const [, tried] = /^POST \/try\/([2-5]\d\d)$/.exec(route) ?? []
    if (isDevelopment && tried) return new Response(null, { status: Number(tried) })

    const account = await authenticate()
    if (account === null) return new Response('Send your API key as a bearer token', { status: 401 })

    if (route === 'GET /deliveries') {
      const status = searchParams.has('failed') ? 'failed' : undefined
      const cursor = searchParams.get('cursor') ?? undefined
      if (cursor && !CURSOR.test(cursor)) return new Response('Send the cursor of the page before', { status: 400 })
      return Response.json({ account, ...(await listDeliveries(app, account, { status, cursor })) })
    }

    const [, replayed] = /^POST \/deliveries\/([\w-]{1,100})\/replay$/.exec(route) ?? []
    if (!replayed) return new Response('Not found', { status: 404 })
    await replay(app, account, replayed)
    return new Response(null, { status: 204 })
  },
})
