import { createElement, StrictMode } from 'react'
import { flushSync } from 'react-dom'
import { createRoot } from 'react-dom/client'
import { renderToString } from 'react-dom/server'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { type Client, connect, type Preloaded, preloadView, type ViewState } from '../../src/browser/index.js'
import type { ClientSocket } from '../../src/browser/ports.js'
import type { RequestMessage, ServerMessage } from '../../src/browser/protocol.js'
import { useView } from '../../src/browser/react.js'

/** React schedules its work on real time, so these tests play the server's part by hand. */
class ScriptedSocket implements ClientSocket {
  static opened: ScriptedSocket[] = []
  onmessage: ClientSocket['onmessage'] = null
  onclose: ClientSocket['onclose'] = null
  onerror: ClientSocket['onerror'] = null
  readonly received: RequestMessage[] = []

  constructor() {
    ScriptedSocket.opened.push(this)
    queueMicrotask(() => this.answer({ op: 'hello', caller: null }))
  }

  answer(message: ServerMessage): void {
    this.onmessage?.({ data: `0 ${JSON.stringify(message)}\n` })
  }

  send(frame: string): void {
    for (const line of frame.match(/{.*/g) ?? []) this.received.push(JSON.parse(line))
  }

  close(): void {}
}

let client: Client
let preloaded: Preloaded<unknown> | undefined
let root: ReturnType<typeof createRoot>
/** What each component has rendered last. */
let states: ViewState<unknown>[]

const socket = () => ScriptedSocket.opened[0]!
const requests = () => socket()?.received.map(({ op, n, id }) => `${op} ${id ?? n}`)
const setValue = (n: number, value: unknown) => socket().answer({ op: 'update', n, body: [['=', value]] })

function Probe({ id, at }: { id: string | null; at: number }): null {
  states[at] = useView(id === null ? null : client.entity('room', id), ['scores', { top: 3 }], { preloaded })
  return null
}

function render(...ids: (string | null)[]): void {
  const probes = ids.map((id, at) => createElement(Probe, { id, at, key: at }))
  flushSync(() => root.render(createElement(StrictMode, null, probes)))
}

beforeEach(() => {
  ScriptedSocket.opened = []
  states = []
  preloaded = undefined
  client = connect('http://localhost', { WebSocket: ScriptedSocket })
  // Components that render nothing need only this much of a DOM.
  vi.stubGlobal('window', { HTMLIFrameElement: class {} })
  const ownerDocument = { addEventListener() {} }
  root = createRoot({ nodeType: 1, tagName: 'DIV', ownerDocument, addEventListener() {} } as never)
})

afterEach(async () => {
  root.unmount()
  client.close()
  // React reads `window` in the tasks that it has scheduled.
  await new Promise((resolve) => setImmediate(() => setImmediate(resolve)))
  vi.unstubAllGlobals()
})

describe('useView in strict mode', () => {
  it('shares one watch between components and renders, and ends it with the last', async () => {
    render('a', 'a')
    await expect.poll(requests).toEqual(['watch a'])
    setValue(1, 7)
    await expect.poll(() => states).toEqual(Array(2).fill({ value: 7, error: undefined, isStale: false }))
    render('a')
    render()
    await expect.poll(requests).toEqual(['watch a', 'end 1'])
  })

  it("shows a run's published value, and keeps it after the run has ended", async () => {
    function Total(): null {
      states[0] = useView(client.getRun('tab', 'a'), 'total')
      return null
    }
    flushSync(() => root.render(createElement(StrictMode, null, createElement(Total))))
    await expect.poll(requests).toEqual(['watchRun a'])
    setValue(1, 7)
    socket().answer({ op: 'reply', n: 1, body: null })
    await expect.poll(() => states).toEqual([{ value: 7, error: undefined, isStale: false }])
  })

  it("never shows one id's value for another", async () => {
    render('a')
    await expect.poll(requests).toEqual(['watch a'])
    setValue(1, 7)
    await expect.poll(() => states[0]!.value).toBe(7)
    render('b')
    expect(states[0]!.value).toBeUndefined()
    await expect.poll(requests).toEqual(['watch a', 'watch b', 'end 1'])
  })

  it('keeps the value, marked as stale, while the socket is down', async () => {
    render('a')
    await expect.poll(requests).toEqual(['watch a'])
    setValue(1, 7)
    socket().onclose!()
    await expect.poll(() => states[0]).toEqual({ value: 7, error: undefined, isStale: true })
  })

  it.each<[string, ServerMessage]>([
    ['its watch', { op: 'error', n: 1, error: { code: 'PERMISSION_DENIED', message: '' } }],
    ['the login', { op: 'refused', error: { code: 'PERMISSION_DENIED', message: '' } }],
  ])('drops the value if %s is denied', async (_, denial) => {
    render('a')
    await expect.poll(requests).toEqual(['watch a'])
    setValue(1, 7)
    socket().answer(denial)
    await expect.poll(() => states[0]).toMatchObject({ value: undefined, error: { code: 'PERMISSION_DENIED' } })
  })

  it('opens no socket without an entity, or on the server', async () => {
    render(null)
    renderToString(createElement(Probe, { id: 'a', at: 1 }))
    await new Promise(setImmediate)
    expect(states).toEqual(Array(2).fill({ value: undefined, error: undefined, isStale: true }))
    expect(ScriptedSocket.opened).toEqual([])
  })
})

describe('useView with a preloaded value', () => {
  beforeEach(async () => {
    vi.stubGlobal('fetch', async () => Response.json(6))
    preloaded = await preloadView(client.entity('room', 'a'), ['scores', { top: 3 }], { url: 'http://localhost' })
  })

  it('renders it on the server, but not for the next visitor', () => {
    renderToString(createElement(Probe, { id: 'a', at: 0 }))
    preloaded = undefined
    renderToString(createElement(Probe, { id: 'a', at: 1 }))
    expect(states.map(({ value }) => value)).toEqual([6, undefined])
  })

  it('shows it only for its own id', () => {
    render('a', 'b')
    expect(states.map(({ value }) => value)).toEqual([6, undefined])
  })

  it('prefers the value of a running watch', async () => {
    render('a')
    await expect.poll(requests).toEqual(['watch a'])
    setValue(1, 7)
    render('a', 'a')
    expect(states[1]).toMatchObject({ value: 7, isStale: false })
  })

  it.each([
    ['keeps it after a transient error', { code: 'UNAVAILABLE', isRetryable: true }, 6],
    ['drops it after a denial', { code: 'PERMISSION_DENIED' }, undefined],
  ] as const)('%s', async (_, error, value) => {
    render('a')
    await expect.poll(requests).toEqual(['watch a'])
    socket().answer({ op: 'error', n: 1, error: { ...error, message: '' } })
    await expect.poll(() => states[0]!.error?.code).toBe(error.code)
    expect(states[0]).toMatchObject({ value, isStale: true })
  })

  it('drops it when the page logs out, also for a component that mounts later', async () => {
    render('a')
    await expect.poll(requests).toEqual(['watch a'])
    client.reconnect()
    await expect.poll(() => states[0]!.value).toBeUndefined()
    render('a', 'a')
    expect(states.map(({ value }) => value)).toEqual([undefined, undefined])
  })

  it('shows a value that was read after a login', async () => {
    render('b')
    await expect.poll(requests).toEqual(['watch b'])
    client.reconnect()
    vi.stubGlobal('fetch', async () => Response.json(8, { headers: { 'Holdfast-Time': String(Date.now()) } }))
    preloaded = await preloadView(client.entity('room', 'a'), ['scores', { top: 3 }], { url: 'http://localhost' })
    render('b', 'a')
    expect(states[1]!.value).toBe(8)
  })

  it('refuses a bare value', () => {
    preloaded = { rows: [] } as never
    expect(() => renderToString(createElement(Probe, { id: 'a', at: 0 }))).toThrow('the whole result')
  })
})
