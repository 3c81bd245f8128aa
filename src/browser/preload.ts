/** Reads a view while a page is rendered on a server (decision 0177). */
import type { Arguments } from '../app/model/entity/types.js'
import { ClientError, clientError, expectOnlyOptions } from './errors.js'
import type { RequestFields, WireError } from './protocol.js'
import type { ListPageOptions, Preloaded, PreloadOptions, RemoteLists, ViewSelector, ViewValue } from './types.js'
import { fromJson } from './values.js'
import { storeOf } from './view-store.js'

/** Longer than a server's default timeout, whose error says more. */
const TIMEOUT_MS = 15_000
const RETRY_DELAYS_MS = [50, 250, 1_000]

/** The headers that describe the request for the page, or its connection, and not the visitor. */
const NOT_FORWARDED =
  /^(:|content-|if-|(host|origin|accept|accept-encoding|connection|keep-alive|upgrade|te|trailer|transfer-encoding|expect|last-event-id)$)/i

interface Answer {
  readonly json: unknown
  readonly readMs: number
}

/**
 * Reads a view, a list or a published value for a page that is being rendered on a server. It makes an HTTP request
 * with the visitor's headers, so `authenticate` and `authorize` apply as they do to the page's socket. Render the `value`
 * of the result, or pass the whole result to `useView`, which keeps it live.
 *
 * @param source - The result of `client.entity`, `client.lists` or `client.getRun`. The client opens no socket.
 * @param view - The name of the view, or an array of its name and its arguments.
 * @throws ClientError with the server's code, such as `PERMISSION_DENIED`, or `UNAVAILABLE` without an answer in 15 s.
 * Within that time, an unavailable server is asked three more times.
 */
export function preloadView<Views, Name extends keyof Views & string>(
  source: { readonly '~views'?: Views },
  view: ViewSelector<NoInfer<Views>, Name>,
  options: PreloadOptions,
): Promise<Preloaded<ViewValue<Views, Name>>>
/** Reads a later page of a list. Only the first page can be passed to `useView`, so render its `value`. */
export function preloadView<Lists, Name extends keyof Lists & string>(
  source: RemoteLists<Lists>,
  page: readonly [Name, ...Arguments<NoInfer<Lists>[Name]>, ListPageOptions],
  options: PreloadOptions,
): Promise<Preloaded<ViewValue<Lists, Name>>>
export async function preloadView(
  source: object,
  view: unknown,
  ...rest: [PreloadOptions]
): Promise<Preloaded<unknown>> {
  expectOnlyOptions('preloadView(source, [view, ...args])', rest, 'url', 'headers')
  const { url, headers = {} } = rest[0] ?? {}
  const { key } = storeOf(source, view)
  const entries = Symbol.iterator in headers ? [...headers] : Object.entries(headers)
  const forwarded = entries
    .filter(([name, value]) => value !== undefined && !NOT_FORWARDED.test(name))
    .map(([name, value]): [string, string] => [name, String(value)])
  const { json, readMs } = await getWithRetries(urlOf(String(url), JSON.parse(key)), forwarded)
  // Cloning turns a Buffer, which frameworks cannot send to a page, into the Uint8Array that the page's watch gets.
  return { key, value: structuredClone(fromJson(json)), readMs }
}

function urlOf(base: string, fields: RequestFields): URL {
  if (!/^https?:\/\/./.test(base))
    throw clientError('INVALID_ARGUMENT', `url is ${base}; expected an absolute URL, such as http://127.0.0.1:7800`)
  const url = new URL(base)
  url.pathname = `${url.pathname.replace(/\/$/, '')}/${routeOf(fields).map(encodeSegment).join('/')}`
  if ((fields.body as unknown[]).length > 0) url.searchParams.set('args', JSON.stringify(fields.body))
  return url
}

function routeOf({ op, type, id, name }: RequestFields): (string | undefined)[] {
  if (op === 'watch') return [type, id, name]
  if (op === 'watchList') return ['-', 'lists', type, name]
  if (op === 'watchRun') return ['-', 'runs', type, id, 'published', name]
  throw clientError('INVALID_ARGUMENT', `the live view ${name} cannot be preloaded; watch it in the page`)
}

/** An id often comes from the page's address, and must not lead to another route. */
function encodeSegment(segment = ''): string {
  if (/^\.{0,2}$/.test(segment)) throw clientError('INVALID_ARGUMENT', `'${segment}' cannot be part of a URL's path`)
  return encodeURIComponent(segment)
}

/** A deploy or a crash closes connections that `fetch` keeps alive. A socket would reconnect, so a page should not fail. */
async function getWithRetries(url: URL, headers: [string, string][]): Promise<Answer> {
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  for (const delayMs of RETRY_DELAYS_MS) {
    try {
      return await get(url, headers, signal)
    } catch (error) {
      const isTransient = error instanceof ClientError && error.code === 'UNAVAILABLE' && !error.isRejection
      if (!isTransient || signal.aborted) throw error
    }
    await new Promise((resolve) => setTimeout(resolve, delayMs))
  }
  return get(url, headers, signal)
}

async function get(url: URL, headers: [string, string][], signal: AbortSignal): Promise<Answer> {
  const unavailable = (problem: string) =>
    clientError('UNAVAILABLE', `${url.origin}${url.pathname} ${problem}; check that the app is served there`)
  // A framework may cache what `fetch` returns, and a redirect would take the visitor's headers elsewhere.
  const init = { headers, cache: 'no-store', redirect: 'manual', signal } as const
  const response = await fetch(url, init).catch((error: Error) => {
    // Next.js throws an error of its own through `fetch` to stop prerendering a page.
    if (!['TypeError', 'TimeoutError'].includes(error.name)) throw error
    throw unavailable(`did not answer (${error.cause ?? error})`)
  })
  const readMs = Number(response.headers.get('holdfast-time'))
  if (response.status === 204) return { json: undefined, readMs }
  const json: unknown = await response.json().catch(() => undefined)
  if (response.ok && json !== undefined) return { json, readMs }
  const error = json as WireError | undefined
  if (typeof error?.code !== 'string') throw unavailable(`answered with the status ${response.status} and no view`)
  throw new ClientError({ ...error, details: fromJson(error.details) })
}
