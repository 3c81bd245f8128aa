/** The page frame, style sheet and HTML components shared by all console pages. */
import { valueToJson } from '../../client/data/value-json.js'
import { type Content, Html, html } from './html.js'

export type Params = Readonly<Record<string, string | number | undefined>>

export interface Page {
  readonly title: string
  readonly body: Content
}

export const SECTIONS = ['cluster', 'placement', 'hosts', 'workflows', 'entities', 'consumers', 'data'] as const
export type Section = (typeof SECTIONS)[number]

/** Route patterns with parameters. Entity and run ids go in the query string, since an id such as `..` cannot be a path segment. */
export const PATHS = {
  range: '/ranges/:id',
  runs: '/workflows/:app/:type',
  run: '/workflows/:app/:type/run',
  graph: '/workflows/:app/:type/graph',
  entities: '/entities/:app/:type',
  entity: '/entities/:app/:type/entity',
  deadLetters: '/dead-letters/:app/:type',
} as const

const INLINE_LENGTH_MAX = 90
const VALUE_LENGTH_MAX = 20_000

const STYLE = new Html(`
:root { color-scheme: light dark; --line: #8884; --dim: light-dark(#59636e, #9198a1); --link: light-dark(#0969da, #4493f8) }
body { margin: 0; font: 14px/1.5 system-ui, sans-serif }
nav { display: flex; flex-wrap: wrap; gap: 0 22px; padding: 0 24px; background: #1f2328; color: #fff }
nav a, nav strong { padding: 12px 0; color: inherit; text-transform: capitalize }
nav [aria-current] { box-shadow: inset 0 -3px #fd8c73 }
main { padding: 4px 24px 40px; max-width: 1280px }
h1 { font-size: 22px; overflow-wrap: anywhere } h2 { font-size: 16px; margin: 28px 0 8px }
a { color: var(--link); text-decoration: none } a:hover { text-decoration: underline }
table { border-collapse: collapse; width: 100% }
th, td { padding: 6px 16px 6px 0; border-bottom: 1px solid var(--line); text-align: left; vertical-align: baseline }
th, .dim, time { color: var(--dim); font-weight: normal } th, time { white-space: nowrap }
code, pre { font: 12.5px ui-monospace, monospace; white-space: pre-wrap; overflow-wrap: anywhere }
form { display: flex; flex-wrap: wrap; gap: 8px; align-items: center; margin: 8px 0 }
textarea { width: 28em; max-width: 90%; max-height: 12em; field-sizing: content }
input, textarea, select, button { font: inherit; padding: 4px 10px; border: 1px solid #888a; border-radius: 6px }
button, summary { cursor: pointer } button.bad { border-color: #cf222e }
.scroll { overflow: auto } .graph { max-height: 70vh; margin: 14px 0; padding: 20px; border: 1px solid var(--line); border-radius: 8px; background: #8888880d }
.graph svg { display: block; margin: auto }
.badge { padding: 1px 9px; border-radius: 1em; background: #8883; white-space: nowrap }
.good { background: #2da44e38 } .busy { background: #218bff38 } .warn { background: #d4a72c55 } .bad { background: #fa454938 }
.note { padding: 10px 14px; border-radius: 6px; overflow-wrap: anywhere }
`)

const TONES = {
  good: ['up', 'completed', 'triggered'],
  busy: ['running', 'joining'],
  warn: [
    'retrying',
    'failed',
    'discarded',
    'rejected',
    'reassigned',
    'interrupted',
    'suspected',
    'suspect',
    'draining',
    'decommissioning',
  ],
  bad: ['stuck', 'sidelined', 'noWorker', 'down', 'unreachable', 'no leader', 'dead'],
}

export function renderDocument({ title, body }: Page, section: Section | undefined, notice: Content): string {
  const tab = (name: Section) => html`<a href="/${name}"${name === section && html` aria-current="page"`}>${name}</a>`
  return html`<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title} · Holdfast</title><link rel="icon" href="data:,"><style>${STYLE}</style>
<nav><strong>Holdfast</strong>${SECTIONS.map(tab)}</nav>
<main><h1>${title}</h1>${notice}${body}</main></html>`.text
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

export function table(headings: readonly string[], rows: readonly (readonly Content[])[], ifEmpty = 'None.'): Html {
  if (rows.length === 0) return html`<p class="dim">${ifEmpty}</p>`
  const lines = rows.map((cells) => html`<tr>${cells.map((cell) => html`<td>${cell}</td>`)}</tr>`)
  return html`<div class="scroll"><table><thead><tr>${headings.map((text) => html`<th>${text}</th>`)}</tr></thead><tbody>${lines}</tbody></table></div>`
}

export function lines(items: readonly Content[]): Content {
  return items.map((item) => item && html`<div>${item}</div>`)
}

export function badge(status: string): Html {
  const [tone] = Object.entries(TONES).find(([, statuses]) => statuses.includes(status)) ?? []
  return html`<span class="badge ${tone}">${status}</span>`
}

export function note(tone: 'good' | 'bad', text: Content): Html {
  return html`<p class="note ${tone}" role="${tone === 'bad' ? 'alert' : 'status'}">${text}</p>`
}

export function time(ms: number): Html {
  return html`<time>${new Date(ms).toISOString().replace('T', ' ')}</time>`
}

export function count(number: number): string {
  return number.toLocaleString('en')
}

/** Renders a value as JSON. Long values are collapsed unless `isOpen` is set. */
export function value(data: unknown, { isOpen = false } = {}): Content {
  if (data === undefined) return null
  const json = valueToJson(data)
  const line = JSON.stringify(json)
  if (line.length <= INLINE_LENGTH_MAX) return html`<code>${line}</code>`
  const text =
    line.length > VALUE_LENGTH_MAX
      ? `${line.slice(0, VALUE_LENGTH_MAX)}… (truncated; use the CLI to see everything)`
      : JSON.stringify(json, null, 2)
  if (isOpen) return html`<pre>${text}</pre>`
  return html`<details><summary><code>${line.slice(0, INLINE_LENGTH_MAX)}…</code></summary><pre>${text}</pre></details>`
}

/** Renders a GET form that opens `path` with the `fixed` parameters and the form's fields. */
export function search(path: string, fixed: Params, fields: Content, label: string): Html {
  const [target, query] = urlOf(path, fixed).split('?')
  const hidden = [...new URLSearchParams(query)].map(
    ([name, each]) => html`<input type="hidden" name="${name}" value="${each}">`,
  )
  return html`<form action="${target}">${hidden}${fields}<button>${label}</button></form>`
}

export function field(label: string, name: string, initial: string | number | undefined, type = 'text'): Html {
  return html`<label>${label} <input type="${type}" name="${name}" value="${initial}"></label>`
}

/**
 * Renders a POST form with one button. `data` labels a JSON field, prefilled with `initial`. `isIrreversible` adds a
 * confirmation checkbox.
 */
export function action(
  url: string,
  label: string,
  { data, initial, isIrreversible }: { data?: string; initial?: unknown; isIrreversible?: true } = {},
): Html {
  const input =
    data &&
    html`<textarea name="data" aria-label="${data}" placeholder="${data}, as JSON" required>${initial !== undefined && JSON.stringify(valueToJson(initial))}</textarea>`
  const confirmation = isIrreversible && html`<label><input type="checkbox" required> This can't be undone</label>`
  return html`<form method="post" action="${url}">${input}<button class="${isIrreversible && 'bad'}">${label}</button>${confirmation}</form>`
}
