/** A client that makes the same request over each transport. It never retries, and keeps open what it has opened. */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { FrameReader, PROTOCOL, toFrames } from '../../../../src/browser/protocol.js'

/** A command or view. `args` is JSON text. */
export interface Target {
  readonly type: string
  readonly id: string
  readonly name: string
  readonly args?: string
}

/** `code` is `OK`, that of an error, or `CLOSED` if the server has closed the connection instead of answering. */
export interface Answer {
  readonly code: string
  readonly message?: string
  readonly status?: number | undefined
}

interface Identity {
  readonly headers?: Record<string, string>
  readonly localAddress?: string
}

const CLOSED = { code: 'CLOSED' }
export const pathOf = ({ type, id, name }: Target) => `/${type}/${encodeURIComponent(id)}/${name}`
const viewPathOf = (target: Target) => `${pathOf(target)}?args=${encodeURIComponent(target.args ?? '[]')}`
const listPathOf = ({ type, name, args = '[]' }: Target) => `/-/lists/${type}/${name}?args=${encodeURIComponent(args)}`

export const TRANSPORTS = {
  'a GET': (visitor, target) => visitor.ask('GET', viewPathOf(target)),
  'a POST': (visitor, target) => visitor.ask('POST', pathOf(target), target.args),
  'an event stream': (visitor, target) => visitor.stream(viewPathOf(target)),
  "a socket's query": (visitor, target) => visitor.openSocket().ask('query', target),
  "a socket's call": (visitor, target) => visitor.openSocket().ask('call', target),
  "a socket's watch": (visitor, target) => visitor.openSocket().ask('watch', target),
} satisfies Record<string, (visitor: Visitor, target: Target) => Promise<Answer>>

export type TransportName = keyof typeof TRANSPORTS

export const LIST_TRANSPORTS = {
  'a GET of a list': (visitor, target) => visitor.ask('GET', listPathOf(target)),
  'an event stream of a list': (visitor, target) => visitor.stream(listPathOf(target)),
  "a socket's query of a list": (visitor, target) => visitor.openSocket().ask('queryList', target),
  "a socket's watch of a list": (visitor, target) => visitor.openSocket().ask('watchList', target),
} satisfies Record<string, (visitor: Visitor, target: Target) => Promise<Answer>>

export class Visitor {
  readonly #url: string
  readonly #identity: Identity
  readonly #closers: (() => void)[] = []

  constructor(url: string, identity: Identity = {}) {
    this.#url = url
    this.#identity = identity
    onTestFinished(() => this.leave())
  }

  async send(method: string, path: string, body?: string, extra: object = {}): Promise<IncomingMessage> {
    const headers = {
      connection: 'keep-alive',
      'content-type': 'application/json',
      ...this.#identity.headers,
      ...extra,
    }
    const sent = request(this.#url + path, { ...this.#identity, method, headers, agent: false })
    this.#closers.push(() => sent.destroy())
    sent.on('error', () => {}).end(body)
    const [response] = await once(sent, 'response')
    return response
  }

  ask(method: string, path: string, body?: string): Promise<Answer> {
    return this.send(method, path, body)
      .then(answerOf)
      .catch(() => CLOSED)
  }

  /** Waits for the first event. */
  async stream(path: string): Promise<Answer> {
    const response = await this.send('GET', path, undefined, { accept: 'text/event-stream' }).catch(() => null)
    if (response === null) return CLOSED
    if (response.statusCode !== 200) return answerOf(response)
    return new Promise((resolve) => {
      response.on('close', () => resolve(CLOSED))
      response.on('data', (chunk) => {
        const data = /^data: (.*)/m.exec(String(chunk))?.[1]
        if (data !== undefined) resolve(chunk.includes('event: failure') ? JSON.parse(data) : { code: 'OK' })
      })
    })
  }

  openSocket(): RawSocket {
    const socket = new WebSocket(`${this.#url}/-/socket`, PROTOCOL, this.#identity)
    this.#closers.push(() => socket.terminate())
    return new RawSocket(socket)
  }

  /** Opens a TCP connection that sends nothing. */
  async openIdle(onClose: () => void): Promise<void> {
    const { hostname: host, port } = new URL(this.#url)
    const socket = connect({ ...this.#identity, host, port: Number(port) })
    this.#closers.push(() => socket.destroy())
    socket.on('error', () => {}).on('close', onClose)
    await once(socket.resume(), 'connect')
  }

  /** Sends a text on a new connection, at once. Resolves with all that it has received when the connection closes. */
  async sendRaw(text: string): Promise<string> {
    const { hostname: host, port } = new URL(this.#url)
    const socket = connect({ ...this.#identity, host, port: Number(port) })
    this.#closers.push(() => socket.destroy())
    let received = ''
    const onData = (chunk: Buffer) => {
      received += chunk
    }
    socket.on('data', onData)
    socket.on('error', () => {}).write(text)
    await new Promise((resolve) => socket.once('close', resolve))
    return received
  }

  /** The text of a request of this visitor. Each of the `extra` headers ends with a line break. */
  textOf(method: string, path: string, { extra = '', body = '' } = {}): string {
    const url = new URL(this.#url + path)
    const headers = Object.entries({ host: url.host, ...this.#identity.headers }).map(
      (pair) => `${pair.join(': ')}\r\n`,
    )
    if (body !== '') headers.push(`content-type: application/json\r\ncontent-length: ${body.length}\r\n`)
    return `${method} ${url.pathname}${url.search} HTTP/1.1\r\n${headers.join('')}${extra}\r\n${body}`
  }

  leave(): void {
    for (const close of this.#closers.splice(0)) close()
  }
}

async function answerOf(response: IncomingMessage): Promise<Answer> {
  const status = response.statusCode!
  const body = await text(response)
  if (status < 300) return { code: 'OK', status }
  return { status, ...(body.startsWith('{') ? JSON.parse(body) : { code: 'UNAVAILABLE', message: body }) }
}

class RawSocket {
  readonly #socket: WebSocket
  readonly #reader = new FrameReader()
  /** By request number. The greeting is number 0. */
  readonly #waiters: ((answer: Answer) => void)[] = []
  readonly #greeting = this.#nextAnswer()
  #frames = 0
  #serverMs = 0

  constructor(socket: WebSocket) {
    this.#socket = socket
    socket.on('error', () => {})
    socket.on('message', (frame) => this.#onFrame(String(frame)))
    socket.on('close', () => {
      for (const resolve of this.#waiters) resolve(CLOSED)
    })
  }

  async ask(op: string, { args = '[]', ...target }: Partial<Target & { key: string }>): Promise<Answer> {
    const greeting = await this.#greeting
    if (greeting.code !== 'OK') return greeting
    if (this.#socket.readyState !== WebSocket.OPEN) return CLOSED
    const fields = JSON.stringify({ n: this.#waiters.length, op, key: `${randomUUID()}@${this.#serverMs}`, ...target })
    this.#write(`${fields.slice(0, -1)},"body":${args}}\n`)
    return this.#nextAnswer()
  }

  /** Sends many requests in as few frames as possible, and without waiting for an answer. */
  async flood(count: number, fields: object): Promise<Answer[]> {
    const greeting = await this.#greeting
    if (greeting.code !== 'OK') return [greeting]
    const first = this.#waiters.length
    const numbers = Array.from({ length: count }, (_, at) => first + at)
    this.#write(numbers.map((n) => `${JSON.stringify({ n, ...fields })}\n`).join(''))
    return Promise.all(numbers.map(() => this.#nextAnswer()))
  }

  #nextAnswer(): Promise<Answer> {
    return new Promise((resolve) => this.#waiters.push(resolve))
  }

  #write(lines: string): void {
    for (const frame of toFrames(this.#frames, lines)) this.#socket.send(frame)
  }

  #onFrame(frame: string): void {
    const { header, lines } = this.#reader.read(frame)!
    this.#frames++
    this.#serverMs = Math.max(this.#serverMs, header)
    if (header > 0) this.#write('')
    for (const line of lines) {
      const { n = 0, error = { code: 'OK' } } = JSON.parse(line)
      this.#waiters[n]!(error)
    }
  }
}
