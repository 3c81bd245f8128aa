/** The components with which console pages take input. */
import { valueToJson } from '../../client/data/value-json.js'
import { type Content, type Html, html } from './html.js'
import { type Params, urlOf } from './layout.js'

/** The name of a search form's button. If such a request fails, the user returns to the form. */
export const SEARCH_FIELD = 'search'

/** Renders a GET form that opens `path` with the `fixed` parameters and the form's fields. */
export function search(path: string, fixed: Params, fields: Content, label: string): Html {
  const [target, query] = urlOf(path, fixed).split('?')
  const hidden = [...new URLSearchParams(query)].map(
    ([name, each]) => html`<input type="hidden" name="${name}" value="${each}">`,
  )
  return html`<form action="${target}">${hidden}${fields}<button name="${SEARCH_FIELD}">${label}</button></form>`
}

export function postForm(url: string, controls: Content, style?: string): Html {
  return html`<form method="post" action="${url}" class="${style}">${controls}</form>`
}

export function field(label: string, name: string, initial: string | number | undefined, type = 'text'): Html {
  return html`<label>${label} <input type="${type}" name="${name}" value="${initial}"></label>`
}

/**
 * Renders a POST form with one button. `data` labels a JSON field, prefilled with `initial`. `isIrreversible` adds a
 * confirmation checkbox, with `warning` as its label.
 */
export function action(
  url: string,
  label: string,
  {
    data,
    initial,
    isIrreversible,
    warning = "This can't be undone",
  }: { data?: string; initial?: unknown; isIrreversible?: true; warning?: string } = {},
): Html {
  const input =
    data &&
    html`<textarea name="data" aria-label="${data}" placeholder="${data}, as JSON" required>${initial !== undefined && JSON.stringify(valueToJson(initial))}</textarea>`
  const confirmation = isIrreversible && html`<label><input type="checkbox" required> ${warning}</label>`
  return postForm(url, html`${input}<button class="${isIrreversible && 'bad'}">${label}</button>${confirmation}`)
}
