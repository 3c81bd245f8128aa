import { readDeadLetters } from '../../../app/runtime/storage/inspect/dead-letters.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import { action } from '../form-controls.js'
import { html } from '../html.js'
import { dim, lines, link, PATHS, type Page, table, time, urlOf, value } from '../layout.js'
import { entityLink } from '../problems.js'
import { type ConsoleRequest, firstPage } from '../request.js'

/** Lists the dead-lettered messages that an entity type or a consumer has sent. */
export async function deadLettersPage(request: ConsoleRequest): Promise<Page> {
  const stored = await request.storedType('entity', 'consumer')
  const params = { app: stored.app, type: stored.type, after: request.optional('after') }
  const page = await firstPage(readDeadLetters(request.db, stored, params))
  const resend = (id: string, code: string) => {
    const fields = { ...params, id, action: 'resend' }
    if (code !== 'OUTCOME_UNKNOWN') return action(urlOf(PATHS.deadLetters, fields), 'Resend')
    const warning = 'It may have run already, and would then run twice'
    return action(urlOf(PATHS.deadLetters, { ...fields, force: 'true' }), 'Resend', { isIrreversible: true, warning })
  }
  const rows = page.rows.map(({ id, from, sentAt, name, type, to, args, code, reason }) => [
    lines([entityLink(stored, from), dim(id)]),
    time(sentAt),
    `${name} to ${type}/${to}`,
    value(args),
    reason,
    request.may('repair', stored) &&
      html`<div class="actions">${resend(id, code)}${action(urlOf(PATHS.deadLetters, { ...params, id, action: 'discard' }), 'Discard', { isIrreversible: true })}</div>`,
  ])
  const body = html`${table(['Sender', 'Sent', 'Message', 'Arguments', 'Reason', ''], rows, 'No dead letters.')}
<p>${page.last && link(PATHS.deadLetters, { ...params, after: page.last.id }, 'More dead letters')}</p>`
  return { title: `Dead letters of ${stored.type}`, trail: [link('/', {}, 'Overview'), stored.app], body }
}

/** Resends or discards the dead letter `id`, as the `action` parameter says. */
export async function repairDeadLetter(request: ConsoleRequest): Promise<string> {
  const verb = request.text('action')
  if (verb !== 'resend' && verb !== 'discard') throw invalidArgument('action', verb, 'resend or discard')
  // During an outage, this read fails sooner than the change would.
  await request.storedType('entity', 'consumer')
  const force = request.optional('force') === 'true'
  const existed = await request.withApp((app) => app[`${verb}DeadLetter`](request.text('id'), { force }))
  if (!existed) return 'The dead letter no longer exists.'
  return verb === 'resend' ? 'Message resent.' : 'Message discarded.'
}
