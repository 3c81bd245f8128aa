/** Serves the console's routes, with admission control, logins, the outcomes of forms, and error pages. */

import { randomUUID } from 'node:crypto'
import type { HttpBindings } from '@hono/node-server'
import { type Context, Hono, type HonoRequest } from 'hono'
import type { ContentfulStatusCode } from 'hono/utils/http-status'
import { HttpError, toErrorResponse } from '../../app/http/errors.js'
import { gatewayLimits } from '../../app/http/limits.js'
import { rejectCrossOrigin } from '../../app/http/request.js'
import { messageOf, RejectedError } from '../../app/model/entity/calls/outcome.js'
import type { Holdfast } from '../../client/types.js'
import { BoundedMap } from '../../common/base/bounded.js'
import { HoldfastError } from '../../common/base/errors.js'
import { parseAuthorization, unauthenticated } from '../../common/security/credentials.js'
import { CHALLENGE } from '../../common/security/http.js'
import { postForm, SEARCH_FIELD } from './form-controls.js'
import { type Content, type Html, html } from './html.js'
import { type Frame, note, PATHS, type Page, renderDocument, type Section, urlOf } from './layout.js'
import { BrowserSessions, loginPage, SESSION_NAME, sessionDocument } from './logins.js'
import { pageOrWholeText } from './long-texts.js'
import type { ConsolePorts } from './ports.js'
import { type ConsoleMemory, ConsoleRequest } from './request.js'
import { type Form, type Outcome, Submissions, withStampedForms } from './submissions.js'
import type { UserClients } from './user-clients.js'
import { readViewer, type Viewer } from './viewer.js'

type ConsoleContext = Context<{ Bindings: HttpBindings }>

export interface Route {
  readonly section: Section
  /** The browser keeps refreshing the page, even after an error. */
  readonly isLive?: true
  get(request: ConsoleRequest): Promise<Page | { type: string; text: string }>
  /** Performs a form's action, and returns a confirmation message. */
  post?(request: ConsoleRequest): Promise<Content>
}

export const HEADERS = {
  'Content-Security-Policy': [
    "default-src 'none'",
    "script-src 'self'",
    "connect-src 'self'",
    "style-src 'self'",
    "style-src-attr 'unsafe-inline'",
    'img-src data:',
    "base-uri 'none'",
    "form-action 'self'",
    "frame-ancestors 'none'",
  ].join('; '),
  'X-Content-Type-Options': 'nosniff',
  'Cache-Control': 'no-store',
}
const REQUESTS_MAX = 32

/** The outcome of a form, for the page to which it redirects. */
interface Notice extends Outcome {
  readonly target: string
  readonly fields: Form
  /** The fields of a search have made their page fail, so that page must not get them as parameters. */
  readonly isSearch?: true
}

/** One request, with what is known so far about the page that answers it. */
interface Exchange {
  readonly context: ConsoleContext
  readonly url: URL
  readonly notice: Notice | undefined
  /** The id of the session that the request names, or an empty string. */
  session: string
  /** The fields of a POST. */
  form: Form
  frame: Frame
}

export class ConsoleHandler {
  readonly router = new Hono<{ Bindings: HttpBindings }>()
  readonly #ports: ConsolePorts
  /** Undefined if the console needs no login. */
  readonly #clients: UserClients | undefined
  readonly #memory: ConsoleMemory
  readonly #sessions = new BrowserSessions()
  readonly #submissions = new Submissions()
  /** Each is shown once. URLs carry only a random key, so a link cannot forge a notice. */
  readonly #notices = new BoundedMap<string, Notice>(REQUESTS_MAX)
  #activeRequests = 0

  constructor(
    routes: ReadonlyMap<string, Route>,
    ports: ConsolePorts,
    clients: UserClients | undefined,
    memory: ConsoleMemory,
  ) {
    this.#memory = memory
    this.#ports = ports
    this.#clients = clients
    const { router } = this
    for (const [path, route] of routes)
      router.all(path, (context) =>
        clients !== undefined && context.req.method === 'GET' && context.req.header('sec-fetch-dest') === 'document'
          ? context.html(sessionDocument(), 200, HEADERS)
          : this.#handle(context, (exchange) => this.#serve(exchange, route)),
      )
    if (clients !== undefined) {
      router.get(PATHS.login, (context) =>
        this.#handle(context, (exchange) => respond(exchange, 200, loginPage(context.req.query('next')))),
      )
      router.post(PATHS.login, (context) => this.#handle(context, (exchange) => this.#logIn(exchange, clients)))
      router.post(PATHS.logout, (context) => this.#handle(context, (exchange) => this.#logOut(exchange)))
    }
    router.notFound((context) =>
      this.#handle(context, () => Promise.reject(new HoldfastError('NOT_FOUND', 'there is no such page'))),
    )
  }

  async #handle(context: ConsoleContext, serve: (exchange: Exchange) => Response | Promise<Response>) {
    const noticeKey = context.req.query('notice') ?? ''
    const notice = this.#notices.get(noticeKey)
    this.#notices.delete(noticeKey)
    const failedForm = notice?.isFailure ? { target: notice.target, fields: notice.fields } : undefined
    const session = context.req.header(SESSION_NAME) ?? ''
    const frame = { notice: notice?.notice, failedForm }
    const exchange: Exchange = { context, url: new URL(context.req.url), notice, session, form: {}, frame }
    for (const [name, value] of Object.entries(HEADERS)) context.header(name, value)
    try {
      rejectCrossOrigin(context.env.incoming)
      // This comes before the admission, so that a stranger's unfinished forms cannot lock operators out.
      if (context.req.method === 'POST') {
        const { [SESSION_NAME]: ofForm = session, ...form } = await readForm(context.req)
        exchange.session = ofForm
        exchange.form = form
      }
      using _ = this.#admit()
      return await serve(exchange)
    } catch (error) {
      return this.#respondWithError(exchange, error)
    }
  }

  #admit(): Disposable {
    if (this.#activeRequests >= REQUESTS_MAX)
      throw new HoldfastError('OVERLOADED', 'too many pages are loading; try again')
    this.#activeRequests++
    return { [Symbol.dispose]: () => void this.#activeRequests-- }
  }

  async #serve(exchange: Exchange, { section, isLive, get, post }: Route): Promise<Response> {
    const { context, url, notice, form } = exchange
    const { req } = context
    exchange.frame = { ...exchange.frame, section, isLive }
    const query = Object.fromEntries(url.searchParams)
    const isRead = req.method === 'GET' || req.method === 'HEAD'
    if (!isRead && (req.method !== 'POST' || post === undefined))
      throw new HttpError(405, 'INVALID_ARGUMENT', 'expected GET')
    return this.#asUser(exchange, async (db, viewer) => {
      const requestWith = (fields: Form | undefined) =>
        new ConsoleRequest({ ...this.#ports, db }, { ...fields, ...query, ...req.param() }, this.#memory, viewer)
      if (isRead)
        return respond(
          exchange,
          200,
          await pageOrWholeText(url, () => get(requestWith(notice?.isSearch ? {} : notice?.fields))),
        )
      const target = url.pathname + url.search
      const outcome = await this.#submissions.once({ user: viewer.name, url, form }, () =>
        post!(requestWith(form)).then((text) => ({ notice: note('good', text), isFailure: false }), failureOf),
      )
      return this.#redirect(context, url, { ...outcome, target, fields: form })
    })
  }

  /** Calls `action` with the client of the user whose session or Authorization header the request has. */
  #asUser<T>(exchange: Exchange, action: (db: Holdfast, viewer: Viewer) => Promise<T>): Promise<T> {
    const { db } = this.#ports
    if (this.#clients === undefined) return readViewer(db).then((viewer) => action(db, viewer))
    const ofSession = this.#sessions.loginOf(exchange.session)
    const header = exchange.context.req.header('authorization')
    const login = ofSession ?? (header === undefined ? undefined : parseAuthorization(header))
    if (login === undefined)
      throw unauthenticated('log in with a user name and password; see `holdfast user put --help`')
    const showAccount = (name: string | null) => {
      const logout = ofSession && postForm(PATHS.logout, html`<button>Log out</button>`)
      exchange.frame = { ...exchange.frame, account: html`<div id="account"><b>${name}</b>${logout}</div>` }
    }
    // Logging out must be possible during an outage too.
    if (ofSession !== undefined && 'user' in ofSession) showAccount(ofSession.user)
    return this.#clients.withClient(login, async (db) => {
      const viewer = await readViewer(db)
      showAccount(viewer.name)
      return action(db, viewer)
    })
  }

  async #logIn({ context, url, session, form }: Exchange, clients: UserClients): Promise<Response> {
    const { user = '', password = '' } = form
    try {
      await clients.withClient({ user, password }, readViewer)
    } catch (error) {
      return this.#redirect(context, url, { ...failureOf(error), target: url.pathname + url.search, fields: { user } })
    }
    this.#sessions.end(session)
    const page = ownUrl(url.searchParams.get('next'), url)
    const next = page === undefined ? '/' : page.pathname + page.search
    return context.html(sessionDocument({ session: this.#sessions.begin({ user, password }), next }))
  }

  #logOut({ context, session }: Exchange): Response {
    this.#sessions.end(session)
    return context.redirect(PATHS.login, 303)
  }

  /** Shows the outcome of a form on a page that is fetched with GET, so that a reload does not submit it again. */
  #redirect(context: ConsoleContext, page: URL, notice: Notice): Response {
    const key = randomUUID()
    this.#notices.set(key, notice)
    const query = new URLSearchParams(page.search)
    query.set('notice', key)
    return context.redirect(`${page.pathname}?${query}`, 303)
  }

  #respondWithError(exchange: Exchange, error: unknown): Response {
    const { context, url, notice } = exchange
    const { req } = context
    const status =
      error instanceof RejectedError ? 404 : error instanceof HoldfastError ? toErrorResponse(error).status : 500
    // Only browsers send this header. A challenge would open their own dialog, from which nobody can log out.
    if (status === 401 && req.header('sec-fetch-dest') !== undefined) return this.#redirectToLogin(exchange)
    if (status === 401) context.header(...CHALLENGE)
    // The form may have deleted what its page has shown.
    if (status === 404 && notice !== undefined)
      return respond(exchange, status, { title: 'Nothing is left here', isStatic: true, body: null })
    const isSearch = url.searchParams.has(SEARCH_FIELD) && !url.searchParams.has('refresh') && notice === undefined
    const pageOfForm = ownUrl(req.header('holdfast-referrer') ?? req.header('referer'), url)
    if (isSearch && pageOfForm !== undefined && [400, 404].includes(status))
      return this.#redirect(context, pageOfForm, {
        ...failureOf(error),
        target: url.pathname,
        fields: Object.fromEntries(url.searchParams),
        isSearch: true,
      })
    const isStatic = [400, 401, 403].includes(status)
    return respond(exchange, status, { title: 'Cannot show this page', isStatic, body: errorNote(error) })
  }

  #redirectToLogin({ context, url, session }: Exchange): Response {
    this.#sessions.end(session)
    const page = urlOf(PATHS.login, { next: url.pathname + url.search })
    if (context.req.method !== 'POST') return context.redirect(page, 303)
    const notice = note('bad', 'Nothing was done, because your session has ended. Log in, and submit the form again.')
    return this.#redirect(context, new URL(page, url), { notice, isFailure: false, target: '', fields: {} })
  }
}

function respond({ context, frame }: Exchange, status: number, content: Awaited<ReturnType<Route['get']>>): Response {
  const { type, text } =
    'text' in content ? content : { type: 'text/html', text: withStampedForms(renderDocument(content, frame)) }
  return context.body(text, status as ContentfulStatusCode, { 'Content-Type': `${type}; charset=utf-8` })
}

/** Parses an address that a request has supplied. It is undefined if a redirect to its path could leave the console. */
function ownUrl(address: string | null | undefined, current: URL): URL | undefined {
  const url = address ? URL.parse(address, current.href) : null
  return url?.host === current.host && /^\/(?![/\\])/.test(url.pathname) ? url : undefined
}

async function readForm(req: HonoRequest): Promise<Form> {
  const { bodyBytesMax } = gatewayLimits
  if (Number(req.header('content-length') ?? (req.header('transfer-encoding') ? Number.NaN : 0)) <= bodyBytesMax)
    return Object.fromEntries(new URLSearchParams(await req.text()))
  throw new HoldfastError('TOO_LARGE', `expected a form with a Content-Length of at most ${bodyBytesMax}`)
}

function failureOf(error: unknown): Outcome {
  return { notice: errorNote(error), isFailure: true }
}

function errorNote(error: unknown): Html {
  return note('bad', error instanceof HoldfastError ? `${error.code}: ${error.message}` : messageOf(error))
}
