/** The operations on a run of `tab`, as a user of each transport makes them. Each error has its code in its message. */
import { onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import type { App } from '../../../../src/app/index.js'
import { type ClientError, connect } from '../../../../src/browser/index.js'
import type { CliHarness } from '../../../cli/harness.js'
import { eventsOf, post, STREAM } from '../fixtures.js'

export interface Driver {
  /** Replaces a run that has ended. */
  start(input: number, signal?: { name: string; data: unknown }): Promise<unknown>
  signal(name: string, data: unknown, question?: string): Promise<unknown>
  update(name: string, data?: unknown): Promise<unknown>
  query(name: string): Promise<unknown>
  /** The console has none, because its pages refresh themselves. */
  watch?(name: string, onValue: (value: unknown) => void): Promise<unknown>
  /** Sockets serve no repairs. */
  restart?(): Promise<unknown>
}

export function sdkDriver(app: App, id: string): Driver {
  const run = app.getRun('tab', id)
  return {
    start: (input, signal) => app.start('tab', input, { id, withSignal: signal, owner: 'ann', reuseId: 'ifEnded' }),
    signal: (name, data, question) => run.signal(name, data, { question }),
    update: (name, data) => run.update(name, data),
    query: (name) => run.query(name),
    async watch(name, onValue) {
      for await (const value of run.watch(name)) onValue(value)
    },
    restart: () => run.restart(),
  }
}

export function httpDriver(url: string, id: string, caller = 'ann'): Driver {
  async function send(path: string, init: RequestInit = {}) {
    const headers = { ...(init.headers as object), authorization: `Bearer ${caller}` }
    const response = await fetch(`${url}/-/runs/tab/${id}${path}`, { ...init, headers })
    if (!response.ok) throw new Error(await response.text())
    return response
  }
  const json = (response: Response) => (response.status === 204 ? undefined : response.json())
  return {
    start: (input, signal) =>
      signal
        ? send(`/signal-with-start/${signal.name}`, post({ input, data: signal.data }))
        : send('', { ...post(input), method: 'PUT' }),
    signal: (name, data, question) => send(`/signals/${name}${question ? `?question=${question}` : ''}`, post(data)),
    update: (name, data) => send(`/updates/${name}`, post(data)).then(json),
    query: (name) => send(`/published/${name}`).then(json),
    async watch(name, onValue) {
      for await (const value of eventsOf(await send(`/published/${name}`, { headers: STREAM }))) onValue(value)
    },
    restart: () => send('/restart', post({})),
  }
}

export function socketDriver(url: string, id: string, caller = 'ann'): Driver {
  const client = connect(url, { WebSocket, token: () => caller, timeout: '1m' })
  onTestFinished(() => client.close())
  const run = client.getRun('tab', id)
  const fail = (error: ClientError) => Promise.reject(new Error(JSON.stringify({ ...error, message: error.message })))
  return {
    start: (input, signal) => client.start('tab', input, { id, withSignal: signal }).catch(fail),
    signal: (name, data, question) => run.signal(name, data, { question }).catch(fail),
    update: (name, data) => run.update(name, data).catch(fail),
    query: (name) => run.query(name).catch(fail),
    watch: (name, onValue) =>
      new Promise((_, onError) => run.watch(name, (value) => onValue(value), { onError })).catch(fail),
  }
}

export function cliDriver(cli: CliHarness, id: string): Driver {
  async function run(line: string) {
    const result = await cli.run(`workflow ${line.trim()} --timeout 1m`.split(' '))
    if (result.exit !== 0) throw new Error(result.err)
    return result
  }
  const text = (data: unknown) => JSON.stringify(data) ?? ''
  return {
    start(input, signal) {
      const flags = signal ? `--signal ${signal.name} --signal-value ${text(signal.data)}` : ''
      return run(`start tab ${input} --id ${id} --owner ann --reuse-id ifEnded ${flags}`)
    },
    signal: (name, data, question) =>
      run(`signal tab/${id} ${name} ${text(data)} ${question ? `--question ${question}` : ''}`),
    update: async (name, data) => (await run(`update tab/${id} ${name} ${text(data)}`)).json[0],
    query: async (name) => (await run(`query tab/${id} ${name}`)).json[0] ?? undefined,
    async watch(name, onValue) {
      for (const value of (await run(`query tab/${id} ${name} --watch`)).json) onValue(value)
    },
    restart: () => run(`restart tab/${id}`),
  }
}

export function consoleDriver(url: string, id: string): Driver {
  async function open(path: string, form?: Record<string, string>) {
    const init = form && { method: 'POST', body: new URLSearchParams(form) }
    const page = await (await fetch(`${url}/workflows/shop/tab/${path}`, init)).text()
    const text = page.replaceAll(/(<[^>]*>|\s)+/g, ' ')
    if (form && !page.includes('note good')) throw new Error(/note bad.*/.exec(page)?.[0])
    return text
  }
  const act = (action: string, form = {}) => open(`run?id=${id}&action=${action}`, form)
  const text = (data: unknown) => JSON.stringify(data) ?? ''
  const numberAfter = (label: string) => (page: string) => {
    const digits = new RegExp(`${label} (\\d+)`).exec(page)?.[1]
    return digits && Number(digits)
  }
  return {
    start: (input, signal) =>
      open('start', {
        id,
        input: text(input),
        owner: 'ann',
        reuseId: 'ifEnded',
        signal: signal?.name ?? '',
        data: text(signal?.data),
      }),
    signal: (name, data, question = '') => act('signal', { name, data: text(data), question }),
    update: (name, data) => act('update', { name, data: text(data) }).then(numberAfter('Answer:')),
    query: (name) => open(`run?id=${id}`).then(numberAfter(`Published values .*?${name}`)),
    restart: () => act('startOver'),
  }
}
