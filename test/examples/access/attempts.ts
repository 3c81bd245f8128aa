/** Lists every request that an app serves, from its own route tables, and sends one on its transport. */
import { randomUUID } from 'node:crypto'
import { on } from 'node:events'
import { WebSocket } from 'ws'
import { gatewayLimits } from '../../../src/app/http/limits.js'
import type { Route } from '../../../src/app/http/route.js'
import { type HttpDeps, HttpService } from '../../../src/app/http/service.js'
import type { Endpoint } from '../../../src/app/http/socket/endpoint.js'
import { endpointsOf } from '../../../src/app/http/socket/endpoints.js'
import type { Exposure } from '../../../src/app/index.js'
import { FrameReader, PROTOCOL, type ServerMessage, type WireError } from '../../../src/browser/protocol.js'
import { silentLogger } from '../../../src/common/base/ports.js'

/** The test's `authenticate` takes the caller from this header. */
export const CALLER_HEADER = 'x-test-caller'
const ANSWER_TIMEOUT_MS = 30_000

export type Answer = { readonly text: string } | { readonly error: WireError }

export interface Target {
  readonly url: string
  readonly caller: string | null
  readonly id: string
  readonly inputs: Readonly<Record<string, unknown>>
}

export interface Attempt {
  readonly type: string
  /** Such as `cart.call.add`. It is the same on every transport. */
  readonly operation: string
  readonly transport: 'HTTP' | 'an event stream' | 'a socket' | "a socket's watch"
  readonly isWrite: boolean
  /** The request starts a run under the target's id. */
  readonly choosesId: boolean
  send(target: Target): Promise<Answer>
}

/** The names of a socket's requests in the OpenAPI document, where they differ. */
const SOCKET_OPERATIONS: Readonly<Record<string, string>> = {
  watch: 'query',
  queryList: 'list',
  watchList: 'list',
  queryRun: 'published',
  watchRun: 'published',
}

/** Reads come first, so that they see the victim's data unchanged. A result comes last, because a change ends its run. */
export function attemptsOn(exposures: readonly Exposure[]): Attempt[] {
  // A service uses its other dependencies only to serve requests.
  const { routes } = new HttpService({ limits: gatewayLimits, logger: silentLogger } as HttpDeps, { expose: exposures })
  const attempts = [...routes.flatMap(httpAttempts), ...exposures.flatMap(endpointsOf).flatMap(socketAttempts)]
  const rank = ({ operation, isWrite }: Attempt) => (operation.endsWith('.result') ? 2 : Number(isWrite))
  return attempts.sort((a, b) => rank(a) - rank(b))
}

function describe(type: string, operation: string) {
  return { type, operation, choosesId: /^[^.]+\.(startWithId|signalWithStart)/.test(operation) }
}

function inputOf(operation: string, inputs: Target['inputs']): unknown {
  const [type, kind, name] = operation.split('.')
  const startInput = inputs[`${type}.start`]
  if (kind === 'startWithId') return startInput
  if (kind === 'signalWithStart') return { input: startInput, data: inputs[`${type}.signal.${name}`] }
  const takesArguments = ['call', 'query', 'list', 'live', 'published'].includes(kind!)
  return inputs[operation] ?? (takesArguments ? [] : undefined)
}

const headersOf = (caller: string | null) => (caller === null ? {} : { [CALLER_HEADER]: caller })

function httpAttempts(route: Route): Attempt[] {
  const { operationId, stream } = route.description
  const common = { ...describe(route.type, operationId), isWrite: route.method !== 'GET' }
  const plain: Attempt = { ...common, transport: 'HTTP', send: (target) => sendHttp(route, target, 'application/json') }
  const streamed: Attempt = {
    ...common,
    transport: 'an event stream',
    send: (target) => sendHttp(route, target, 'text/event-stream'),
  }
  if (stream === undefined) return [plain]
  return stream === 'output' ? [streamed] : [plain, streamed]
}

async function sendHttp({ method, path, description }: Route, target: Target, accept: string): Promise<Answer> {
  const input = JSON.stringify(inputOf(description.operationId, target.inputs))
  const url = new URL(target.url + path.replace(':id', encodeURIComponent(target.id)))
  if (description.viewArguments !== undefined) url.searchParams.set('args', input)
  const response = await fetch(url, {
    method,
    headers: { accept, 'content-type': 'application/json', ...headersOf(target.caller) },
    body: method === 'GET' ? null : (input ?? null),
    signal: AbortSignal.timeout(ANSWER_TIMEOUT_MS),
  })
  if (!response.ok) return { error: (await response.json()) as WireError }
  let text = ''
  for await (const chunk of response.body ?? []) {
    text += Buffer.from(chunk).toString()
    // A stream does not end, so its first event has to do.
    if (/^data: .*\n/m.test(text)) break
  }
  return { text }
}

function socketAttempts({ op, type, name, isWrite = false }: Endpoint): Attempt[] {
  const attempt = (kind: string, hasId: boolean): Attempt => {
    const operation = [type, kind, name].filter((part) => part !== undefined).join('.')
    return {
      ...describe(type, operation),
      transport: op.startsWith('watch') ? "a socket's watch" : 'a socket',
      isWrite,
      send: (target) =>
        sendOnSocket(target, {
          op,
          type,
          name,
          id: hasId ? target.id : undefined,
          body: inputOf(operation, target.inputs),
        }),
    }
  }
  if (op === 'start') return [attempt('start', false), attempt('startWithId', true)]
  const kind = SOCKET_OPERATIONS[op] ?? op
  return [attempt(kind, kind !== 'list')]
}

async function sendOnSocket({ url, caller }: Target, request: object): Promise<Answer> {
  const socket = new WebSocket(`${url}/-/socket`, PROTOCOL, { headers: headersOf(caller) })
  const reader = new FrameReader()
  let framesRead = 0
  try {
    for await (const [frame] of on(socket, 'message', { signal: AbortSignal.timeout(ANSWER_TIMEOUT_MS) })) {
      const { header, lines } = reader.read(String(frame))!
      framesRead++
      // A caller is present, and so sees a live view, only while its socket acknowledges frames.
      if (header > 0) socket.send(`${framesRead} `)
      for (const line of lines) {
        const message: ServerMessage = JSON.parse(line)
        if ('error' in message && message.error !== undefined) return { error: message.error }
        if (message.op !== 'hello') return { text: line }
        socket.send(`${framesRead} ${JSON.stringify({ n: 1, key: `${randomUUID()}@${Date.now()}`, ...request })}\n`)
      }
    }
    throw new Error('the socket has ended')
  } catch (error) {
    return { error: { code: 'NO_ANSWER', message: String(error) } }
  } finally {
    socket.terminate()
  }
}
