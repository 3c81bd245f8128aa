// A deployed shop listens on no port of its own. Holdfast's gateway serves the API, and passes the rest to Fastify.
import type { FastifyInstance, InjectOptions } from 'fastify'
import type { FetchContext, RequestContext } from 'holdfast/app'
import { authenticate } from './login.js'
import { createSite } from './server.js'

let site: FastifyInstance | undefined

export function authenticateAtGateway({ headers }: Request, { db }: RequestContext): Promise<string> {
  return authenticate(db, headers.get('cookie'))
}

export async function serveSite(request: Request, { db, app, address }: FetchContext): Promise<Response> {
  site ??= createSite(db, app)
  const { statusCode, headers, rawPayload } = await site.inject({
    method: request.method as NonNullable<InjectOptions['method']>,
    url: request.url,
    headers: Object.fromEntries(request.headers),
    payload: Buffer.from(await request.arrayBuffer()),
    remoteAddress: address!,
  })
  const response = new Response(rawPayload.length === 0 ? null : rawPayload, { status: statusCode })
  // The gateway manages the connection, and closes it to move a client to a new release.
  const { connection: _, ...forwarded } = headers
  for (const [name, values = []] of Object.entries(forwarded)) {
    for (const value of [values].flat()) response.headers.append(name, String(value))
  }
  return response
}
