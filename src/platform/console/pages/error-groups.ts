/** The errors of an app, in groups. */

import { keys } from '../../../app/model/entity/rows.js'
import { type Operation, OTHER } from '../../../app/runtime/base/operations.js'
import { describeOperation } from '../../../app/runtime/diagnostics/failing-operations.js'
import { type ErrorGroup, type Occurrence, readErrorGroups } from '../../../app/runtime/storage/error-groups.js'
import { isSameOperation } from '../activity/history.js'
import { durationText } from '../commit-text.js'
import { type Content, type Html, html } from '../html.js'
import { count, duration, link, PATHS, section, time, urlOf, withoutChildIds } from '../layout.js'
import type { ConsoleRequest } from '../request.js'

const GROUPS_SHOWN = 10
/** A group is highlighted for this long after its last error. */
const RECENT_MS = 5 * 60_000
/** An error that goes on is stored more often than this. */
const QUIET_MS = 30_000

export type StoredErrorGroup = ErrorGroup & { readonly id: string }

/** Returns null to a user who may not read the app's logs. */
export async function readVisibleGroups(request: ConsoleRequest, app: string): Promise<StoredErrorGroup[] | null> {
  return (await request.mayRead(keys.errorGroups(app))) ? readErrorGroups(request.db, app) : null
}

/** Links to the group of an operation's latest error, if it has one. */
export function latestErrorLink(app: string, groups: readonly StoredErrorGroup[], operation: Operation): Content {
  const own = groups.find((group) => isSameOperation(group.operation, operation))
  if (own === undefined) return null
  const group = originOf(own, groups)
  const page = withoutRepeats(groups).indexOf(group) < GROUPS_SHOWN ? '' : urlOf(PATHS.app, { app, errors: 'all' })
  // The table has the failures of minutes, among which one that has been repaired would look like the present one.
  const ageMs = Date.now() - own.last.at
  const age = ageMs > QUIET_MS && `, last ${durationText(ageMs)} ago`
  return html`<a class="latest-error" href="${page}#error-${group.id}">${group.name}${group.line !== '' && ` at ${group.line}`}${age}</a>`
}

export function errorsSection(request: ConsoleRequest, app: string, stored: readonly StoredErrorGroup[]): Content {
  const groups = withoutRepeats(stored)
  if (groups.length === 0) return section('Errors', html`<p class="card empty">No errors in the last three days.</p>`)
  const shown = request.oneOf('errors', ['all']) === undefined ? groups.slice(0, GROUPS_SHOWN) : groups
  return section('Errors', [
    html`<div class="scroll">${shown.map((group) => groupEntry(app, group))}</div>`,
    shown.length < groups.length &&
      html`<p>${link(PATHS.app, { app, errors: 'all' }, `Show all ${groups.length} groups`)}</p>`,
  ])
}

/** A run that fails with the error of its task or step repeats that error. Returns the group in which it has begun. */
function originOf(group: StoredErrorGroup, groups: readonly StoredErrorGroup[]): StoredErrorGroup {
  if (group.operation.kind !== 'run' || group.line === '') return group
  const isOrigin = ({ operation: { kind }, name, line, last }: ErrorGroup) =>
    (kind === 'task' || kind === 'step') &&
    name === group.name &&
    line === group.line &&
    last.at > group.last.at - RECENT_MS
  return groups.find(isOrigin) ?? group
}

function withoutRepeats(groups: readonly StoredErrorGroup[]): StoredErrorGroup[] {
  return groups.filter((group) => originOf(group, groups) === group)
}

/** The id keeps a stack trace open when a refresh changes the order of the groups. */
function groupEntry(app: string, group: StoredErrorGroup): Html {
  const { id, first, last, sample } = group
  const ageMs = Date.now() - last.at
  // The count of a group is 0 if the only write that had one was lost.
  const total = Math.max(1, group.count)
  return html`<article id="error-${id}" class="error-group ${ageMs < RECENT_MS && 'bad'}">
<div class="total"><b>${count(total)}</b><div>${duration(ageMs)} ago</div></div>
<div><h3>${titleOf(group)}</h3>
<div><code>${sample.message}</code></div>
${sample.cause !== undefined && html`<div><code>Caused by ${sample.cause}</code></div>`}
<div class="dim">First ${occurrence(first)} · Last ${occurrence(last)}${sourceLink(app, sample)}</div>
${sample.stack !== '' && html`<details><summary>Stack trace</summary><pre>${sample.stack}</pre></details>`}</div></article>`
}

function titleOf({ operation, name, line }: ErrorGroup): Content {
  if (name === OTHER) return 'Other errors, of too many kinds at once to be told apart'
  return html`<b><bdi>${name}</bdi></b> in ${describeOperation(operation)}${line !== '' && html` at <b>${line}</b>`}`
}

function occurrence({ at, release }: Occurrence): Content {
  return [time(at), release !== undefined && ` in release ${release}`]
}

function sourceLink(app: string, { source }: ErrorGroup['sample']): Content {
  if (source === undefined) return null
  const { category, type, id } = source
  const path = category === 'workflow' ? PATHS.run : PATHS.entity
  return [' · For example ', link(path, { app, type, id }, withoutChildIds(`${type}/${id}`))]
}
