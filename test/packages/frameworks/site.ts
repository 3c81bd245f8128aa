import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { vi } from 'vitest'
import { choosePorts } from '../../../cli/dev/ports.js'
import { launchChromium } from '../../support/chromium.js'
import type { Project } from '../projects.js'

/** A framework that runs in a project's folder my-app, and a browser that visits it. */
export class Site {
  origin = ''
  /** What the terminal shows. */
  output = ''
  /** The exceptions and logged errors of all pages, which include hydration mismatches. */
  readonly pageErrors: string[] = []
  #browser: Browser | undefined
  #interrupt = async () => {}

  /** `command` must pass further arguments on to `holdfast dev`. */
  async start(project: Project, command: string, ready: RegExp): Promise<void> {
    const { port } = (await choosePorts({ nodes: 1, port: 0 }))[0]!
    this.origin = `http://127.0.0.1:${port}`
    const envFile = project.write('backend.env', `SITE_ORIGIN=${this.origin}`)
    await this.launch(project, `${command} --port 0 --nodes 1 --reset --env-file ${envFile}`, ready, {
      PORT: String(port),
    })
  }

  /** Runs a command that serves `origin`. */
  async launch(project: Project, command: string, ready: RegExp, variables: NodeJS.ProcessEnv): Promise<void> {
    const quiet = { NO_COLOR: '1', NEXT_TELEMETRY_DISABLED: '1' }
    const env = { ...project.env, ...quiet, NODE_ENV: undefined, TEST: undefined, ...variables }
    const options = { cwd: join(project.path, 'my-app'), env, shell: true, detached: true }
    const child = spawn(command, options)
    const closed = once(child, 'close')
    this.#interrupt = async () => {
      if ((child.exitCode ?? child.signalCode) === null) process.kill(-child.pid!, 'SIGINT')
      await closed
    }
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => {
        this.output += chunk
      })
    const hasFailed = () => child.exitCode !== null || this.output.includes('waiting for changes')
    await vi.waitUntil(() => ready.test(this.output) || hasFailed(), { timeout: 280_000, interval: 200 })
    if (hasFailed()) throw new Error(`${command} has failed:\n${this.output}`)
  }

  /** Opens the home page as a new visitor. */
  async visit(): Promise<Page> {
    this.#browser ??= await launchChromium()
    const page = await this.#browser.newPage({ baseURL: this.origin, viewport: { width: 1_180, height: 740 } })
    page.on('pageerror', (error) => this.pageErrors.push(error.message))
    page.on('console', (message) => {
      if (message.type() === 'error') this.pageErrors.push(`${message.text()} at ${message.location().url}`)
    })
    await page.goto('/', { timeout: 120_000 })
    return page
  }

  /** Presses Ctrl-C, and waits until no process holds the terminal. */
  async stop(): Promise<void> {
    await this.#browser?.close()
    await this.#interrupt()
  }
}
