import { Agent, request } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { WebSocket } from 'ws'
import type { App } from '../../../src/app/index.js'
import { type ClientError, connect } from '../../../src/browser/index.js'
import { Account, checkout, type default as config } from '../apps/load.js'
import type { Load } from '../load.js'

const USERS = 400
const TIMEOUT_MS = 5_000
const WAITING_CALLERS = 64

/** `failed` is a timeout or any other error, after which the call may have run. */
type Outcome = 'answered' | 'refused' | 'failed'
/** A visit calls an entity, or starts a run and waits for its result. Only a run can be awaited in the app's own route. */
export type VisitKind = `call over ${'http' | 'sockets'}` | `run over ${'http' | 'sockets' | 'route'}`

const RUN_PATHS: Partial<Record<VisitKind, string>> = {
  'run over http': '/-/runs/checkout?wait=60s',
  'run over route': '/checkout',
}

export interface Visit {
  readonly outcome: Outcome
  /** Counted from when the call was due, so that a late generator hides no delay. */
  readonly latencyMs: number
}

/** Calls the app as many users, and remembers what each call was told. */
export class Visitors {
  /** How the visits have ended so far. */
  readonly tally: Record<Outcome, number> = { answered: 0, refused: 0, failed: 0 }
  readonly #url: string
  readonly #kind: VisitKind
  /** A call takes an idle connection, or opens one. They are closed before the server would do that. */
  readonly #agent = new Agent({ keepAlive: true, maxFreeSockets: 10_000, timeout: 2_000 })
  readonly #pages
  /** By the number of the call. */
  readonly #outcomes: Outcome[] = []

  constructor(url: string, kind: VisitKind) {
    this.#url = url
    this.#kind = kind
    this.#pages = Array.from({ length: USERS }, (_, user) =>
      connect<typeof config>(url, { WebSocket, token: () => userOf(user), timeout: TIMEOUT_MS }),
    )
  }

  /** Callers who wait for each answer. Their rate is the app's capacity. */
  get waitingCallers(): Load {
    const call = async () => (await this.#visit(performance.now())).outcome === 'answered'
    return { concurrency: WAITING_CALLERS, call }
  }

  /** Starts calls at a fixed rate until `end` resolves, and returns them without waiting for the last ones. */
  async offer(perSecond: number, end: Promise<unknown>): Promise<Promise<Visit>[]> {
    const visits: Promise<Visit>[] = []
    let dueMs = performance.now()
    const timer = setInterval(() => {
      for (const nowMs = performance.now(); dueMs <= nowMs; dueMs += 1_000 / perSecond) visits.push(this.#visit(dueMs))
    }, 2)
    await end.finally(() => clearInterval(timer))
    return visits
  }

  /** Throws unless every answered call is stored once, no refused one is stored, and no other one is stored twice. */
  async verify(app: App): Promise<void> {
    if (this.#kind.startsWith('run')) return this.#verifyRuns(app)
    const counts = new Map<number, number>()
    for (let user = 0; user < USERS; user++) {
      const calls = await app.entity(Account, userOf(user)).query('calls')
      for (const call of calls) counts.set(call, (counts.get(call) ?? 0) + 1)
    }
    const allowed = { answered: [1], refused: [0], failed: [0, 1] }
    for (const [call, outcome] of this.#outcomes.entries()) {
      const count = counts.get(call) ?? 0
      if (!allowed[outcome].includes(count)) throw new Error(`call ${call} was ${outcome}, but ran ${count} times`)
    }
  }

  /** Throws unless every answered visit has a run, and no refused one has. */
  async #verifyRuns(app: App): Promise<void> {
    const counts = await app.listRuns({ workflow: checkout.type }).counts()
    const runs = counts.running + counts.completed
    const countOf = (wanted: Outcome) => this.#outcomes.filter((outcome) => outcome === wanted).length
    const [answered, failed] = [countOf('answered'), countOf('failed')]
    if (runs < answered || runs > answered + failed)
      throw new Error(`${answered} visits were answered and ${failed} failed, but there are ${runs} runs`)
  }

  close(): void {
    for (const page of this.#pages) page.close()
    this.#agent.destroy()
  }

  async #visit(dueMs: number): Promise<Visit> {
    const call = this.#outcomes.length
    this.#outcomes.push('failed')
    const outcome = await (this.#kind.endsWith('sockets') ? this.#send(call, dueMs) : this.#post(call))
    this.#outcomes[call] = outcome
    this.tally[outcome]++
    return { outcome, latencyMs: performance.now() - dueMs }
  }

  async #send(call: number, dueMs: number): Promise<Outcome> {
    const page = this.#pages[call % USERS]!
    try {
      if (this.#kind === 'call over sockets') await page.entity('account', userOf(call)).visit(call)
      else {
        const run = await page.start('checkout')
        await run.result({
          signal: AbortSignal.timeout(Math.max(0, Math.ceil(dueMs + TIMEOUT_MS - performance.now()))),
        })
      }
      return 'answered'
    } catch (error) {
      return (error as ClientError).code === 'OVERLOADED' ? 'refused' : 'failed'
    }
  }

  #post(call: number): Promise<Outcome> {
    const user = userOf(call)
    const headers = { 'content-type': 'application/json', authorization: user }
    const path = RUN_PATHS[this.#kind] ?? `/account/${user}/visit`
    const outgoing = request(this.#url + path, { agent: this.#agent, method: 'POST', headers })
    const timer = setTimeout(() => outgoing.destroy(), TIMEOUT_MS)
    return new Promise<Outcome>((resolve) => {
      outgoing.on('error', () => resolve('failed'))
      outgoing.on('response', (response) => {
        response.resume()
        if (response.statusCode === 200) resolve('answered')
        else resolve('retry-after' in response.headers ? 'refused' : 'failed')
      })
      outgoing.end(this.#kind === 'call over http' ? `[${call}]` : '')
    }).finally(() => clearTimeout(timer))
  }
}

function userOf(call: number): string {
  return `user-${call % USERS}`
}

/** Opens pages that each watch two entities of their own, and returns a function that closes them. */
export async function openPages(url: string, count: number): Promise<() => void> {
  const close: (() => void)[] = []
  const open = (name: string) => {
    const page = connect<typeof config>(url, { WebSocket, token: () => name })
    close.push(() => page.close())
    // A watch that is refused counts too. It keeps trying.
    const watch = (id: string) =>
      new Promise((resolve) => page.entity('account', id).watch('calls', resolve, { onError: resolve }))
    return Promise.all([watch(`${name}-a`), watch(`${name}-b`)])
  }
  while (close.length < count) {
    const length = Math.min(WAITING_CALLERS, count - close.length)
    await Promise.all(Array.from({ length }, () => open(`page-${close.length}`)))
  }
  return () => {
    for (const each of close) each()
  }
}

/** Opens pages that each watch a view, calls `crash`, and returns how long each took to be served again. */
export async function reconnectCrowd(url: string, size: number, crash: () => void) {
  let handshakes = 0
  class CountedSocket extends WebSocket {
    constructor(address: string, protocols: string[]) {
      super(address, protocols)
      handshakes++
    }
  }
  const pages = Array.from({ length: size }, (_, page) =>
    connect<typeof config>(url, { WebSocket: CountedSocket, token: () => `page-${page}`, timeout: '1m' }),
  )
  try {
    const accounts = pages.map((page, at) => page.entity('account', `page-${at % USERS}`))
    for (let at = 0; at < size; at += WAITING_CALLERS) {
      const group = accounts.slice(at, at + WAITING_CALLERS)
      await Promise.all(
        group.map((account) => new Promise((resolve) => account.watch('calls', resolve, { onError() {} }))),
      )
    }
    await sleep(4_000)
    handshakes = 0
    const crashedMs = performance.now()
    crash()
    const timeReturn = async (account: (typeof accounts)[number]): Promise<number> => {
      try {
        await account.query('calls')
        return performance.now() - crashedMs
      } catch (error) {
        if ((error as ClientError).code !== 'OVERLOADED') throw error
        await sleep(1_000)
        return timeReturn(account)
      }
    }
    const backAfterMs = await Promise.all(accounts.map(timeReturn))
    return { backAfterMs, handshakes }
  } finally {
    for (const page of pages) page.close()
  }
}
