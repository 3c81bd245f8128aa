/** The page of one entity. It only reads rows, so it also works without a host, and does not wake a sleeping app. */

import { messageOf, RejectedError } from '../../../app/model/entity/calls/outcome.js'
import { type Commit, decodeCommit, needsReducers } from '../../../app/model/entity/log/commit.js'
import type { LogTail } from '../../../app/model/entity/log/log-tail.js'
import { PendingWork } from '../../../app/model/entity/pending/pending-work.js'
import {
  type DeadLetterMessage,
  type EntityFailure,
  type EntityKey,
  entityName,
  isWarning,
  keys,
} from '../../../app/model/entity/rows.js'
import { storedStateOf } from '../../../app/model/entity/state/stored-state.js'
import {
  entityExists,
  readEntity,
  readTail,
  rowsNewestFirst,
  type StoredEntity,
} from '../../../app/runtime/base/log.js'
import { describeEntityFailure, readFailures, timerLabel } from '../../../app/runtime/storage/inspect/failures.js'
import { COUNTED_ROWS_MAX } from '../../../app/runtime/storage/inspect/lists.js'
import { causeOf, describePresent, effectsOf, messageLabel } from '../commit-text.js'
import { action, field, search } from '../form-controls.js'
import { type Content, html } from '../html.js'
import {
  badge,
  buttonLink,
  count,
  dim,
  facts,
  lines,
  link,
  note,
  PATHS,
  type Page,
  section,
  table,
  time,
  urlOf,
  value,
} from '../layout.js'
import { abridged } from '../long-texts.js'
import { type ConsoleRequest, firstPage, PAGE_ROWS } from '../request.js'
import { collectionsSection } from './collections.js'
import { discardForm, readSuspendedSince } from './entities.js'

const LINE_LENGTH_MAX = 300
/** The number of effects shown per commit. A single commit can have a hundred thousand events. */
const LINES_MAX = 50

type EntityParams = { readonly app: string; readonly type: string; readonly id: string }
/** See `repairEntity` for `shown`. A page has none of these unless its user may repair the entity. */
type RepairParams = EntityParams & { readonly shown: number | undefined }
type HistoryRow = { readonly revision: number; readonly commit: Commit }

/** Shows an entity's problems, its state at a chosen revision, its pending work and its history. */
export async function entityPage(request: ConsoleRequest): Promise<Page> {
  const { db } = request
  const key = await request.entityKey('entity')
  const params = { app: key.shard.app, type: key.shard.type, id: key.id }
  const [{ tail, suspension }, failures, deadLetters, deadLetterError] = await Promise.all([
    readEntity(db, key),
    readFailures(db, key),
    countDeadLetters(request, key),
    readLastDeadLetterError(request, key),
  ])
  if (tail === null && suspension === null) throw new RejectedError('NOT_FOUND', `${entityName(key)} does not exist`)
  const last = tail?.revision ?? 0
  const revision = Math.min(last, request.number('revision') ?? last)
  const history = await readHistory(request, key, revision)
  const latest = revision === last ? history : await readHistory(request, key, last)
  const state = await readState(request, key, revision === last ? tail : revision)
  const exists = entityExists(tail) || suspension !== null
  const pending = PendingWork.after(tail)
  const repairs = request.may('repair', key.shard) ? { ...params, shown: last } : null
  const suspendedSince = suspension === null ? undefined : await readSuspendedSince(request, key)
  const hasProblems = suspension !== null || failures.length + deadLetters > 0
  const revisionLink = (at: number, text: string) =>
    link(PATHS.entity, { ...params, revision: at < last ? at : undefined }, text)
  const revisionControls = [
    revision > 1 && revisionLink(revision - 1, '← Previous'),
    revision < last && revisionLink(revision + 1, 'Next →'),
    field('Revision', 'revision', revision, 'number'),
  ]
  const body = [
    !exists &&
      note('', 'This entity was deleted or never created. Its history is kept until the retention has passed.'),
    suspensionNote(repairs && { ...repairs, shown: suspendedSince }, suspension),
    failures.map((failure) => failureNote(repairs, failure)),
    deadLettersNote(params, deadLetters, { mayRepair: repairs !== null }),
    facts({
      Revision: count(last),
      'Last commit': tail && time(tail.timeMs),
      ...(pending.present.size > 0 && { Present: describePresent(pending.present) }),
      'Last error': lastError(params, latest.rows, failures) ?? deadLetterError ?? dim('none in its recent commits'),
    }),
    html`<h2>State at revision ${count(revision)} of ${count(last)}</h2>`,
    search(PATHS.entity, params, revisionControls, 'Show'),
    html`<div class="card" id="state">${state.content}</div>`,
    collectionsSection(await request.storedType('entity'), key.id),
    section('Pending timers and messages', pendingTable(pending, failures)),
    section('History', [
      historyTable(params, history.rows),
      history.olderFrom !== undefined && html`<p>${revisionLink(history.olderFrom, 'Older history')}</p>`,
    ]),
    repairs && [exists && deleteSection(repairs), eraseSection(repairs)],
  ]
  return {
    title: entityName(key),
    ...(hasProblems && { status: suspension && !suspension.quarantined ? 'suspended' : 'needs attention' }),
    trail: [
      link('/entities', {}, 'Entities'),
      params.app,
      link(PATHS.entities, { ...params, id: undefined }, params.type),
    ],
    tools: request.may('call', key.shard) && buttonLink(PATHS.call, params, 'Call a command', 'primary'),
    isStatic: state.needsHost,
    body,
  }
}

function suspensionNote(repairs: RepairParams | null, suspension: StoredEntity['suspension']): Content {
  if (suspension === null) return null
  const what = suspension.quarantined ? 'Has quarantined inputs' : 'Suspended'
  return note('bad', [
    `${what}: ${suspension.reason}`,
    repairs && action(urlOf(PATHS.entity, repairs), 'Resume entity'),
  ])
}

function failureNote(repairs: RepairParams | null, failure: EntityFailure): Content {
  const { kind, subject, since, stack } = failure
  if (isWarning(kind)) return note('warn', html`<div class="sentence">${describeEntityFailure(failure)}</div>`)
  const receivers = [subject, subject.split('/', 1)[0]!]
  return note('bad', [
    html`<div class="sentence">${describeEntityFailure(failure)}</div>`,
    dim(['Since ', time(since)]),
    stack && html`<details><summary>Stack trace</summary><pre>${stack}</pre></details>`,
    repairs &&
      (kind === 'outbox'
        ? receivers.map((to) => discardForm(PATHS.entity, repairs, to))
        : action(urlOf(PATHS.entity, { ...repairs, shown: since }), 'Retry now')),
  ])
}

function deadLettersNote(
  { app, type, id }: EntityParams,
  deadLetters: number,
  { mayRepair }: { mayRepair: boolean },
): Content {
  const text = `${count(deadLetters)}${deadLetters === COUNTED_ROWS_MAX ? '+' : ''} of its messages ${deadLetters === 1 ? 'was' : 'were'} dead-lettered. `
  // No message has revision 0, so the list starts with this entity's first dead letter.
  const list = link(
    PATHS.deadLetters,
    { app, type, after: `${type}/${id}#0.0` },
    mayRepair ? 'Resend or discard them' : 'Show them',
  )
  return deadLetters > 0 && note('bad', [text, list])
}

async function countDeadLetters({ db }: ConsoleRequest, { shard, id }: EntityKey): Promise<number> {
  let found = 0
  for await (const _ of db.scan({
    prefix: keys.index(shard, 'deadLetters', id),
    limit: COUNTED_ROWS_MAX,
    keysOnly: true,
  }))
    found++
  return found
}

async function readLastDeadLetterError({ db }: ConsoleRequest, { shard, id }: EntityKey): Promise<string | null> {
  const prefix = keys.index(shard, 'deadLetters', id)
  for await (const { value } of db.scan<DeadLetterMessage>({ prefix, reverse: true, limit: 1 })) {
    const { name, type, to } = value.message
    return `the message ${messageLabel(name)} to ${type}/${to} failed: ${value.reason}`
  }
  return null
}

/** A failure that is still going on is more recent than any failed command. */
function lastError(params: EntityParams, latest: readonly HistoryRow[], failures: readonly EntityFailure[]): Content {
  const ongoing = failures.findLast(({ kind }) => !isWarning(kind))
  if (ongoing !== undefined) return ongoing.error
  for (const { revision, commit } of latest) {
    const isCommand = commit.cause.kind === 'call' && !commit.cause.call.name.startsWith(':')
    if (!isCommand || commit.outcome === undefined || !('failed' in commit.outcome)) continue
    return [
      commit.outcome.message,
      ' ',
      link(PATHS.entity, { ...params, revision }, `(revision ${revision})`),
      ' ',
      time(commit.timeMs),
    ]
  }
  return null
}

/** `at` is a tail that has been read already, or a revision. */
async function readState(request: ConsoleRequest, key: EntityKey, at: LogTail | null | number) {
  try {
    const tail = typeof at === 'number' ? (await readTail(request.db, key, at)).tail : at
    if (tail === null || tail.snapshot.state === null) return { content: dim('No state'), needsHost: false }
    if (!tail.commits.some(needsReducers))
      return { content: value(storedStateOf(tail), { isOpen: true }), needsHost: false }
    return { content: await replayedState(request, key, tail.revision), needsHost: true }
  } catch (error) {
    return { content: note('bad', messageOf(error)), needsHost: false }
  }
}

/** Built-in types store only events, which need the entity's reducers. */
function replayedState(request: ConsoleRequest, { shard, id }: EntityKey, revision: number): Promise<Content> {
  return request
    .withApp((app) => app.entity(shard.type, id).stateAt(revision))
    .then(
      ({ state }) => value(state, { isOpen: true }),
      (error) => note('bad', `Only a host can compute this state: ${messageOf(error)}`),
    )
}

function pendingTable(pending: PendingWork, failures: readonly EntityFailure[]): Content {
  const isFailing = (kind: string, subject: string) =>
    failures.some((each) => each.kind === kind && each.subject === subject)
  const timers = [...pending.timers]
    .sort((a, b) => a.dueMs - b.dueMs)
    .slice(0, PAGE_ROWS)
    .map(({ name, dueMs }) => [timerLabel(name), time(dueMs), isFailing('timer', name) && badge('failing')])
  const messages = [...pending.messages.values()]
    .slice(0, PAGE_ROWS)
    .map(({ name, type, to, args, issuedAt }) => [
      [`message ${messageLabel(name)} to ${type}/${to} `, value(args)],
      time(issuedAt),
      isFailing('outbox', `${type}/${to}`) && badge('blocked'),
    ])
  const omitted = pending.timers.size + pending.messages.size - timers.length - messages.length
  return [
    table(['Timer or message', 'Due', ''], [...timers, ...messages]),
    omitted > 0 && html`<p class="dim">and ${count(omitted)} more</p>`,
  ]
}

async function readHistory({ db }: ConsoleRequest, key: EntityKey, upTo: number) {
  const page = await firstPage(rowsNewestFirst(db, key, { upTo }))
  const rows = page.rows.flatMap(({ rowType, revision, bytes }): HistoryRow[] =>
    rowType === 'commit' ? [{ revision, commit: decodeCommit(bytes) }] : [],
  )
  return { rows, olderFrom: page.last && page.last.revision - 1 }
}

function historyTable(params: EntityParams, history: readonly HistoryRow[]): Content {
  const rows = history.map(({ revision, commit }) => {
    const effects: Content[] = []
    for (const line of effectsOf(commit)) {
      const isFull = effects.length === LINES_MAX
      effects.push(
        isFull ? '… (truncated; use the CLI to see everything)' : html`<code>${abridged(line, LINE_LENGTH_MAX)}</code>`,
      )
      if (isFull) break
    }
    return [link(PATHS.entity, { ...params, revision }, revision), time(commit.timeMs), causeOf(commit), lines(effects)]
  })
  return table(['Revision', 'Time', 'Cause', 'Effects'], rows)
}

function deleteSection(params: RepairParams): Content {
  const form = action(urlOf(PATHS.entity, { ...params, action: 'delete' }), 'Delete entity', { isIrreversible: true })
  return section(
    'Delete',
    html`<div class="card">Deletes the state and the timers at once, and the history after the retention.${form}</div>`,
  )
}

function eraseSection(params: RepairParams): Content {
  const url = urlOf(PATHS.entity, { ...params, action: 'eraseHistory' })
  const form = action(url, 'Erase history', { isIrreversible: true })
  return section(
    'Erase',
    html`<div class="card">Erases past events, replies and states now. The current state stays.${form}</div>`,
  )
}
