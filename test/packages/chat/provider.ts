// A local server that speaks the streaming protocol of Anthropic's Messages API, and fails on request.
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'

export const API_KEY = 'a-key-that-only-this-test-knows'
export const RETRY_AFTER_SECONDS = 3

interface Block {
  readonly type: string
  readonly text?: string
  readonly id?: string
  readonly tool_use_id?: string
}

interface Message {
  readonly role: string
  readonly content: readonly Block[]
}

/** One request. The words of its reply have its number, so that the text of two calls cannot be confused. */
export class ModelCall {
  readonly startedMs = performance.now()
  readonly question: string
  /** The process of the host that has made the call. */
  readonly pid: number
  readonly response: ServerResponse
  /** What has been sent of the reply. */
  text = ''
  /** Lets a reply end that would otherwise go on for ever. */
  mayEnd = false
  readonly #number: number
  #words = 0

  constructor(number: number, question: string, request: IncomingMessage, response: ServerResponse) {
    this.#number = number
    this.question = question
    this.pid = Number(request.headers['x-host-pid'])
    this.response = response
  }

  get isOpen(): boolean {
    return !this.response.closed
  }

  refuse(status: number, type: string, headers = {}): void {
    this.response.writeHead(status, { 'content-type': 'application/json', ...headers })
    this.response.end(JSON.stringify({ type: 'error', error: { type, message: type } }))
  }

  send(type: string, fields: object = {}): void {
    this.response.write(`event: ${type}\ndata: ${JSON.stringify({ type, ...fields })}\n\n`)
  }

  /** Begins the reply, with some words. */
  async begin(words = 3): Promise<void> {
    this.response.writeHead(200, { 'content-type': 'text/event-stream' })
    this.send('message_start', {
      message: { id: `msg_${this.#number}`, role: 'assistant', usage: { input_tokens: 1 } },
    })
    this.send('content_block_start', { index: 0, content_block: { type: 'text', text: '' } })
    for (let n = 0; n < words; n++) await this.sendWord()
  }

  async sendWord(): Promise<void> {
    this.#words++
    const text = `call${this.#number}word${this.#words} `
    this.text += text
    this.send('content_block_delta', { index: 0, delta: { type: 'text_delta', text } })
    await sleep(150)
  }

  end(reason = 'end_turn', toolUse?: { name: string; input: object }): void {
    this.send('content_block_stop', { index: 0 })
    if (toolUse !== undefined) {
      const block = { type: 'tool_use', id: `toolu_${this.#number}`, name: toolUse.name, input: {} }
      const delta = { type: 'input_json_delta', partial_json: JSON.stringify(toolUse.input) }
      this.send('content_block_start', { index: 1, content_block: block })
      this.send('content_block_delta', { index: 1, delta })
      this.send('content_block_stop', { index: 1 })
    }
    this.send('message_delta', { delta: { stop_reason: reason }, usage: { output_tokens: this.#words } })
    this.send('message_stop')
    this.response.end()
  }
}

type Script = (call: ModelCall) => unknown

function afterSomeWords(script: Script): Script {
  return async (call) => {
    await call.begin()
    await script(call)
  }
}

const reply = afterSomeWords((call) => call.end())
const overload = afterSomeWords((call) => {
  call.send('error', { error: { type: 'overloaded_error', message: 'Overloaded' } })
  call.response.end()
})
const useTool = (name: string, input: object) => afterSomeWords((call) => call.end('tool_use', { name, input }))
const endless = afterSomeWords(async (call) => {
  while (call.isOpen && !call.mayEnd) await call.sendWord()
  call.end()
})

/** The scripts of a question's calls, by its first word. The last script also serves all later calls. */
const SCRIPTS: Readonly<Record<string, readonly Script[]>> = {
  endless: [endless],
  email: [useTool('sendEmail', { to: 'bob@example.com', text: 'Hello' }), reply],
  nonsense: [useTool('weather', { town: 7 }), reply],
  loop: [useTool('weather', { city: 'Oslo' })],
  long: [afterSomeWords((call) => call.end('max_tokens'))],
  overload: [overload, reply],
  outage: [overload],
  throttle: [(call) => call.refuse(429, 'rate_limit_error', { 'retry-after': RETRY_AFTER_SECONDS }), reply],
  date: [
    (call) =>
      call.refuse(429, 'rate_limit_error', {
        'retry-after': new Date(Date.now() + 1_000 * (RETRY_AFTER_SECONDS + 1)).toUTCString(),
      }),
    reply,
  ],
  milliseconds: [
    (call) => call.refuse(429, 'rate_limit_error', { 'retry-after-ms': 1_000 * RETRY_AFTER_SECONDS }),
    reply,
  ],
  nothing: [(call) => call.begin(0).then(() => call.end())],
  hang: [afterSomeWords(() => {}), reply],
  cut: [afterSomeWords((call) => call.response.end()), reply],
  reset: [afterSomeWords((call) => call.response.destroy()), reply],
  invalid: [(call) => call.refuse(400, 'invalid_request_error')],
}

/** The real API refuses an empty message or text, and a tool call whose result is not in the next message. */
function isValid(messages: readonly Message[]): boolean {
  return messages.every(({ content }, at) => {
    const answered = messages[at + 1]?.content.map((block) => block.tool_use_id) ?? []
    const isSound = ({ type, id, text }: Block) => (type === 'tool_use' ? answered.includes(id) : text !== '')
    return content.length > 0 && content.every(isSound)
  })
}

export class Provider {
  readonly calls: ModelCall[] = []
  readonly #server = createServer((request, response) => void this.#serve(request, response))

  /** Returns the base URL. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/v1`
  }

  callsFor(question: string): ModelCall[] {
    return this.calls.filter((call) => call.question === question)
  }

  close(): void {
    this.#server.close()
    this.#server.closeAllConnections()
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { messages } = (await json(request)) as { messages: Message[] }
    const asked = messages.flatMap(({ role, content }) => (role === 'user' ? content : []))
    const question = asked.findLast(({ type }) => type === 'text')!.text!
    const scripts = SCRIPTS[question.split(' ')[0]!] ?? [reply]
    const script = scripts[this.callsFor(question).length] ?? scripts.at(-1)!
    const call = new ModelCall(this.calls.length, question, request, response)
    this.calls.push(call)
    if (request.headers['x-api-key'] !== API_KEY) call.refuse(401, 'authentication_error')
    else if (!isValid(messages)) call.refuse(400, 'invalid_request_error')
    else await script(call)
  }
}
