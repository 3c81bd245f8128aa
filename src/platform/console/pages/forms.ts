/** The forms that start a run and call a command. They keep their input, so that a mistake is easy to correct. */

import { parseArguments } from '../../../app/http/request.js'
import { RejectedError } from '../../../app/model/entity/calls/outcome.js'
import { isReservedName } from '../../../app/model/entity/definition.js'
import { expectPriority } from '../../../app/model/limit/priority.js'
import type { IdReuse, StartSignal } from '../../../app/model/workflow/api/types.js'
import { invalidArgument } from '../../../common/base/arguments.js'
import { postForm } from '../form-controls.js'
import { type Content, type Html, html } from '../html.js'
import { link, note, PATHS, type Page, urlOf, value } from '../layout.js'
import type { ConsoleRequest } from '../request.js'
import { readStartedAt } from './run-tree.js'

interface Field {
  readonly name: string
  readonly label: string
  readonly hint: string
  readonly kind?: 'required' | 'json'
  readonly choices?: readonly string[]
}

export async function startPage(request: ConsoleRequest): Promise<Page> {
  const { app, type } = await request.storedType('workflow')
  const body = form(request, PATHS.start, { app, type }, 'Start run', [
    { name: 'input', label: 'Input', kind: 'json', hint: 'JSON, or empty if the workflow takes none.' },
    { name: 'id', label: 'Run ID', hint: 'Optional. Submitting the same ID twice starts only one run.' },
    {
      name: 'reuseId',
      label: 'Replace an ended run',
      choices: ['never', 'ifFailed', 'ifEnded'],
      hint: 'Whether a run that has ended gives up its ID, result and history.',
    },
    { name: 'signal', label: 'Signal', hint: 'Optional. The run gets this signal, whether it is new or exists.' },
    { name: 'data', label: 'Data of the signal', kind: 'json', hint: 'JSON, or empty.' },
    { name: 'labels', label: 'Labels', hint: 'Optional, as in tenant=acme, plan=pro. Runs can be searched by them.' },
    { name: 'owner', label: 'Owner', hint: 'Optional. The signed-in user who may use the run.' },
    { name: 'fairnessKey', label: 'Fairness key', hint: 'Optional. Queued tasks take turns by this key.' },
    {
      name: 'priority',
      label: 'Priority',
      kind: 'json',
      hint: 'Optional. From 1 (first) to 5 (last). The default is 3.',
    },
  ])
  return { title: `Start a run of ${type}`, trail: [app, link(PATHS.runs, { app, type }, type)], body }
}

export async function startRun(request: ConsoleRequest): Promise<Content> {
  const { app, type } = await request.storedType('workflow')
  const input = request.json('input')
  const priority = request.json('priority')
  expectPriority(priority)
  const reuseId = request.optional('reuseId') as IdReuse | undefined
  const options = {
    id: request.optional('id'),
    owner: request.optional('owner'),
    fairnessKey: request.optional('fairnessKey'),
    priority,
    labels: request.labels(),
    reuseId: reuseId === 'never' ? undefined : reuseId,
    withSignal: startSignalOf(request),
  }
  // A start succeeds without doing anything if its run exists, so only the start time tells whether there is a new one.
  const isKnowable = options.id === undefined || request.may('inspect', { app, type })
  const readStart = async () => readStartedAt(request, await request.entityKey('workflow'))
  const earlierStart = options.id !== undefined && isKnowable ? await readStart() : undefined
  const { id } = await request.withApp((opened) => opened.start(type, input, options))
  const run = link(PATHS.run, { app, type, id }, `${type}/${id}`)
  if (!isKnowable)
    return html`${run} was started, unless it existed already. Without the permission inspect, the console cannot tell.`
  if (earlierStart === undefined || earlierStart !== (await readStart())) return html`Started ${run}.`
  if (options.withSignal !== undefined) return html`${run} existed already, so it only got the signal.`
  const advice = 'use another ID, or replace the run once it has ended'
  throw new RejectedError('ALREADY_STARTED', `${type}/${id} exists already, so nothing was started; ${advice}`)
}

function startSignalOf(request: ConsoleRequest): StartSignal | undefined {
  const data = request.json('data')
  if (data === undefined && request.optional('signal') === undefined) return undefined
  return { name: request.text('signal'), data }
}

export async function callPage(request: ConsoleRequest): Promise<Page> {
  const { app, type } = await request.storedType('entity')
  const body = form(request, PATHS.call, { app, type }, 'Call command', [
    { name: 'id', label: 'Entity ID', kind: 'required', hint: 'The entity need not exist yet.' },
    { name: 'command', label: 'Command', kind: 'required', hint: 'Its name in the definition of the entity.' },
    { name: 'args', label: 'Arguments', kind: 'json', hint: 'A JSON array such as [50, "note"], or empty.' },
    { name: 'caller', label: 'Caller', hint: 'Optional. The value of ctx.caller.' },
  ])
  return { title: `Call a command of ${type}`, trail: [app, link(PATHS.entities, { app, type }, type)], body }
}

export async function callCommand(request: ConsoleRequest): Promise<Content> {
  const { app, type } = await request.storedType('entity')
  const [id, command, caller] = [request.text('id'), request.text('command'), request.optional('caller')]
  if (isReservedName(command) || command in Object.prototype)
    throw invalidArgument('command', command, `a command of ${type}`)
  const args = parseArguments('the arguments', request.optional('args') ?? '')
  const reply = await request.withApp((opened) => {
    const handle = opened.entity(type, id)
    return (caller === undefined ? handle : handle.as(caller))[command]!(...args)
  })
  return html`Called ${command} on ${link(PATHS.entity, { app, type, id }, `${type}/${id}`)}.${reply !== undefined && [' Reply: ', value(reply)]}`
}

function form(
  request: ConsoleRequest,
  path: string,
  target: { app: string; type: string },
  button: string,
  fields: readonly Field[],
): Html {
  if (!request.may('call', target)) return note('warn', `This needs the permission call:${target.app}/${target.type}.`)
  const controls = fields.map((field) => {
    const control = controlOf(field, request.optional(field.name))
    return html`<label>${field.label}${control}<small class="dim">${field.hint}</small></label>`
  })
  return postForm(urlOf(path, target), html`${controls}<button class="primary">${button}</button>`, 'card stacked')
}

function controlOf({ name, kind, choices }: Field, entered: string | undefined): Html {
  if (kind === 'json') return html`<textarea name="${name}" spellcheck="false">${entered}</textarea>`
  if (choices === undefined) return html`<input name="${name}" value="${entered}"${kind === 'required' && ' required'}>`
  const options = choices.map((choice) => html`<option${choice === entered && ' selected'}>${choice}</option>`)
  return html`<select name="${name}">${options}</select>`
}
