import { isDeepStrictEqual } from 'node:util'
import { type Outcome, RejectedError, rejectionOutcome } from '../../../src/app/model/entity/calls/outcome.js'
import type { EntityAddress } from '../../../src/app/runtime/base/messages.js'
import type { AnyHandleOptions } from '../../../src/app/runtime/caller/handle.js'
import { HoldfastError } from '../../../src/common/base/errors.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { Operation } from '../../../src/testing/simulator/workload/operation.js'
import type { SimProcess } from '../../../src/testing/simulator/world/process.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { checkLinearizability, describeOperations } from '../../histories/linearizability.js'
import type { Ledger, LedgerCommit } from './ledger.js'
import type { Account } from './model.js'
import { randomAccount, type World } from './world.js'

interface Call extends EntityAddress {
  readonly token: string
  readonly name: string
  readonly args: readonly unknown[]
  readonly idempotencyKey?: string
}

/** A call or query as its caller saw it. */
interface ObservedCall {
  readonly process: SimProcess
  readonly invoke: number
  complete: number
  /** Null until the call completes. */
  outcome: Outcome | null
}

const TIMEOUTS_MS = [300, 2_000, 8_000, 8_000]
const FAULT_CODES = ['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'OVERLOADED', 'OUTCOME_UNKNOWN', 'TOO_LARGE']

/** Whether the faults and limits of a run explain an error. */
export function isExpected(error: unknown): error is HoldfastError {
  if (!(error instanceof HoldfastError)) return false
  return FAULT_CODES.includes(error.code) || /on purpose|^commit \d+ of \S+ is no longer kept/.test(error.message)
}

/** Issues concurrent calls and queries from callers and hosts, and later compares their results with the logs. */
export class Callers {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #all: ObservedCall[] = []
  readonly #calls: { readonly call: Call; readonly observed: ObservedCall }[] = []
  readonly #reads: ObservedCall[] = []
  readonly #queries: { readonly name: string; readonly observed: ObservedCall; readonly isPast: boolean }[] = []
  #lastWritten: string | null = null
  #tokens = 0
  #logicalTime = 0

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
      const roll = random.next()
      if (roll < 0.35) this.#useRegister()
      else if (roll < 0.45) this.#query(randomAccount(random))
      else if (roll < 0.51) this.#race(this.#randomCall(randomAccount(random)))
      else if (roll < 0.62) this.#world.spawn(this.#repeat(this.#randomCall(randomAccount(random))))
      else this.#world.spawn(this.#burst(randomAccount(random)))
      // Actions come in bursts, so that they race with each other.
      await this.#world.sleep(random.between(0, random.chance(0.5) ? 10 : 4 * this.#world.plan.thinkMs))
    }
  }

  *audit(ledger: Ledger): Generator<string> {
    const commits = new Map<string, LedgerCommit>()
    for (const commit of [...ledger.logs.values()].flatMap((log) => log.commits)) {
      const token = /<\d+>/.exec(JSON.stringify(commit.outcome ?? {}))?.[0]
      if (token === undefined) continue
      if (commits.has(token)) yield `the call ${token} ran twice`
      commits.set(token, commit)
    }
    yield* this.#auditOutcomes(commits)
    yield* this.#auditOrder(commits)
    yield* this.#auditQueries(ledger)
    const verdict = checkLinearizability([...this.#operations(commits)])
    if (verdict.kind === 'illegal')
      yield `the register was not linearizable:\n${describeOperations(verdict.counterexample)}`
    if (verdict.kind === 'undecided') yield 'the history of the register is undecided'
  }

  #randomApp(): SimHost {
    return this.#random.pick(this.#world.hosts.all.filter(isRunning))
  }

  #randomCall(target: EntityAddress): Call {
    const random = this.#random
    const base = { ...target, token: `<${++this.#tokens}>` }
    const roll = random.next()
    if (roll < 0.6) return { ...base, name: 'pay', args: [randomAccount(random), 1 + random.below(70)] }
    // Under the small `rowBytesMax`, the longest padding fits into an event but not into the state.
    if (roll < 0.7) return { ...base, name: 'pad', args: [random.pick([0, 200, 1_250, 1_470])] }
    const delayMs = random.chance(0.15) ? null : random.below(random.pick([200, 3_000]))
    return { ...base, name: 'wind', args: [random.pick(['bell', 'fee']), delayMs] }
  }

  async #burst(target: EntityAddress): Promise<void> {
    const app = this.#randomApp()
    for (let left = this.#random.pick([1, 1, 2, 5]); left > 0 && isRunning(app); left--) {
      this.#call(app, this.#randomCall(target))
      if (this.#random.chance(0.5)) await this.#world.sleep(this.#random.between(0, 10))
    }
  }

  /**
   * Repeats one call with the same idempotency key from several processes, whose estimates of cluster time may differ.
   */
  async #repeat(call: Call): Promise<void> {
    const random = this.#random
    const sinceMs = this.#randomApp().nowMs() + random.pick([-1_000, 0, 80])
    const idempotencyKey = random.pick([call.token, `${call.token}@${sinceMs}`])
    for (let left = 2 + random.below(2); left > 0 && !this.#world.isHealed; left--) {
      const app = this.#randomApp()
      if (sinceMs <= app.nowMs() + 80) this.#call(app, { ...call, idempotencyKey })
      await this.#world.sleep(random.between(0, random.pick([0, 5, 3_000])))
    }
  }

  /**
   * Sends copies of an old call from several processes. A different call goes first and starts a log search, so the
   * copies share the next search.
   */
  #race(call: Call): void {
    const apps = this.#world.hosts.all.filter(isRunning)
    const sinceMs = Math.min(...apps.map((app) => app.nowMs())) - Math.min(this.#world.plan.retentionMs, 10_000)
    const suffix = this.#random.pick(['', `@${sinceMs}`])
    for (const app of apps) {
      const own = app === apps[0] ? this.#randomCall(call) : call
      this.#call(app, { ...own, idempotencyKey: own.token + suffix })
    }
  }

  #useRegister(): void {
    const app = this.#randomApp()
    const target = { type: 'register', id: '0' }
    if (this.#random.chance(0.5))
      return void this.#reads.push(this.#observe(app, this.#handle(app, target).query('value')))
    const token = `<${++this.#tokens}>`
    this.#call(app, { ...target, token, name: this.#random.pick(['put', 'cas']), args: [this.#lastWritten] })
    this.#lastWritten = token
  }

  #query(target: EntityAddress): void {
    const app = this.#randomApp()
    const handle = this.#handle(app, target)
    const isPast = this.#random.chance(0.5)
    const roll = this.#random.next()
    const result = isPast
      ? handle.stateAt().then((last) => (isRunning(app) ? handle.stateAt(Math.round(roll * last.revision)) : last))
      : handle.withOptions({ consistency: 'stale' }).query('shown')
    this.#queries.push({ name: `${target.type}/${target.id}`, isPast, observed: this.#observe(app, result) })
  }

  #call(app: SimHost, call: Call): void {
    const { name, token, args, idempotencyKey } = call
    // A key with a time is passed as a gateway passes it. A user's own key would get a record, whatever it ends with.
    const [key, time] = idempotencyKey?.split('@') ?? []
    const options: AnyHandleOptions = {
      idempotencyKey: key,
      keyIssuedAt: time === undefined ? undefined : Number(time),
    }
    const result = this.#handle(app, call).withOptions(options)[name]!(token, ...args)
    this.#calls.push({ call, observed: this.#observe(app, result) })
  }

  #handle(app: SimHost, { type, id }: EntityAddress) {
    return app.entity(type, id).withOptions({ timeout: this.#random.pick(TIMEOUTS_MS) })
  }

  #observe({ process }: SimHost, result: Promise<unknown>): ObservedCall {
    const observed: ObservedCall = {
      process,
      invoke: ++this.#logicalTime,
      complete: Number.MAX_SAFE_INTEGER,
      outcome: null,
    }
    const end = (what: string, outcome: Outcome) => {
      Object.assign(observed, { outcome, complete: ++this.#logicalTime })
      this.#world.count(what)
    }
    const failed = (error: unknown) => {
      if (error instanceof RejectedError) end('rejections', rejectionOutcome(error))
      else if (isExpected(error)) end(error.code, { failed: error.code, message: error.message })
      else throw error
    }
    this.#all.push(observed)
    this.#world.spawn(result.then((reply) => end('replies', { reply }), failed))
    return observed
  }

  *#auditOutcomes(commits: ReadonlyMap<string, LedgerCommit>): Generator<string> {
    const mayHaveRun = new Set(
      this.#calls.filter(({ observed }) => statusOf(observed) !== 'fail').map(({ call }) => call.token),
    )
    for (const { call, observed } of this.#calls) {
      const logged = commits.get(call.token)?.outcome
      const isRight =
        statusOf(observed) === 'ok'
          ? isDeepStrictEqual(logged, observed.outcome)
          : logged === undefined || mayHaveRun.has(call.token)
      if (isRight) continue
      const description = `the call ${call.token} to ${call.type}/${call.id} got ${JSON.stringify(observed.outcome)}`
      yield `${description}, and the log has ${JSON.stringify(logged) ?? 'nothing'}`
    }
  }

  /**
   * Checks that each process's calls ran in order. Calls that timed out are exempt, because they may run at any time.
   */
  *#auditOrder(commits: ReadonlyMap<string, LedgerCommit>): Generator<string> {
    const lastAt = new Map<SimProcess, Map<string, number>>()
    for (const { call, observed } of this.#calls) {
      const revision = commits.get(call.token)?.revision
      if (revision === undefined || statusOf(observed) !== 'ok' || call.idempotencyKey !== undefined) continue
      const name = `${call.type}/${call.id}`
      const last = lastAt.get(observed.process) ?? new Map<string, number>()
      if (revision < (last.get(name) ?? 0))
        yield `the call ${call.token} to ${name} overtook an earlier one of its caller`
      lastAt.set(observed.process, last.set(name, revision))
    }
  }

  *#auditQueries(ledger: Ledger): Generator<string> {
    for (const { name, isPast, observed } of this.#queries) {
      if (observed.outcome === null || !('reply' in observed.outcome)) continue
      const { reply } = observed.outcome
      const past = reply as { revision: number; state: Account }
      const isRight = isPast
        ? isDeepStrictEqual(past.state.shown, ledger.shownBy(name)[past.revision])
        : ledger.shownBy(name).some((shown) => isDeepStrictEqual(shown, reply))
      if (!isRight) yield `${name} never was ${JSON.stringify(reply)}`
    }
  }

  *#operations(commits: ReadonlyMap<string, LedgerCommit>): Generator<Operation> {
    const timed = (observed: ObservedCall) => {
      const { invoke, complete } = observed
      return { client: invoke, key: 'register', invoke, complete, status: statusOf(observed) }
    }
    for (const observed of this.#reads.filter((each) => statusOf(each) === 'ok')) {
      yield { ...timed(observed), op: 'get', result: (observed.outcome as { reply: string | null }).reply }
    }
    for (const { call, observed } of this.#calls) {
      const commit = commits.get(call.token)
      if (call.type !== 'register' || commit === undefined) continue
      const write = { ...timed(observed), value: call.token }
      if (call.name === 'put') yield { ...write, op: 'put' }
      else yield { ...write, op: 'cas', expect: call.args[0] as string | null, result: commit.events !== undefined }
    }
  }
}

export function isRunning({ state, process }: SimHost): boolean {
  return state === 'up' && !process.isPaused
}

/** Classifies a call for the linearizability checker. 'ok' means that the command ran, so its token is in the log. */
function statusOf({ outcome }: ObservedCall): Operation['status'] {
  if (outcome === null) return 'info'
  if (!('failed' in outcome) || outcome.failed === 'COMMAND_FAILED') return 'ok'
  return outcome.failed === 'OUTCOME_UNKNOWN' ? 'info' : 'fail'
}
