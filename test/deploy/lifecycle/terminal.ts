import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync } from 'node:fs'
import { expect, vi } from 'vitest'
import { WAIT } from '../../support/wait.js'
import { BACKGROUND_PREFIX } from '../image/compose.js'

/** The lines of a script that also affect later ones. */
const LASTING = /^(cd |export |\w+\(\) ).*/gm

interface TerminalOptions {
  readonly cwd: string
  readonly env: NodeJS.ProcessEnv
  /** The file that gets every command and its output. */
  readonly log: string
  /** A command prefix that takes the shell to another machine. */
  readonly login?: readonly string[]
}

/** A shell that remembers its directory, exports and functions. A script stops at the first command that fails. */
export class Terminal {
  readonly #options: TerminalOptions
  readonly #profile: string[] = []
  readonly #running = new Set<ChildProcess>()

  constructor(options: TerminalOptions) {
    this.#options = options
  }

  /** Runs a script, checks its exit code, and returns both of its output streams. */
  async run(script: string, { exit = 0 } = {}): Promise<string> {
    const { child, output } = this.#spawn([], script)
    const [code] = await once(child, 'close')
    expect(code, `the exit code of ${script}\n${output()}`).toBe(exit)
    return output()
  }

  /** Starts a script whose last command keeps running, and waits until it prints `ready`. */
  async start(script: string, ready: RegExp): Promise<void> {
    const { child, output } = this.#spawn(BACKGROUND_PREFIX, script)
    await vi.waitUntil(() => ready.test(output()) || child.exitCode !== null, WAIT)
    expect(child.exitCode, output()).toBeNull()
  }

  async close(): Promise<void> {
    for (const child of this.#running) {
      child.kill('SIGKILL')
      await once(child, 'exit')
    }
  }

  #spawn(prefix: readonly string[], script: string) {
    const { cwd, env, log, login = [] } = this.#options
    appendFileSync(log, `\n${new Date().toISOString()} $ ${script}\n`)
    const command = [...prefix, ...login, 'bash', '-eo', 'pipefail', '-c', [...this.#profile, script].join('\n')]
    const child = spawn('env', command, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] })
    this.#profile.push(...(script.match(LASTING) ?? []))
    this.#running.add(child)
    child.once('exit', () => this.#running.delete(child))
    let output = ''
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        output += text
        appendFileSync(log, text)
      })
    }
    return { child, output: () => output.trim() }
  }
}
