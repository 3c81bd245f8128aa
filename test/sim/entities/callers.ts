import { isDeepStrictEqual } from 'node:util'
import { HoldfastError } from '../../../src/common/base/errors.js'
import { type Outcome, RejectedError, rejectionOutcome } from '../../../src/app/entity/outcome.js'
import type { EntityAddress } from '../../../src/app/host/messages.js'
import {
  checkLinearizability,
  describeOperations,
  type Operation,
} from '../../../src/testing/simulator/histories/linearizability.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { SimProcess } from '../../../src/testing/simulator/world/process.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { Ledger, Written } from './ledger.js'
import type { Account } from './model.js'
import { drawAccount, type World } from './world.js'

interface Call extends EntityAddress {
  readonly token: string
  readonly name: string
  readonly args: readonly unknown[]
  readonly idempotencyKey?: string
}

/** A call or query as its caller saw it. */
interface Asked {
  readonly process: SimProcess
  readonly invoke: number
  complete: number
  /** Null: none has come. */
  outcome: Outcome | null
}

const DEADLINES_MS = [300, 2_000, 8_000, 8_000]
const ILL = ['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'OVERLOADED', 'OUTCOME_UNKNOWN', 'TOO_LARGE']

/** Whether the faults and limits of a run explain an error. */
export function isExpected(error: unknown): error is HoldfastError {
  if (!(error instanceof HoldfastError)) return false
  return ILL.includes(error.code) || /on purpose|is parked|^commit \d+ of \S+ is no longer kept/.test(error.message)
}

/** Makes calls and queries from callers and hosts, without waiting for them, and compares the answers with the logs. */
export class Callers {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #all: Asked[] = []
  readonly #calls: { readonly call: Call; readonly asked: Asked }[] = []
  readonly #reads: Asked[] = []
  readonly #looks: { readonly name: string; readonly asked: Asked; readonly isPast: boolean }[] = []
  #lastWritten: string | null = null
  #tokens = 0
  #moments = 0

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('callers')
  }

  get isWaiting(): boolean {
    return this.#all.some(({ outcome, process }) => outcome === null && process.isAlive)
  }

  async run(): Promise<void> {
    const random = this.#random
    while (!this.#world.isHealed) {
      const part = random.next()
      if (part < 0.35) this.#useRegister()
      else if (part < 0.45) this.#look(drawAccount(random))
      else if (part < 0.51) this.#race(this.#drawCall(drawAccount(random)))
      else if (part < 0.62) this.#world.spawn(this.#repeat(this.#drawCall(drawAccount(random))))
      else this.#world.spawn(this.#burst(drawAccount(random)))
      // Actions come in clusters, so that they meet each other.
      await this.#world.sleep(random.between(0, random.chance(0.5) ? 10 : 4 * this.#world.plan.thinkMs))
    }
  }

  *audit(ledger: Ledger): Generator<string> {
    const commits = new Map<string, Written>()
    for (const commit of [...ledger.logs.values()].flatMap((log) => log.commits)) {
      const token = /<\d+>/.exec(JSON.stringify(commit.outcome ?? {}))?.[0]
      if (token === undefined) continue
      if (commits.has(token)) yield `the call ${token} ran twice`
      commits.set(token, commit)
    }
    yield* this.#auditOutcomes(commits)
    yield* this.#auditOrder(commits)
    yield* this.#auditLooks(ledger)
    const verdict = checkLinearizability([...this.#operations(commits)])
    if (verdict.kind === 'illegal') yield `the register was not linearizable:\n${describeOperations(verdict.counterexample)}`
    if (verdict.kind === 'undecided') yield 'the history of the register is undecided'
  }

  #drawApp(): SimHost {
    return this.#random.pick(this.#world.hosts.all.filter(isRunning))
  }

  #drawCall(target: EntityAddress): Call {
    const random = this.#random
    const base = { ...target, token: `<${++this.#tokens}>` }
    const part = random.next()
    if (part < 0.6) return { ...base, name: 'pay', args: [drawAccount(random), 1 + random.below(70)] }
    if (part < 0.7) return { ...base, name: 'pad', args: [random.pick([0, 0, 200, 1_250])] }
    const inMs = random.chance(0.15) ? null : random.below(random.pick([200, 3_000]))
    return { ...base, name: 'wind', args: [random.pick(['bell', 'fee']), inMs] }
  }

  async #burst(target: EntityAddress): Promise<void> {
    const app = this.#drawApp()
    for (let left = this.#random.pick([1, 1, 2, 5]); left > 0 && isRunning(app); left--) {
      this.#call(app, this.#drawCall(target))
      if (this.#random.chance(0.5)) await this.#world.sleep(this.#random.between(0, 10))
    }
  }

  /** One call under one idempotency key from several processes, of which the first may know a later time. */
  async #repeat(call: Call): Promise<void> {
    const random = this.#random
    const sinceMs = this.#drawApp().nowMs() + random.pick([-1_000, 0, 80])
    for (let left = 2 + random.below(2); left > 0 && !this.#world.isHealed; left--) {
      const app = this.#drawApp()
      if (sinceMs <= app.nowMs() + 80) this.#call(app, { ...call, idempotencyKey: `${call.token}@${sinceMs}` })
      await this.#world.sleep(random.between(0, random.pick([0, 5, 3_000])))
    }
  }

  /** Copies of an old call from several processes. Another call goes first, so that they share the next search of the log. */
  #race(call: Call): void {
    const apps = this.#world.hosts.all.filter(isRunning)
    const sinceMs = Math.min(...apps.map((app) => app.nowMs())) - Math.min(this.#world.plan.historyMs, 10_000)
    for (const app of apps) {
      const own = app === apps[0] ? this.#drawCall(call) : call
      this.#call(app, { ...own, idempotencyKey: `${own.token}@${sinceMs}` })
    }
  }

  #useRegister(): void {
    const app = this.#drawApp()
    const target = { type: 'register', id: '0' }
    if (this.#random.chance(0.5)) return void this.#reads.push(this.#ask(app, this.#handle(app, target).query('value')))
    const token = `<${++this.#tokens}>`
    this.#call(app, { ...target, token, name: this.#random.pick(['put', 'cas']), args: [this.#lastWritten] })
    this.#lastWritten = token
  }

  #look(target: EntityAddress): void {
    const app = this.#drawApp()
    const handle = this.#handle(app, target)
    const isPast = this.#random.chance(0.5)
    const part = this.#random.next()
    const answer = isPast
      ? handle.stateAt().then((last) => (isRunning(app) ? handle.stateAt(Math.round(part * last.revision)) : last))
      : handle.withOptions({ consistency: 'stale' }).query('shown')
    this.#looks.push({ name: `${target.type}/${target.id}`, isPast, asked: this.#ask(app, answer) })
  }

  #call(app: SimHost, call: Call): void {
    const { name, token, args, idempotencyKey } = call
    const answer = this.#handle(app, call).withOptions({ idempotencyKey })[name]!(token, ...args)
    this.#calls.push({ call, asked: this.#ask(app, answer) })
    answer.catch(({ code }) => {
      if (code === 'SUSPENDED' && isRunning(app)) this.#ask(app, app.resumeEntity(call.type, call.id))
    })
  }

  #handle(app: SimHost, { type, id }: EntityAddress) {
    return app.entity(type, id).withOptions({ timeout: this.#random.pick(DEADLINES_MS) })
  }

  #ask({ process }: SimHost, answer: Promise<unknown>): Asked {
    const asked: Asked = { process, invoke: ++this.#moments, complete: Number.MAX_SAFE_INTEGER, outcome: null }
    const end = (what: string, outcome: Outcome) => {
      Object.assign(asked, { outcome, complete: ++this.#moments })
      this.#world.count(what)
    }
    const failed = (error: unknown) => {
      if (error instanceof RejectedError) end('refusals', rejectionOutcome(error))
      else if (isExpected(error)) end(error.code, { failed: error.code, message: error.message })
      else throw error
    }
    this.#all.push(asked)
    this.#world.spawn(answer.then((reply) => end('replies', { reply }), failed))
    return asked
  }

  *#auditOutcomes(commits: ReadonlyMap<string, Written>): Generator<string> {
    const mayHaveRun = new Set(
      this.#calls.filter(({ asked }) => statusOf(asked) !== 'fail').map(({ call }) => call.token),
    )
    for (const { call, asked } of this.#calls) {
      const logged = commits.get(call.token)?.outcome
      const isRight =
        statusOf(asked) === 'ok'
          ? isDeepStrictEqual(logged, asked.outcome)
          : logged === undefined || mayHaveRun.has(call.token)
      if (isRight) continue
      const told = `the call ${call.token} to ${call.type}/${call.id} got ${JSON.stringify(asked.outcome)}`
      yield `${told}, and the log has ${JSON.stringify(logged) ?? 'nothing'}`
    }
  }

  /** A call that was given up may still run at any time. */
  *#auditOrder(commits: ReadonlyMap<string, Written>): Generator<string> {
    const lastAt = new Map<SimProcess, Map<string, number>>()
    for (const { call, asked } of this.#calls) {
      const revision = commits.get(call.token)?.revision
      if (revision === undefined || statusOf(asked) !== 'ok' || call.idempotencyKey !== undefined) continue
      const name = `${call.type}/${call.id}`
      const last = lastAt.get(asked.process) ?? new Map<string, number>()
      if (revision < (last.get(name) ?? 0)) yield `the call ${call.token} to ${name} overtook an earlier one of its caller`
      lastAt.set(asked.process, last.set(name, revision))
    }
  }

  *#auditLooks(ledger: Ledger): Generator<string> {
    for (const { name, isPast, asked } of this.#looks) {
      if (asked.outcome === null || !('reply' in asked.outcome)) continue
      const { reply } = asked.outcome
      const past = reply as { revision: number; state: Account }
      const isRight = isPast
        ? isDeepStrictEqual(past.state.shown, ledger.shownBy(name)[past.revision])
        : ledger.shownBy(name).some((shown) => isDeepStrictEqual(shown, reply))
      if (!isRight) yield `${name} never was ${JSON.stringify(reply)}`
    }
  }

  *#operations(commits: ReadonlyMap<string, Written>): Generator<Operation> {
    const timed = (asked: Asked) => {
      const { invoke, complete } = asked
      return { client: invoke, key: 'register', invoke, complete, status: statusOf(asked) }
    }
    for (const asked of this.#reads.filter((each) => statusOf(each) === 'ok')) {
      yield { ...timed(asked), op: 'get', result: (asked.outcome as { reply: string | null }).reply }
    }
    for (const { call, asked } of this.#calls) {
      const commit = commits.get(call.token)
      if (call.type !== 'register' || commit === undefined) continue
      const write = { ...timed(asked), value: call.token }
      if (call.name === 'put') yield { ...write, op: 'put' }
      else yield { ...write, op: 'cas', expect: call.args[0] as string | null, result: commit.events !== undefined }
    }
  }
}

function isRunning({ state, process }: SimHost): boolean {
  return state === 'up' && !process.isPaused
}

/** 'ok': the outcome is that of the command, so it stands in the log with its token. */
function statusOf({ outcome }: Asked): Operation['status'] {
  if (outcome === null) return 'info'
  if (!('failed' in outcome) || outcome.failed === 'COMMAND_FAILED') return 'ok'
  return outcome.failed === 'OUTCOME_UNKNOWN' ? 'info' : 'fail'
}
