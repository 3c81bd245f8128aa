import { type App, entity } from 'holdfast/app'

export const Ticket = entity(
  'ticket',
  {
    initialState: () => ({ tenant: '', title: '', dueAt: null as Date | null, assignee: '' }),
    events: {
      opened: (state, ticket: { tenant: string; title: string; dueAt: Date }) => Object.assign(state, ticket),
      assigned: (state, user: string) => (state.assignee = user),
      closed: (state) => (state.dueAt = null),
    },
    indexes: {
      due: { on: ['tenant', 'dueAt'], include: ['title'] },
      byAssignee: { on: ['tenant', 'assignee', 'dueAt'], include: ['title'] },
    },
  },
  {
    createdBy: ['open'],
    commands: {
      open: (ctx, tenant: string, title: string, dueAt: Date) => ctx.emit('opened', { tenant, title, dueAt }),
      assign: (ctx, user: string) => ctx.emit('assigned', user),
      close: (ctx) => ctx.emit('closed'),
    },
  },
)

export async function dashboard(app: App, tenant: string, user: string, now: Date) {
  const [overdue, mine] = await Promise.all([
    app.index(Ticket, 'due').scanPage({ prefix: [tenant], end: [tenant, now], limit: 20 }),
    app.index(Ticket, 'byAssignee').scanPage({ prefix: [tenant, user], limit: 20 }),
  ])
  return { overdue, mine } // Each is { rows: [{ id, tenant, dueAt, title }, …], cursor }.
}

export async function openTicketsBadge(app: App, tenant: string): Promise<string> {
  const { rows, cursor } = await app.index(Ticket, 'due').scanPage({ prefix: [tenant], limit: 99 })
  return cursor === null ? String(rows.length) : '99+'
}
