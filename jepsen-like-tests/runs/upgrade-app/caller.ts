import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { App, HandleOptions, Run } from '../../../src/app/index.js'
import type { Holdfast } from '../../../src/client/index.js'
import { type Environment, TIMEOUT_MS } from '../../cluster/environment.js'
import type { Installation } from './installation.js'

/** `shop` is deployed to runners, and `site` has self-managed hosts. Both run the same code. */
export const APPS = ['shop', 'site'] as const
type AppName = (typeof APPS)[number]

/** A caller that may host the app builds the graphs of its runs itself. For other callers, a host builds them. */
const USERS = { shop: 'user-backend', site: 'host-site' }
const POLL_MS = 1_500

export interface Deposit {
  readonly balance: number
}

/** A process that uses one of the apps through one build's SDK. */
export class Caller {
  readonly name: AppName
  readonly installation: Installation
  readonly db: Holdfast
  readonly app: App

  private constructor(name: AppName, installation: Installation, db: Holdfast, app: App) {
    this.name = name
    this.installation = installation
    this.db = db
    this.app = app
  }

  /** Returns a caller of each app. */
  static ofApps(environment: Environment, installation: Installation): Promise<Caller[]> {
    const open = async (name: AppName) => {
      const db = await environment.connect(installation, USERS[name])
      const { createApp } = await installation.build.app()
      return new Caller(name, installation, db, await createApp(db, { name, timeout: TIMEOUT_MS }))
    }
    return Promise.all(APPS.map(open))
  }

  account(id: string, options: HandleOptions = {}) {
    return this.app.entity('account', id).withOptions(options)
  }

  async deposit(id: string, amount: number, options?: HandleOptions): Promise<Deposit> {
    return (await this.account(id, options).deposit!(amount)) as Deposit
  }

  balance(id: string): Promise<unknown> {
    return this.account(id).query('balance')
  }

  /** Starts the workflow that the project exports as `name`. */
  start(name: string, id: string, input: unknown = id): Promise<Run> {
    return this.app.start(this.installation.definitions[name]!, input, { id })
  }

  run(name: string, id: string): Run {
    return this.app.getRun(this.installation.definitions[name]!, id)
  }

  /** Lets the tasks that wait for this gate succeed. */
  async openGate(gate: string): Promise<void> {
    await this.db.put(['work', 'gates', gate], true)
  }

  /** Counts the idempotency keys with which tasks have tried a gate, or with which they have charged. */
  async countKeys(kind: 'keys' | 'charges', id: string): Promise<number> {
    return (await collect(this.db.scan({ prefix: ['work', kind, id] }))).length
  }

  async close(): Promise<void> {
    await this.app.close()
    await this.db.close()
  }
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = []
  for await (const item of items) all.push(item)
  return all
}

/** Waits until `read` returns `expected`. */
export async function becomes(read: () => Promise<unknown>, expected: unknown): Promise<void> {
  const deadline = Date.now() + TIMEOUT_MS
  for (;;) {
    try {
      return assert.deepEqual(await read(), expected)
    } catch (error) {
      if (Date.now() > deadline) throw error
    }
    await sleep(POLL_MS)
  }
}
