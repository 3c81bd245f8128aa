/** The page frame and HTML components shared by all console pages. */

import { describeLargeValue, isLargeValue } from '../../app/model/workflow/rows/large-values.js'
import { ROW_DEPTH_MAX } from '../../app/runtime/base/row-shapes.js'
import { valueToJson } from '../../client/data/value-json.js'
import { isWithinDepth } from '../../common/base/checks.js'
import { durationText } from './commit-text.js'
import { type Content, type Html, html, raw } from './html.js'
import { abridged } from './long-texts.js'

export type Params = Readonly<Record<string, string | number | undefined>>

export interface Page {
  readonly title: string
  /** Shown as a badge next to the title. */
  readonly status?: string
  /** The breadcrumbs above the title. */
  readonly trail?: readonly Content[]
  /** The buttons to the right of the title. */
  readonly tools?: Content
  /** Turns off the refresh of a route that is normally live. */
  readonly isStatic?: boolean
  readonly body: Content
}

const NAVIGATION = {
  '': ['overview'],
  Applications: ['apps', 'runs', 'workflows', 'schedules', 'entities', 'consumers', 'hosts'],
  Store: ['cluster', 'placement', 'data'],
} as const
export type Section = (typeof NAVIGATION)[keyof typeof NAVIGATION][number]

/** Route patterns. Entity and run ids go in the query string, since an id such as `..` cannot be a path segment. */
export const PATHS = {
  login: '/login',
  logout: '/logout',
  node: '/nodes/:id',
  app: '/apps/:app',
  logs: '/apps/:app/logs',
  allRuns: '/runs',
  start: '/workflows/:app/:type/start',
  call: '/entities/:app/:type/call',
  range: '/ranges/:id',
  runs: '/workflows/:app/:type',
  run: '/workflows/:app/:type/run',
  graph: '/workflows/:app/:type/graph',
  entities: '/entities/:app/:type',
  index: '/entities/:app/:type/index',
  entity: '/entities/:app/:type/entity',
  deadLetters: '/dead-letters/:app/:type',
} as const

const LIVE_SCRIPT = raw('<script type="module" src="/assets/live.js"></script>')
const INLINE_LENGTH_MAX = 90
const VALUE_LENGTH_MAX = 20_000

const TONES = {
  good: ['up', 'completed', 'triggered', 'childCompleted', 'awake', 'ready', 'active', 'leader'],
  busy: ['running', 'waiting', 'joining', 'starting', 'building'],
  warn: [
    'retrying',
    'warn',
    'paused',
    'stopped',
    'stopping',
    'incomplete',
    'no release',
    'no host',
    'unknown',
    'cancelRequested',
    'terminated',
    'discarded',
    'rejected',
    'reassigned',
    'interrupted',
    'suspected',
    'suspect',
    'draining',
    'decommissioning',
    'catching up',
  ],
  bad: [
    'stuck',
    'noWorker',
    'down',
    'unreachable',
    'no leader',
    'files lost',
    'dead',
    'failed',
    'childFailed',
    'childStuck',
    'timedOut',
    'error',
    'crashing',
    'no runner',
    'needs attention',
    'suspended',
    'failing',
    'rolled back',
    'blocked',
    'no memory',
    'unreachable',
  ],
}

/** What surrounds a page. */
export interface Frame {
  /** Undefined on a page that belongs to no section. */
  readonly section?: Section | undefined
  readonly isLive?: true | undefined
  /** The outcome of the form that has led here. */
  readonly notice?: Content
  /** That form, if it has failed. assets/console/forms.js fills it in again. */
  readonly failedForm?: { readonly target: string; readonly fields: Params } | undefined
  /** Who is logged in. */
  readonly account?: Content
}

/** Renders a whole page. On a live one, assets/console/live.js keeps `#header` and `#content` current. */
export function renderDocument({ title, status, trail, tools, isStatic, body }: Page, frame: Frame): string {
  const tab = (name: Section) =>
    html`<a href="/${name !== 'overview' && name}"${name === frame.section && html` aria-current="page"`}>${name}</a>`
  const tabs = Object.entries(NAVIGATION).map(([group, names]) => [
    group && html`<small>${group}</small>`,
    names.map(tab),
  ])
  const isLive = frame.isLive && !isStatic
  return html`<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title} · Holdfast</title><link rel="icon" href="data:,">
<link rel="stylesheet" href="/assets/uplot.css"><link rel="stylesheet" href="/assets/console.css">
<script type="module" src="/assets/forms.js"></script>${isLive && LIVE_SCRIPT}
<aside><nav><strong>Holdfast</strong>${tabs}${frame.account}</nav></aside>
<main><header id="header">${trail && html`<div class="trail">${trail.map((part, at) => [at > 0 && ' / ', part])}</div>`}
<h1>${title}</h1>${status && html`<span id="status">${badge(status)}</span>`}
<div class="tools">${tools}${isLive && html`<button id="live" class="good" title="Pause or resume refreshing">Live</button>`}</div></header>
<p id="stale" class="note warn" aria-live="polite" hidden></p>
<div id="notice" data-failed-form="${JSON.stringify(frame.failedForm)}">${frame.notice}</div><div id="content">${body}</div></main></html>`.toString()
}

/** Fills in the `:name` parameters of a route pattern, and appends the other parameters as a query string. */
export function urlOf(pattern: string, params: Params): string {
  const query = new URLSearchParams()
  for (const [name, each] of Object.entries(params)) if (each !== undefined) query.set(name, String(each))
  const path = pattern.replace(/:(\w+)/g, (_, name: string) => {
    query.delete(name)
    return encodeURIComponent(params[name]!)
  })
  return query.size === 0 ? path : `${path}?${query}`
}

export function link(path: string, params: Params, text: Content): Html {
  return html`<a href="${urlOf(path, params)}">${text}</a>`
}

export function buttonLink(path: string, params: Params, text: string, style?: 'primary'): Html {
  return html`<a class="button ${style}" href="${urlOf(path, params)}">${text}</a>`
}

export function section(title: string, content: Content): Html {
  return html`<section id="section-${title.toLowerCase().replaceAll(' ', '-')}"><h2>${title}</h2>${content}</section>`
}

/** Renders labelled values in a row, and omits the empty ones. */
export function facts(items: Readonly<Record<string, Content>>): Html {
  const shown = Object.entries(items).filter(([, content]) => content || content === 0)
  return html`<dl class="card facts">${shown.map(([label, content]) => html`<div><dt>${label}</dt><dd>${content}</dd></div>`)}</dl>`
}

/** Renders key figures, each as a link to its details. */
export function tiles(items: readonly { label: string; value: string; url: string; tone?: string | false }[]): Html {
  return html`<div class="tiles">${items.map((item) => html`<a class="card tile ${item.tone}" href="${item.url}">${item.label}<b>${item.value}</b></a>`)}</div>`
}

export function dim(text: Content): Html {
  return html`<span class="dim">${text}</span>`
}

export function table(headings: readonly string[], rows: readonly (readonly Content[])[], ifEmpty = 'None.'): Html {
  if (rows.length === 0) return html`<p class="card empty">${ifEmpty}</p>`
  // On a narrow screen, each row becomes a block whose cells are labelled with their headings.
  const lines = rows.map(
    (cells) => html`<tr>${cells.map((cell, at) => html`<td data-label="${headings[at]}">${cell}</td>`)}</tr>`,
  )
  return html`<div class="scroll"><table><thead><tr>${headings.map((text) => html`<th>${text}</th>`)}</tr></thead><tbody>${lines}</tbody></table></div>`
}

export function lines(items: readonly Content[]): Content {
  return items.map((item) => item && html`<div>${item}</div>`)
}

/** Returns the CSS class that colours a status, or an empty string for a neutral one. */
export function toneOf(status: string): string {
  return Object.entries(TONES).find(([, statuses]) => statuses.includes(status))?.[0] ?? ''
}

/** Renders a status. One such as `noWorker` is shown as separate words. */
export function badge(status: string, text = status.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)): Html {
  return html`<span class="badge ${toneOf(status)}">${text}</span>`
}

export function note(tone: string, text: Content): Html {
  return html`<div class="note ${tone}" role="${tone === 'bad' ? 'alert' : 'status'}">${text}</div>`
}

/** Renders the parts of a text that are between backticks as code. */
export function withCode(text: string): Content {
  return text.split('`').map((part, at) => (at % 2 === 1 ? html`<code>${part}</code>` : part))
}

/** Shortens the generated ids of child runs in a text, such as `$1s1s…xv6.3`, to their positions, such as `#3`. */
export function withoutChildIds(text: string): string {
  return text.replace(
    /(\/?)\$[0-9a-z]{28}\.(\d+)/g,
    (_, slash: string, item: string) => `${slash ? '' : 'child'} #${item}`,
  )
}

export function duration(ms: number): Html {
  return html`<span class="nowrap">${durationText(ms)}</span>`
}

export function size(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  const power = Math.max(
    0,
    units.findLastIndex((_, at) => bytes >= 1_024 ** at),
  )
  return `${Number((bytes / 1_024 ** power).toFixed(1))} ${units[power]}`
}

export function time(ms: number): Html {
  return html`<time>${new Date(ms).toISOString().replace('T', ' ')}</time>`
}

export function count(number: number): string {
  return number.toLocaleString('en')
}

/** Renders a value as JSON. Long values are collapsed and abridged, unless `isOpen` is set. */
export function value(data: unknown, { isOpen = false } = {}): Content {
  if (data === undefined) return null
  if (!isWithinDepth(data, ROW_DEPTH_MAX)) return dim('nested too deeply to be shown')
  if (isLargeValue(data)) return dim(describeLargeValue(data))
  const json = valueToJson(data)
  const line = JSON.stringify(json)
  if (line.length <= INLINE_LENGTH_MAX) return html`<code>${line}</code>`
  // Indentation could multiply the size of a long value.
  const text = line.length > VALUE_LENGTH_MAX ? line : JSON.stringify(json, null, 2)
  if (isOpen) return html`<pre>${text}</pre>`
  return html`<details><summary><code>${line.slice(0, INLINE_LENGTH_MAX)}…</code></summary><pre>${text === line ? abridged(line, VALUE_LENGTH_MAX) : text}</pre></details>`
}
