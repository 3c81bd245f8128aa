import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { type App, createApp } from '../../../../src/app/index.js'
import type { Holdfast } from '../../../../src/client/index.js'
import type { LocalCluster } from '../../../../src/testing/index.js'
import { createCode, type Release, USERS } from '../misbehaviours.js'
import type { Place, Program, World } from '../place.js'
import { TABLE } from '../table.js'
import { retry } from './check-cell.js'

const QUARANTINED_COMMIT = /dead-lettered: \d+ hosts were lost/

/** A world whose host is a child process. Like a supervisor, it replaces a host that has been killed. */
export class RealWorld implements World {
  readonly db: Holdfast
  readonly program: Program
  readonly log: string[] = []
  /**
   * How many hosts have ended without being told to. A consumer tries a dead letter again after its quarantine, which may
   * end before a slow test has seen the outcome. So the count stops when a commit is quarantined.
   */
  deaths = 0
  app!: App
  readonly #cluster: LocalCluster
  readonly #row: number
  #child: ChildProcess | null = null
  #ready!: Promise<{ url: string | null }>

  constructor(cluster: LocalCluster, place: Place) {
    this.db = cluster.db
    this.#cluster = cluster
    this.#row = TABLE.indexOf(place)
    // This process only makes calls, so the code never runs here.
    this.program = place.define!(createCode({ isAsync: place.isAsync, release: 'fixed', sleep, log() {} }))
  }

  async start(): Promise<void> {
    const options = { name: `row-${this.#row}`, timeout: '2m', watchdogTimeout: 0 } as const
    const { earlier } = this.program
    if (earlier !== undefined) {
      await using host = await createApp(this.db, { ...options, modules: earlier.modules })
      await Promise.all(USERS.map((user) => earlier.prepare(host, user)))
    }
    await this.restart('first')
    this.app = await createApp(this.db, options)
  }

  async restart(release: Release): Promise<void> {
    this.#kill()
    this.#spawn(release)
    await this.#ready
  }

  async fetch(path: string, init?: RequestInit): Promise<Response> {
    const { url } = await this.#ready
    return fetch(url + path, init)
  }

  waitFor(check: () => void | Promise<void>): Promise<void> {
    return retry(check, sleep)
  }

  async stop(): Promise<void> {
    await this.app.close()
    this.#kill()
  }

  #spawn(release: Release): void {
    const args = [this.#cluster.endpoints.join(), String(this.#row), release]
    const child = fork(new URL('./host-program.js', import.meta.url), args, { execArgv: [], silent: true })
    this.#child = child
    this.#ready = once(child, 'message').then(([message]) => message)
    createInterface(child.stderr!).on('line', (line) => this.log.push(line))
    child.on('exit', () => {
      if (this.#child !== child) return
      if (!this.log.some((line) => QUARANTINED_COMMIT.test(line))) this.deaths++
      this.#spawn(release)
    })
  }

  #kill(): void {
    this.#child?.kill('SIGKILL')
    this.#child = null
  }
}
