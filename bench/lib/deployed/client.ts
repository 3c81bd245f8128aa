import { Agent, request } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'

export const USER_COUNT = 1_000
const STEPS = 3
/** Shorter than the servers' own timeout, so that no request meets a connection that is being closed. */
const IDLE_CONNECTION_MS = 2_000

interface Answer {
  readonly status: number | undefined
  readonly retryAfter: string | undefined
  readonly text: string
}

/** Calls the app, and checks its answers. It uses node:http, because `fetch` takes more CPU time than the servers do. */
export class AppClient {
  /** How many requests the app has refused because it was overloaded. */
  refusals = 0
  readonly #port: number
  readonly #agent: Agent

  constructor(port: number, { keepAlive }: { keepAlive: boolean }) {
    this.#port = port
    this.#agent = new Agent({ keepAlive, timeout: IDLE_CONNECTION_MS })
  }

  /** Increments the counter of the user with the number `n`. */
  async add(n: number): Promise<void> {
    const user = userAt(n)
    const count = await this.#post(`/counter/${user}/add`, user, [1])
    if (!(count >= 1)) throw new Error(`expected a positive count for ${user}, got ${count}`)
  }

  /** Starts a run of three steps, and waits for its result. */
  async run(n: number): Promise<void> {
    const result = await this.#post('/-/runs/steps?wait=1m', userAt(n), STEPS)
    if (result !== STEPS) throw new Error(`expected a run to return ${STEPS}, got ${JSON.stringify(result)}`)
  }

  /** Asks an entity for the edition of its code, or the id of its process. */
  ask(command: 'edition' | 'pid'): Promise<number> {
    return this.#post(`/counter/${userAt(0)}/${command}`, userAt(0), [])
  }

  /** Repeats a refused request after `Retry-After`, as the HTTP reference tells clients to. The wait counts as latency. */
  async #post(path: string, user: string, body: unknown): Promise<number> {
    for (;;) {
      const { status, retryAfter, text } = await this.#send(path, user, body)
      if (status === 200) return JSON.parse(text)
      const isRefused = status === 503 && text.includes('"code":"OVERLOADED"')
      if (!isRefused || retryAfter === undefined) throw new Error(`POST ${path} got ${status}: ${text}`)
      this.refusals++
      await sleep(Number(retryAfter) * 1_000)
    }
  }

  #send(path: string, user: string, body: unknown): Promise<Answer> {
    const headers = { 'content-type': 'application/json', 'x-user': user }
    const options = { host: '127.0.0.1', port: this.#port, agent: this.#agent, method: 'POST', path, headers }
    return new Promise((resolve, reject) => {
      const outgoing = request(options, (response) => {
        const chunks: Buffer[] = []
        response.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', reject)
        response.on('end', () => {
          const text = Buffer.concat(chunks).toString()
          resolve({ status: response.statusCode, retryAfter: response.headers['retry-after'], text })
        })
      })
      outgoing.on('error', reject).end(JSON.stringify(body))
    })
  }
}

export function userAt(n: number): string {
  return `user-${n % USER_COUNT}`
}
