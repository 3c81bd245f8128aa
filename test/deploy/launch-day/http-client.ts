import { randomInt, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { type ClientHttp2Session, connect } from 'node:http2'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { passwordOf } from './model.js'

export const ORIGIN = 'https://shop.example.com'
const SESSIONS = 32
const ATTEMPTS_MAX = 3
const TIMEOUT_MS = 30_000

interface Answer {
  /** 0 if the connection has failed. */
  readonly status: number
  readonly body: string
  readonly retryAfterSeconds: number
}

export class HttpFailure extends Error {
  /** The app's error code, or else the status. */
  readonly code: string

  constructor({ status, body }: Answer) {
    super(`${status} ${body}`)
    this.code = /"code":"(\w+)"/.exec(body)?.[1] ?? `status ${status}`
  }
}

/** Visitors share their connections to the balancer, whose handshakes would otherwise take the CPU from the app. */
const sessions = new Map<number, ClientHttp2Session>()

function pickSession(): ClientHttp2Session {
  const number = randomInt(SESSIONS)
  let session = sessions.get(number)
  if (session === undefined || session.closed || session.destroyed) {
    // The session's requests report its errors.
    session = connect(ORIGIN).on('error', () => {})
    sessions.set(number, session)
  }
  return session
}

async function send(path: string, headers: Record<string, string>, input: string): Promise<Answer> {
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    const length = Buffer.byteLength(input)
    const stream = pickSession().request(
      { ':method': 'POST', ':path': path, 'content-length': length, ...headers },
      { signal },
    )
    stream.end(input)
    const [[response], body] = await Promise.all([once(stream, 'response', { signal }), text(stream)])
    // Node.js ends a cancelled stream without an error.
    if (stream.rstCode) throw new Error(`the stream was reset with the code ${stream.rstCode}`)
    return { status: response[':status'], body, retryAfterSeconds: Number(response['retry-after'] ?? 1) }
  } catch (error) {
    return { status: 0, body: String(error), retryAfterSeconds: 1 }
  }
}

/** Retries under one idempotency key, as the guides advise for overload and for a lost machine. */
export async function post<T>(path: string, input: unknown, token?: string): Promise<T> {
  const headers = {
    'content-type': 'application/json',
    'idempotency-key': randomUUID(),
    ...(token !== undefined && { authorization: `Bearer ${token}` }),
  }
  for (let attempt = 1; ; attempt++) {
    const answer = await send(path, headers, JSON.stringify(input))
    if ([200, 204].includes(answer.status)) return JSON.parse(answer.body || 'null')
    const isTemporary = [0, 502, 503, 504].includes(answer.status)
    if (!isTemporary || attempt === ATTEMPTS_MAX) throw new HttpFailure(answer)
    await sleep(1_000 * (answer.retryAfterSeconds + Math.random()))
  }
}

/** Returns a token. */
export const logIn = (user: string) => post<string>('/login', { user, password: passwordOf(user) })
