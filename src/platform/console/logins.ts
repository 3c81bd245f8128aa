/** The sessions of users who have logged in with a browser, and the page on which they do. */
import { randomBytes } from 'node:crypto'
import type { HttpBindings } from '@hono/node-server'
import type { Context } from 'hono'
import { deleteCookie, getCookie, setCookie } from 'hono/cookie'
import { BoundedMap } from '../../common/base/bounded.js'
import type { Login } from '../../common/security/credentials.js'
import { postForm } from './form-controls.js'
import { html } from './html.js'
import { PATHS, type Page, urlOf } from './layout.js'

export type ConsoleContext = Context<{ Bindings: HttpBindings }>

const SESSION_MS = 12 * 3_600_000
const SESSIONS_MAX = 1_000

/** A cookie holds only a random id. The credentials stay in this process, so a restart ends all sessions. */
export class BrowserSessions {
  readonly #sessions = new BoundedMap<string, { readonly login: Login; readonly endsAtMs: number }>(SESSIONS_MAX)

  begin(context: ConsoleContext, login: Login): void {
    this.end(context)
    const id = randomBytes(32).toString('base64url')
    this.#sessions.set(id, { login, endsAtMs: Date.now() + SESSION_MS })
    const secure = 'encrypted' in context.env.incoming.socket
    // With Strict, a link in an alert would lead to the login page. Posts from other sites fail the check of the origin.
    setCookie(context, cookieNameOf(context), id, { httpOnly: true, sameSite: 'Lax', secure, path: '/' })
  }

  /** Returns the credentials of the request's session, unless it has none or that has ended. */
  loginOf(context: ConsoleContext): Login | undefined {
    for (const [id, { endsAtMs }] of this.#sessions) if (endsAtMs <= Date.now()) this.#sessions.delete(id)
    return this.#sessions.get(getCookie(context, cookieNameOf(context)) ?? '')?.login
  }

  end(context: ConsoleContext): void {
    const id = getCookie(context, cookieNameOf(context))
    if (id === undefined) return
    this.#sessions.delete(id)
    deleteCookie(context, cookieNameOf(context), { path: '/' })
  }
}

/** The ports of a host share their cookies, as when the consoles of two clusters are forwarded to localhost. */
function cookieNameOf({ req }: ConsoleContext): string {
  return `holdfast-console-${new URL(req.url).port}`
}

/** `next` is the page that the user has asked for. */
export function loginPage(next: string | undefined): Page {
  const fields = html`<label>User<input name="user" autocomplete="username" autocapitalize="none" required autofocus></label>
<label>Password<input type="password" name="password" autocomplete="current-password" required></label>
<small class="dim">An admin sets passwords with <code>holdfast user put</code>.</small>
<button class="primary">Log in</button>`
  return { title: 'Log in', body: postForm(urlOf(PATHS.login, { next }), fields, 'card stacked') }
}
