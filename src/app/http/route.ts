/** The types of the HTTP route table, and the check of a request's query parameters against its route. */
import type { AppVerb } from '../../common/access/permissions.js'
import { invalidArgument } from '../../common/base/arguments.js'
import type { Schema } from '../../common/base/schema.js'
import type { App } from '../model/app-types.js'
import type { Access } from './access.js'
import type { Exchange } from './exchange.js'
import type { AccessRules } from './rules.js'

/** What a route needs to serve one request. */
export interface RouteContext {
  readonly app: App
  readonly exchange: Exchange
  readonly access: Access
  /** The decoded `:id` of the path, or an empty string if the route has none. */
  readonly id: string
  readonly query: URLSearchParams
  /** The part of the request's path that precedes the route's own. */
  readonly basePath: string
}

/** A route with the rules of the exposure that it comes from. */
export interface GuardedRoute extends Route {
  readonly rules: AccessRules
}

/** One entry of the route table, from which both the router and the OpenAPI document are built. */
export interface Route {
  readonly method: 'GET' | 'POST' | 'PUT'
  readonly path: string
  /** The entity type or workflow, on which the client needs `permission`. */
  readonly type: string
  readonly permission: AppVerb
  readonly description: RouteDescription
  serve(context: RouteContext): Promise<void>
}

export interface RouteDescription {
  readonly operationId: string
  readonly summary: string
  /** The route only explains why it is closed, so the OpenAPI document leaves it out. */
  readonly isClosed?: boolean
  readonly parameters?: readonly (
    | 'Idempotency-Key'
    | 'cursor'
    | 'through'
    | 'wait'
    | 'status'
    | 'label'
    | 'since'
    | 'after'
    | 'Last-Event-ID'
    | 'child'
    | 'question'
  )[]
  /** The schemas of the array in the parameter `args`. */
  readonly viewArguments?: readonly Schema[] | undefined
  readonly body?:
    | { readonly arguments: readonly Schema[] }
    | { readonly value: Schema | undefined }
    | { readonly fields: Readonly<Record<string, Schema | undefined>> }
    | { readonly jsonSchema: object }
  readonly statuses: readonly (200 | 202 | 204 | 404)[]
  readonly output?: Schema | undefined
  /** The response is a stream of server-sent events: of a value if the client asks for that, or of a run's output. */
  readonly stream?: 'view' | 'output'
}

/**
 * Refuses a query parameter that the route does not take. If it were ignored, a misspelled filter or cursor would seem
 * to have worked. `own` lists the parameters that the app's own code reads.
 */
export function expectKnownParameters(
  { description }: Route,
  query: URLSearchParams,
  own: readonly string[] = [],
): void {
  const { parameters = [], viewArguments } = description
  const inQuery = parameters.filter((name) => name !== 'Idempotency-Key' && name !== 'Last-Event-ID')
  const known: string[] = viewArguments === undefined ? inQuery : ['args', ...inQuery]
  for (const name of query.keys()) {
    if (known.includes(name) || own.includes(name)) continue
    const advice = "if the server's own code reads it, list it in the option queryParameters"
    throw invalidArgument('a query parameter', name, `${known.join(', ') || 'none'}; ${advice}`)
  }
}
