import { type App, entity } from 'holdfast/app'

export const Ticket = entity(
  'ticket',
  {
    initialState: () => ({ tenant: '', title: '', dueAt: null as Date | null, watchers: new Set<string>() }),
    events: {
      opened: (state, ticket: { tenant: string; title: string; dueAt: Date }) => Object.assign(state, ticket),
      watched: (state, user: string) => state.watchers.add(user),
      closed: (state) => (state.dueAt = null),
    },
    indexes: {
      due: { on: ['tenant', 'dueAt'], include: ['title'] },
      byWatcher: { on: ['watchers'] },
    },
  },
  {
    createdBy: ['open'],
    commands: {
      open: (ctx, tenant: string, title: string, dueAt: Date) => ctx.emit('opened', { tenant, title, dueAt }),
      follow: (ctx, user: string) => ctx.emit('watched', user),
      close: (ctx) => ctx.emit('closed'),
    },
  },
)

export async function dashboard(app: App, tenant: string, user: string, now: Date) {
  const due = app.index(Ticket, 'due')
  const { rows, cursor } = await due.scanPage({ prefix: [tenant], limit: 20 }) // [{ id, tenant, dueAt, title }, …]
  const overdue = await due.count({ prefix: [tenant], end: [tenant, now] })
  const watched = await app.index(Ticket, 'byWatcher').count({ prefix: [user] })
  return { rows, cursor, overdue, watched }
}
