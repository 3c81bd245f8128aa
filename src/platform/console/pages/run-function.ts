/** The parts of a run's page that only a workflow function has, and the lists of signals, which a graph can have too. */
import { randomUUID } from 'node:crypto'
import type { RunDescription, StepDescription } from '../../../app/model/workflow/api/types.js'
import { isFinished } from '../../../app/model/workflow/state/run.js'
import { DISCARD_REASONS } from '../../../app/model/workflow/state/unread-signals.js'
import { PAGE_STEPS, type StepPage } from '../../../app/runtime/storage/inspect/step-pages.js'
import { parseDivergence } from '../../../app/runtime/worker/functions/divergence.js'
import { heldLimitsText, signalNameOf } from '../commit-text.js'
import { type Content, type Html, html } from '../html.js'
import {
  count,
  dim,
  lines,
  link,
  note,
  PATHS,
  type Params,
  section,
  table,
  time,
  urlOf,
  value,
  withCode,
} from '../layout.js'

const WAITS_SHOWN = 10
const SIGNALS_SHOWN = 50
const DIVERGENCE_REPAIRS = [
  'Roll the code back, or guard the change with `ctx.patched`. The run then goes on by itself.',
  'If the code has not changed, move I/O and shared variables into steps.',
  'To go on with the new code, restart the run from the step that it recorded there.',
]

export function hasDiverged({ type, status, failure }: StepDescription): boolean {
  return type === 'function' && (status === 'retrying' || status === 'stuck') && failure?.name === 'DivergenceError'
}

/** Shows how the code differs from the run's journal, and what an operator can do about it. */
export function divergenceNote({ steps }: RunDescription): Content {
  const own = steps.find(hasDiverged)
  if (own === undefined) return null
  const { message } = own.failure!
  const parts = parseDivergence(message)
  const difference = parts && [
    html`<b>The code no longer matches what this run has done ${parts.where}.</b>`,
    table(['The run recorded', 'The code now asks for'], [[parts.recorded, parts.replayed]]),
  ]
  const retry =
    own.dueAt !== undefined &&
    html`<p>The run tries again at ${time(own.dueAt)}, and is stuck once its attempts are used up.</p>`
  // A message that does not compare steps has its own advice.
  const repairs = (parts === null ? [] : DIVERGENCE_REPAIRS).map((text) => html`<li>${withCode(text)}</li>`)
  return note('bad', [difference ?? message, html`<ul>${repairs}</ul>`, retry])
}

/** Says what a running function is waiting for. */
export function waitsNote(description: RunDescription): Content {
  if (isFinished(description.status)) return null
  const waits = description.steps.map((step) => waitOf(description, step)).filter((wait) => wait !== null)
  if (waits.length === 0) return null
  const more = waits.length > WAITS_SHOWN && dim(`and ${count(waits.length - WAITS_SHOWN)} more`)
  return note('busy', lines([...waits.slice(0, WAITS_SHOWN), more]))
}

function waitOf(description: RunDescription, step: StepDescription): Html | null {
  const { name, type, status, dueAt, waitingFor, heldLimits, children } = step
  if (type === 'function') return null
  if (waitingFor !== undefined)
    return html`<b>${name}</b> is waiting for the limit <b>${waitingFor}</b>${heldLimitsText(heldLimits)}.`
  if (status === 'retrying' && dueAt !== undefined)
    return html`<b>${name}</b> has failed, and is retried at ${time(dueAt)}.`
  if (status === 'running' && children) return html`Waiting for child runs of <b>${children.workflow}</b>.`
  if (status === 'running' && type === 'step' && isFunctionStuck(description))
    return html`<b>${name}</b> was interrupted, and runs again once the function goes on.`
  if (status === 'running') return html`<b>${name}</b> is running.`
  if (status !== 'pending') return null
  const until = dueAt !== undefined && [' until ', time(dueAt)]
  if (type === 'timer') return html`Sleeping in <b>${name}</b>${until}.`
  if (type === 'condition') return html`Waiting for a condition${until}.`
  const question = step.question !== undefined && html` that answers <b>${step.question}</b>`
  return type === 'signal'
    ? html`Waiting for the signal <b>${signalNameOf(description, step)}</b>${question}${until}.`
    : null
}

/** An inline step executes inside its function, unlike a task. */
function isFunctionStuck({ steps }: RunDescription): boolean {
  return steps.some(({ type, status }) => type === 'function' && status === 'stuck')
}

/** Renders the form that sends a signal whose name is typed in. */
export function anySignalForm(params: Params): Html {
  const nameField = html`<input name="name" aria-label="Name of the signal" placeholder="Name of any signal" required>`
  return messageForm(
    { ...params, action: 'signal' },
    { label: 'Data of the signal', button: 'Queue signal', nameField },
  )
}

/** Renders the form that sends what an open wait or a handler takes. */
export function listenerForm(params: Params, description: RunDescription, step: StepDescription): Html {
  const { question, isUpdate } = step
  const name = signalNameOf(description, step)
  const action = isUpdate ? 'update' : 'signal'
  const subject = question === undefined ? name : `${name} for ${question}`
  return messageForm(
    { ...params, action, name, question },
    { label: `Data of ${subject}`, button: `Send ${action} ${subject}` },
  )
}

/** A function takes equal data as a second message, so an idempotency key keeps a double click from sending two. */
function messageForm(
  params: Params,
  { label, button, nameField }: { label: string; button: string; nameField?: Html },
): Html {
  return html`<form method="post" action="${urlOf(PATHS.run, params)}">
<input type="hidden" name="key" value="${randomUUID()}">${nameField}
<textarea name="data" aria-label="${label}" placeholder="${label}, as JSON, or empty"></textarea>
<button>${button}</button></form>`
}

export function publishedSection({ published = {} }: RunDescription): Content {
  const rows = Object.entries(published).map(([name, each]) => [name, value(each)])
  return rows.length > 0 && section('Published values', table(['Name', 'Value'], rows))
}

export function restartMenu(
  { status, endingAs, parent }: RunDescription,
  params: Params,
  { steps }: StepPage,
): Content {
  const isAllowed = status === 'completed' ? parent === undefined : !isFinished(status) && endingAs === undefined
  if (!isAllowed) return null
  const names = steps
    .filter(({ compensates }) => compensates === undefined)
    .map(({ name }) => html`<option value="${name}">`)
  return html`<details class="menu" name="stop" id="restart"><summary class="button">Restart…</summary>
<div class="card">Runs a step and all later ones again, with the current code. Earlier steps keep their results.
<form method="post" action="${urlOf(PATHS.run, { ...params, action: 'restart' })}">
<input name="name" list="step-names" aria-label="Step to restart from" placeholder="Step, or empty for all">
<datalist id="step-names">${names}</datalist>
<label><input type="checkbox" name="force"> Also repeat entity commands, transactions, child runs, steps that started together with it, and the steps of a diverged run</label>
<label><input type="checkbox" required> This can't be undone</label><button class="bad">Restart run</button></form></div></details>`
}

export function unreadSignalsSection({ status, unreadSignals = [] }: RunDescription): Content {
  if (unreadSignals.length === 0) return null
  const explanation = isFinished(status)
    ? 'The run ended without reading these. They are discarded, unless they wait for the next run.'
    : 'The function receives each of these when it waits for that name.'
  const rows = unreadSignals
    .slice(0, SIGNALS_SHOWN)
    .map((signal) => [[signal.name, signal.awaitsSuccessor && dim(' (waits for the next run)')], value(signal.value)])
  const more = unreadSignals.length > rows.length && ` These are the oldest of ${count(unreadSignals.length)}.`
  return section('Unread signals', [html`<p class="dim">${explanation}${more}</p>`, table(['Signal', 'Data'], rows)])
}

export function discardedSignalsSection({ discardedSignals }: RunDescription): Content {
  if (discardedSignals === undefined) return null
  const { total, last } = discardedSignals
  const rows = last.map((signal) => [
    signal.name,
    signal.isTruncated ? dim('too large to keep') : value(signal.value),
    time(signal.at),
    DISCARD_REASONS[signal.reason],
  ])
  const more = total > rows.length && ` These are the last of ${count(total)}.`
  const explanation = html`<p class="dim">No run will read these. Send them again if they still matter.${more}</p>`
  return section('Discarded signals', [explanation, table(['Signal', 'Data', 'Received', 'Reason'], rows)])
}

export function stepPager(params: Params, { from, to, total }: StepPage): Content {
  if (from === 0 && to === total) return null
  const page = (label: string, end?: number) => [' · ', link(PATHS.run, { ...params, steps: end }, label)]
  const later = to + PAGE_STEPS < total ? to + PAGE_STEPS : undefined
  return html`<p id="pager">Steps ${count(from + 1)} to ${count(to)} of ${count(total)}${[
    from > 0 && [page('First', PAGE_STEPS), page('Earlier', from)],
    to < total && [page('Later', later), page('Latest')],
  ]}</p>`
}
