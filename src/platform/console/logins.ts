/**
 * The sessions of users who have logged in with a browser, and the page on which they do.
 *
 * A browser would send a cookie to every port of the host name, and so to the apps on that machine. It therefore keeps
 * the id of a session in `localStorage`, which belongs to one port, and assets/console/session.js fetches each page.
 */
import { randomBytes } from 'node:crypto'
import { BoundedMap } from '../../common/base/bounded.js'
import type { Login } from '../../common/security/credentials.js'
import { postForm } from './form-controls.js'
import { html } from './html.js'
import { PATHS, type Page, urlOf } from './layout.js'

/** The header, or the field of a form, that holds the id of a session. */
export const SESSION_NAME = 'holdfast-session'

const SESSION_MS = 12 * 3_600_000
const SESSIONS_MAX = 1_000

/** A browser gets only a random id. The credentials stay in this process, so a restart ends all sessions. */
export class BrowserSessions {
  readonly #sessions = new BoundedMap<string, { readonly login: Login; readonly endsAtMs: number }>(SESSIONS_MAX)

  /** Returns the id of the new session. */
  begin(login: Login): string {
    const id = randomBytes(32).toString('base64url')
    this.#sessions.set(id, { login, endsAtMs: Date.now() + SESSION_MS })
    return id
  }

  /** Returns the credentials of a session, unless it is unknown or has ended. */
  loginOf(id: string): Login | undefined {
    for (const [each, { endsAtMs }] of this.#sessions) if (endsAtMs <= Date.now()) this.#sessions.delete(each)
    return this.#sessions.get(id)?.login
  }

  end(id: string): void {
    this.#sessions.delete(id)
  }
}

/** Renders the document that fetches the page at its own address. After a login, it stores the session and opens `next`. */
export function sessionDocument(begun?: { session: string; next: string }): string {
  const data = begun && html` data-session="${begun.session}" data-next="${begun.next}"`
  return html`<!doctype html><script src="/assets/session.js"${data}></script>
<noscript>The console needs JavaScript to keep you logged in.</noscript>`.toString()
}

/** `next` is the page that the user has asked for. */
export function loginPage(next: string | undefined): Page {
  const fields = html`<label>User<input name="user" autocomplete="username" autocapitalize="none" required autofocus></label>
<label>Password<input type="password" name="password" autocomplete="current-password" required></label>
<small class="dim">An admin sets passwords with <code>holdfast user put</code>.</small>
<button class="primary">Log in</button>`
  return { title: 'Log in', body: postForm(urlOf(PATHS.login, { next }), fields, 'card stacked') }
}
