// Calls counters in every way that a cluster is reached, until standard input ends. Each caller makes two calls a second.
// It prints a `Report` twice a second. Its argument is the namespace, and its directory has the folder `certs`.
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { Agent, request } from 'node:https'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'holdfast'
import { createApp } from 'holdfast/app'
import { connect as connectPage } from 'holdfast/browser'
import { WebSocket } from 'ws'
import type config from '../../examples/minimal/app.js'
import { Counter } from '../../examples/minimal/app.js'
import type { CallerReport, Report } from './traffic.js'

const INTERVAL_MS = 500
/** The default of the SDK and of the browser client. */
const TIMEOUT_MS = 10_000
/** A caller pauses while this many of its calls are open, or its retries would keep a busy machine overloaded. */
const OPEN_CALLS_MAX = 20
const ENDING_MS_MAX = 120_000

const [namespace, ...names] = process.argv.slice(2)
const ca = readFileSync('certs/client/ca.crt')
const urlOf = (app: string) => `https://holdfast-app-${app}.${namespace}.svc`
const endpoints = [0, 1, 2].map((ordinal) => `holdfast-${ordinal}.holdfast.${namespace}.svc:7400`)
const db = await connect({ endpoints, certs: 'certs/user-root', timeout: '2m' })
const app = await createApp(db, { name: 'shop' })
const page = connectPage<typeof config>(urlOf('shop'), { WebSocket })

interface Caller {
  /** Adds one to a counter, and returns the new count. */
  add(id: string, idempotencyKey: string): Promise<number>
  count(id: string): Promise<number>
  /** The browser client chooses its own keys, so a call that it has given up cannot be repeated. */
  readonly hasOwnKeys?: true
}

function httpCaller(name: string, command: string, args: readonly unknown[], agent: Agent | false): Caller {
  const send = async (path: string, headers: Record<string, string>, body?: string) => {
    const options = { method: body ? 'POST' : 'GET', ca, agent, headers, signal: AbortSignal.timeout(TIMEOUT_MS) }
    const sent = request(`${urlOf(name)}/counter/${path}`, options).end(body)
    // An error after the response has begun also fails the reading of its body.
    sent.on('error', () => {})
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    const answer = await text(response)
    if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${answer}`)
    return Number(answer)
  }
  return {
    add: (id, key) =>
      send(`${id}/${command}`, { 'content-type': 'application/json', 'idempotency-key': key }, JSON.stringify(args)),
    count: (id) => send(`${id}/count`, {}),
  }
}

const CALLERS: Readonly<Record<string, Caller>> = {
  http: httpCaller('shop', 'add', [1], false),
  keepAlive: httpCaller('shop', 'add', [1], new Agent({ keepAlive: true })),
  socket: {
    add: (id) => page.entity('counter', id).add(1),
    count: (id) => app.entity(Counter, id).query('count'),
    hasOwnKeys: true,
  },
  sdk: {
    add: (id, idempotencyKey) => app.entity(Counter, id).withOptions({ idempotencyKey }).add(1),
    count: (id) => app.entity(Counter, id).query('count'),
  },
  ownHosts: httpCaller('game', 'increase', [], false),
}

const callers = names.map((name) => {
  const report: CallerReport = { name, id: randomUUID(), calls: 0, failures: [], givenUp: 0, answers: [], slowestMs: 0 }
  return { caller: CALLERS[name]!, report }
})
const open = new Map<Promise<void>, number>()
let failedAtMs = performance.now()
let isEnding = false

/** Repeats a call under one key until it succeeds, and counts it as failed if the first attempt has. */
async function call(caller: Caller, report: CallerReport): Promise<void> {
  const key = randomUUID()
  const startMs = performance.now()
  report.calls++
  for (let attempt = 1; ; attempt++) {
    try {
      report.answers.push(await caller.add(report.id, key))
      break
    } catch (error) {
      failedAtMs = performance.now()
      if (attempt === 1) report.failures.push(`${new Date().toISOString()} ${(error as Error).message}`)
    }
    if (caller.hasOwnKeys) {
      report.givenUp++
      break
    }
    await sleep(2 * INTERVAL_MS)
  }
  report.slowestMs = Math.max(report.slowestMs, Math.round(performance.now() - startMs))
}

function print(): void {
  // Nothing is known yet about the time since the oldest open call began.
  const knownUntilMs = Math.min(performance.now(), ...open.values())
  const report: Report = { servedMs: knownUntilMs - failedAtMs, callers: callers.map((each) => each.report) }
  console.log(JSON.stringify(report))
}

process.stdin.resume().once('end', () => {
  isEnding = true
  setTimeout(() => process.exit(1), ENDING_MS_MAX)
})
while (!isEnding) {
  for (const { caller, report } of callers) {
    if (report.calls - report.answers.length - report.givenUp < OPEN_CALLS_MAX) {
      const made: Promise<void> = call(caller, report).finally(() => open.delete(made))
      open.set(made, performance.now())
    }
    await sleep(INTERVAL_MS / callers.length)
  }
  print()
}
await Promise.all(open.keys())
for (const { caller, report } of callers) report.count = await caller.count(report.id)
print()
process.stdout.write('', () => process.exit())
