// Playwright keeps every tab visible and unthrottled, so tests of hidden and frozen tabs use the DevTools protocol directly.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { vi } from 'vitest'
import { WebSocket } from 'ws'
import { CHROMIUM } from '../../support/chromium.js'

const FLAGS = '--headless --no-sandbox --remote-debugging-port=0 --no-first-run --disable-background-networking'

export class RawTab {
  readonly #socket: WebSocket
  readonly #waiting = new Map<number, (reply: { result?: unknown; error?: unknown }) => void>()
  #nextId = 1

  constructor(socket: WebSocket) {
    this.#socket = socket
    socket.on('message', (text) => {
      const message = JSON.parse(String(text))
      this.#waiting.get(message.id)?.(message)
    })
  }

  send(method: string, params: object = {}): Promise<unknown> {
    const id = this.#nextId++
    this.#socket.send(JSON.stringify({ id, method, params }))
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, ({ result, error }) => (error ? reject(error) : resolve(result)))
    })
  }

  async evaluate(expression: string): Promise<unknown> {
    const reply = await this.send('Runtime.evaluate', { expression, returnByValue: true })
    return (reply as { result: { value: unknown } }).result.value
  }
}

/** Starts Chromium with its profile in the given folder. A new tab hides the others, as it does for a user. */
export function startRawChromium(profile: string) {
  const child = spawn(CHROMIUM!, [...FLAGS.split(' '), `--user-data-dir=${profile}`], { stdio: 'ignore' })
  const exited = once(child, 'exit')
  const readPort = () => /^\d+(?=\n)/.exec(readFileSync(join(profile, 'DevToolsActivePort'), 'utf8'))![0]
  return {
    async openTab(url: string): Promise<RawTab> {
      const port = await vi.waitFor(readPort, { timeout: 60_000 })
      const response = await fetch(`http://127.0.0.1:${port}/json/new?${encodeURIComponent(url)}`, { method: 'PUT' })
      const { webSocketDebuggerUrl } = (await response.json()) as { webSocketDebuggerUrl: string }
      const socket = new WebSocket(webSocketDebuggerUrl)
      await once(socket, 'open')
      return new RawTab(socket)
    },
    async stop(): Promise<void> {
      child.kill()
      await exited
    },
  }
}
