/** The frame of all pages, and the parts that they are made of. */
import { valueToJson } from '../../client/data/value-json.js'
import { type Content, Html, html } from './html.js'

export type Params = Readonly<Record<string, string | number | undefined>>

export interface Page {
  readonly title: string
  readonly body: Content
}

export const SECTIONS = ['cluster', 'placement', 'hosts', 'runs', 'entities', 'consumers', 'data'] as const
export type Section = (typeof SECTIONS)[number]

const SHORT = 90
const SHOWN_MAX = 20_000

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
.scroll { overflow: auto } .graph { max-height: 70vh }
.badge { padding: 1px 9px; border-radius: 1em; background: #8883; white-space: nowrap }
.good { background: #2da44e38 } .busy { background: #218bff38 } .warn { background: #d4a72c55 } .bad { background: #fa454938 }
.note { padding: 10px 14px; border-radius: 6px; overflow-wrap: anywhere }
`)

const TONES = {
  good: ['up', 'completed', 'triggered'],
  busy: ['running', 'joining'],
  warn: ['retrying', 'failed', 'discarded', 'rejected', 'reassigned', 'suspect', 'draining', 'decommissioning'],
  bad: ['stuck', 'sidelined', 'noWorker', 'gone', 'no answer', 'no leader', 'dead'],
}

export function documentOf({ title, body }: Page, section: Section | undefined, notice: Content): string {
  const tab = (name: Section) => html`<a href="/${name}"${name === section && html` aria-current="page"`}>${name}</a>`
  return html`<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title} · Holdfast</title><link rel="icon" href="data:,"><style>${STYLE}</style>
<nav><strong>Holdfast</strong>${SECTIONS.map(tab)}</nav>
<main><h1>${title}</h1>${notice}${body}</main></html>`.text
}

export function urlOf(path: string, params: Params): string {
  const given = Object.entries(params).filter(([, each]) => each !== undefined)
  return `${path}?${new URLSearchParams(given.map(([name, each]): [string, string] => [name, String(each)]))}`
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

/** As JSON; a long one is folded. */
export function value(of: unknown, { isOpen = false } = {}): Content {
  if (of === undefined) return null
  const json = valueToJson(of)
  const line = JSON.stringify(json)
  if (line.length <= SHORT) return html`<code>${line}</code>`
  const text =
    line.length > SHOWN_MAX
      ? `${line.slice(0, SHOWN_MAX)}… (the command line prints all)`
      : JSON.stringify(json, null, 2)
  if (isOpen) return html`<pre>${text}</pre>`
  return html`<details><summary><code>${line.slice(0, SHORT)}…</code></summary><pre>${text}</pre></details>`
}

/** A form that leads to another page. */
export function search(path: string, fixed: Params, fields: Content, label: string): Html {
  const hidden = Object.entries(fixed).map(([name, each]) => html`<input type="hidden" name="${name}" value="${each}">`)
  return html`<form action="${path}">${hidden}${fields}<button>${label}</button></form>`
}

export function field(label: string, name: string, given: string | number | undefined, type = 'text'): Html {
  return html`<label>${label} <input type="${type}" name="${name}" value="${given}"></label>`
}

/** A button that changes something; its label says what. `data` names a field for JSON. `isFinal`: it can't be undone. */
export function action(
  url: string,
  label: string,
  { data, given, isFinal }: { data?: string; given?: unknown; isFinal?: true } = {},
): Html {
  const input =
    data &&
    html`<textarea name="data" aria-label="${data}" placeholder="${data}, as JSON" required>${given !== undefined && JSON.stringify(valueToJson(given))}</textarea>`
  const sure = isFinal && html`<label><input type="checkbox" required> This can't be undone</label>`
  return html`<form method="post" action="${url}">${input}<button class="${isFinal && 'bad'}">${label}</button>${sure}</form>`
}
