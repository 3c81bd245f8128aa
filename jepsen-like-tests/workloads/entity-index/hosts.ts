import { type ChildProcess, fork } from 'node:child_process'
import { RELEASES } from './model.js'

const HOSTS = 2
/** A host that owns no shard never commits, so it is killed after this time instead. */
const COMMIT_WAIT_MS = 3_000

interface Host {
  readonly child: ChildProcess
  readonly exited: Promise<unknown>
}

/** The host processes of the workload, in an endless rolling deploy. */
export class Hosts {
  /** The number of hosts that have died between the two phases of a commit. */
  interruptedCommits = 0
  started = 0
  readonly unexpectedExits: string[] = []
  readonly #endpoints: string
  readonly #running: Host[] = []

  constructor(endpoints: readonly string[]) {
    this.#endpoints = endpoints.join()
  }

  /** The release of the newest host. Every host has the next one, so two releases always run side by side. */
  get release(): number {
    return (this.started - 1) % RELEASES.length
  }

  /** Starts a host. Once there are too many, it kills the oldest, if possible in the middle of a commit. */
  async deploy(): Promise<void> {
    await this.#start()
    if (this.#running.length <= HOSTS) return
    const { child, exited } = this.#running.shift()!
    const timer = setTimeout(() => child.kill('SIGKILL'), COMMIT_WAIT_MS)
    // A host that has exited is already in `unexpectedExits`.
    child.send('die', () => {})
    await exited
    clearTimeout(timer)
    if (!child.killed) this.interruptedCommits++
  }

  async stop(): Promise<void> {
    for (const { child } of this.#running) child.kill('SIGKILL')
    await Promise.all(this.#running.map(({ exited }) => exited))
  }

  async #start(): Promise<void> {
    const args = [this.#endpoints, String(this.started % RELEASES.length)]
    const child = fork(new URL('./host-main.js', import.meta.url), args, { stdio: ['ignore', 'ignore', 'pipe', 'ipc'] })
    let output = ''
    child.stderr!.on('data', (text) => {
      output = `${output}${text}`.slice(-2_000)
    })
    child.once('exit', (code, signal) => {
      if (signal !== 'SIGKILL') this.unexpectedExits.push(`a host exited with ${code ?? signal}:\n${output}`)
    })
    const exited = new Promise((resolve) => child.once('exit', resolve))
    this.#running.push({ child, exited })
    await Promise.race([exited, new Promise((resolve) => child.once('message', resolve))])
    this.started++
  }
}
