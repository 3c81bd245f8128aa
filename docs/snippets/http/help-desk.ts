import { entity, expose, type FetchContext, type HttpAccess, RejectedError, workflow } from 'holdfast/app'

/** Callers are named like `acme:agent:u-17`, and tickets like `acme:42`. */
function isOfTenant({ caller, id }: Pick<HttpAccess, 'caller' | 'id'>): boolean {
  return caller !== null && id.startsWith(`${caller.split(':')[0]}:`)
}

function isAgent(access: HttpAccess): boolean {
  return isOfTenant(access) && access.caller?.split(':')[1] === 'agent'
}

/** Returns whether a ticket was answered within an hour. */
export const sla = workflow('sla', async (ctx) => {
  const due = new Date(ctx.nowMs + 3_600_000)
  ctx.publish('due', due)
  return (await ctx.waitForSignal('answered', { timeout: due })) !== undefined
})

export const Ticket = entity(
  'ticket',
  { initialState: () => ({ status: 'new' }), events: { moved: (state, status: string) => (state.status = status) } },
  {
    createdBy: ['open'],
    commands: {
      open(ctx) {
        if (ctx.exists) throw new RejectedError('ALREADY_OPENED')
        ctx.emit('moved', 'open')
        const slaId = ctx.scopedId('sla')
        ctx.send(sla, slaId).start()
        return slaId
      },
      answer(ctx) {
        ctx.emit('moved', 'answered')
        ctx.send(sla, ctx.scopedId('sla')).signal('answered')
      },
    },
    onRejected(_, message, error) {
      const isLate = message.type === 'sla' && ['FINISHED', 'NOT_FOUND'].includes(error.code)
      if (!isLate) throw error
    },
    views: { status: (state) => state.status },
  },
)

export const exposed = [
  expose(Ticket, { commands: ['open'], views: ['status'], authorize: isOfTenant }),
  expose(Ticket, { commands: ['answer'], authorize: isAgent }),
  // A ticket starts its run without an owner, so that run has to be shared.
  expose(sla, { published: ['due'], authorize: isOfTenant, sharedWith: isOfTenant }),
]

/** Serves `/files/TICKET/NAME`. */
export async function serveFile(request: Request, { db, authenticate }: FetchContext): Promise<Response> {
  const [, route, id, name] = new URL(request.url).pathname.split('/').map(decodeURIComponent)
  if (route !== 'files' || !id || !name) return new Response(null, { status: 404 })
  if (!isOfTenant({ caller: await authenticate(), id })) return new Response(null, { status: 403 })
  const files = db.bucket(['files'])
  if (request.method === 'PUT') {
    await files.putStream([id, name], request.body ?? [])
    return new Response(null, { status: 204 })
  }
  const file = await files.getStream([id, name])
  if (file === undefined) return new Response(null, { status: 404 })
  // A browser must not run an uploaded page as a part of your site.
  const headers = { 'Content-Type': 'application/octet-stream', 'Content-Disposition': 'attachment' }
  return new Response(file.toReadableStream(), { headers })
}
