/**
 * Keeps pages small without hiding anything. A page shows the start of a long text, and links to all of it. The link is
 * the page's own address with the text's hash, so following it renders the page again, with the user's permissions.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { hash } from 'node:crypto'
import { RejectedError } from '../../app/model/entity/calls/outcome.js'
import { type Content, html } from './html.js'

const PARAMETER = 'whole'

interface PageScope {
  readonly url: URL
  /** The text that the URL asks for, once the page has come to it. */
  wanted?: string
}

/** The components that show values are many calls below a page's handler. */
const currentPage = new AsyncLocalStorage<PageScope>()

/** Renders a page, or returns the text that its URL asks for. */
export async function pageOrWholeText<T>(
  url: URL,
  render: () => Promise<T>,
): Promise<T | { type: string; text: string }> {
  const scope: PageScope = { url }
  const page = await currentPage.run(scope, render)
  if (!url.searchParams.has(PARAMETER)) return page
  if (scope.wanted !== undefined) return { type: 'text/plain', text: scope.wanted }
  throw new RejectedError('NOT_FOUND', 'this value has changed, or has left its page; go back, and open it again')
}

/** Returns up to `lengthMax` characters. The outcome of a form cannot be rendered again, so there it returns all. */
export function abridged(text: string, lengthMax: number): Content {
  const scope = currentPage.getStore()
  if (text.length <= lengthMax || scope === undefined) return text
  const digest = hash('sha256', text, 'base64url')
  const query = new URLSearchParams(scope.url.search)
  if (query.get(PARAMETER) === digest) scope.wanted = text
  for (const name of ['notice', 'refresh']) query.delete(name)
  query.set(PARAMETER, digest)
  const url = `${scope.url.pathname}?${query}`
  return html`${text.slice(0, lengthMax)}… <a href="${url}">Show all ${text.length.toLocaleString('en')} characters</a>`
}
