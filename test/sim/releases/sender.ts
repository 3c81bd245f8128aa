/** A caller who sends one value by one path, and waits for the result. It repeats each call until that is acknowledged. */
import type { IdReuse, RejectedError, Run, RunOptions, RunStatus } from '../../../src/app/index.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { World } from '../entities/world.js'
import { type Code, type Errand, type Exports, inputFor, type Target } from './code.js'
import { Gateway, VISITOR } from './gateway.js'
import type { Oracle } from './oracle.js'
import type { Release } from './releases.js'
import type { Team } from './team.js'
import { newValue, type Result, type Sent } from './values.js'

const TRANSIENT_CODES = ['OUTCOME_UNKNOWN', 'UNAVAILABLE', 'DEADLINE_EXCEEDED', 'OVERLOADED']
const RETRY_MS = 1_000
const WAIT_MS = 10_000
const POLL_MS = 200
/** The errands in which a workflow gets a typed result. */
const HAS_RESULT: readonly Errand['how'][] = ['child', 'map', 'task']
/** A pause is often long enough for a release to come in between. */
const PAUSE_MS_MAX = 4_000

export interface SenderDeps {
  readonly world: World
  readonly app: SimHost
  readonly oracle: Oracle
  readonly code: Code
  readonly team: Team
}

export interface Assignment {
  /** The ticket of the value, which is also the id of the run that gets it. */
  readonly id: string
  readonly target: Target
  /** Without it, the sender's start has no input. The runs that only prepare the path still have one. */
  readonly hasInput: boolean
  /** The release whose definitions the sender has. By default, each call takes a recent one. */
  readonly release?: Release
}

export class Sender {
  readonly target: Target
  readonly run: Run
  readonly #deps: SenderDeps
  readonly #random: SeededRandom
  readonly #id: string
  readonly #hasInput: boolean
  readonly #release: Release | undefined
  /** The last run that the sender has started by a definition with a typed result, and that definition's version. */
  #started: { readonly run: Pick<Run, 'result'>; readonly version: number } | undefined

  constructor(deps: SenderDeps, { id, target, hasInput, release }: Assignment) {
    this.#deps = deps
    this.#random = deps.world.cluster.random.fork(id)
    this.#id = id
    this.#hasInput = hasInput
    this.#release = release
    this.target = target
    this.run = deps.app.getRun(target, id)
  }

  pause(): Promise<void> {
    return this.#deps.world.sleep(this.#random.between(0, PAUSE_MS_MAX))
  }

  /** Repeats a call until it succeeds, or is rejected with one of the `accepted` codes. */
  async persist(call: () => Promise<unknown>, accepted: readonly string[] = []): Promise<void> {
    for (;;) {
      try {
        return void (await call())
      } catch (error) {
        const { code = '' } = error as { code?: string }
        if (accepted.includes(code)) return
        // A graph rejects a signal while its owner lacks its version, whereas the sender to a function waits.
        const lacksVersion = code === 'VERSION_CHANGED' && this.target === 'invoice'
        if (!TRANSIENT_CODES.includes(code) && !lacksVersion) throw error
        this.#deps.world.count('calls repeated')
      }
      await this.#deps.world.sleep(RETRY_MS)
    }
  }

  /** Waits for the result of the run that the sender has started, if it has one. */
  async awaitResult(): Promise<void> {
    if (this.#started === undefined) return
    const { run, version } = this.#started
    this.#expectResultOf(version, await this.#until(() => run.result({ timeout: WAIT_MS })))
  }

  async start(fields: Partial<Sent> = {}, options: RunOptions = {}): Promise<void> {
    this.#started = await this.#start(this.#value(fields), options)
  }

  async invoke(): Promise<void> {
    const { version, targets } = this.#someRelease()
    const input = inputFor(version, this.#value())
    const options = { id: this.#id, timeout: WAIT_MS }
    this.#expectResultOf(version, await this.#until(() => this.#deps.app.invoke(targets[this.target], input, options)))
  }

  /** Starts a run that is only there to get the sender's value later, or to be replaced. */
  async startReceiver(awaits: Sent['awaits']): Promise<void> {
    this.#started = await this.#start(newValue(`receiver of ${this.#id}`, { months: 2, ...(awaits && { awaits }) }))
    await this.pause()
  }

  startByName(): Promise<void> {
    return this.persist(() => this.#deps.app.start(this.target, this.#value(), { id: this.#id }))
  }

  /** A start that joins the receiver gets that run's result, which may be of another version. */
  async startWithSignal(): Promise<void> {
    const started = await this.#startWithSignal('never')
    this.#started ??= started
  }

  /** Joins the receiver with a signal that it will not read, and ends it. The successor must have this start's version. */
  async startSuccessor(): Promise<void> {
    const { version } = await this.#startWithSignal('ifEnded')
    await this.pause()
    await this.close()
    const resultOfSuccessor = async () => {
      const result = (await this.run.result({ timeout: WAIT_MS })) as Result
      return result.ticket === `receiver of ${this.#id}` ? undefined : result
    }
    this.#started = undefined
    this.#expectResultOf(version, await this.#until(resultOfSuccessor))
  }

  #startWithSignal(reuseId: IdReuse) {
    const withSignal = { name: 'note', data: newValue(this.#id), idempotencyKey: this.#id }
    return this.#start(this.#value({ ticket: `start with ${this.#id}`, awaits: 'note' }), { withSignal, reuseId })
  }

  /** The request also waits for the result. Its repetitions find the run that it has started. */
  async startOverHttp(): Promise<void> {
    const release = this.#someRelease()
    const gateway = new Gateway(this.#deps.world, this.#deps.app, release)
    const path = `${this.target}/${this.#id}?wait=${WAIT_MS}ms`
    const request = { key: this.#id, body: inputFor(release.version, this.#value()) }
    this.#expectResultOf(release.version, await this.#until(() => gateway.send('PUT', path, request)))
  }

  /** Sends a signal or an update over HTTP. */
  post(route: string): Promise<void> {
    const gateway = new Gateway(this.#deps.world, this.#deps.app, this.#someRelease())
    return this.persist(() =>
      gateway.send('POST', `${this.target}/${this.#id}/${route}`, { key: this.#id, body: newValue(this.#id) }),
    )
  }

  signal(): Promise<void> {
    return this.persist(() => this.run.signal('note', newValue(this.#id), { idempotencyKey: this.#id }))
  }

  update(): Promise<void> {
    return this.persist(() => this.run.update('change', newValue(this.#id), { idempotencyKey: this.#id }))
  }

  async override(): Promise<void> {
    await this.persist(() => this.run.signal('note', newValue(`overridden by ${this.#id}`)))
    await this.pause()
    await this.persist(() => this.run.override('note', newValue(this.#id)))
  }

  close(): Promise<void> {
    return this.persist(() => this.run.signal('close', undefined, { idempotencyKey: 'close' }), ['FINISHED'])
  }

  askDesk(command: 'send' | 'delegate', how: Errand['how']): Promise<void> {
    const { app } = this.#deps
    const desk = app.entity('desk', this.#id).withOptions({ idempotencyKey: app.idempotencyKey() })
    const errand = this.#errand(how)
    return this.persist(() => desk[command]!(errand))
  }

  async askWorkflow(name: 'relay' | 'fanout', how: Errand['how']): Promise<void> {
    const release = this.#someRelease()
    const errand = this.#errand(how)
    const run = await this.#until(() => this.#deps.app.start(release[name], errand, { id: this.#id }))
    if (HAS_RESULT.includes(how)) this.#started = { run, version: release.version }
  }

  /**
   * Waits for a release that lacks an earlier version, and has a parent start a child of that version. As an operator, it then
   * retries the refused step. If no such release comes, the child is an ordinary one.
   */
  async retryRefusedChild(name: 'relay' | 'fanout'): Promise<void> {
    const { world, app, oracle, code, team } = this.#deps
    while (team.missingVersion === undefined && !oracle.isOver) await world.sleep(POLL_MS)
    const release = code.exportsOf(team.current)
    const version = team.missingVersion ?? release.version
    const errand = { ...this.#errand('child'), childVersion: version, delayMs: 0 }
    const run = await this.#until(() => app.start(release[name], errand, { id: this.#id }))
    this.#started = { run, version }
    const refusalOrEnd = async () => {
      const refusal = (await run.history()).find(({ type }) => type === 'childRefused')
      if (refusal !== undefined) return refusal
      return (await run.describe()).status === 'completed' ? null : undefined
    }
    const refusal = await this.#until(refusalOrEnd, POLL_MS)
    if (refusal === null) return
    const retry = () => run.retry(refusal.step).then(() => world.count('retries of a refused child'))
    await this.persist(retry, ['INVALID_STATE', 'FINISHED', 'UNKNOWN_NAME'])
  }

  triggerSchedule(): Promise<void> {
    return this.persist(() => this.#deps.app.schedule('yearly').trigger())
  }

  /** Returns a while after the run has reached the status. */
  async waitForStatus(status: RunStatus): Promise<void> {
    let current: RunStatus | undefined
    while (current !== status) {
      await this.#deps.world.sleep(RETRY_MS)
      await this.persist(async () => {
        current = (await this.run.describe()).status
      }, ['NOT_FOUND'])
    }
    await this.pause()
  }

  countVersionChanges(): Promise<void> {
    return this.persist(async () => {
      const changes = (await this.run.history()).filter(({ type }) => type === 'versionChanged')
      this.#deps.world.count('runs that began on a lower version', changes.length)
    })
  }

  async startFailingRun(): Promise<void> {
    this.#deps.oracle.failingRuns.add(this.#id)
    await this.start({ months: 2 })
    await this.waitForStatus('failed')
  }

  /** A run whose steps have had an effect starts over only with `force`. */
  repairAndRetry(): Promise<void> {
    this.#deps.oracle.failingRuns.delete(this.#id)
    const forceIfRefused = (error: RejectedError) =>
      error.code === 'INVALID_STATE' ? this.restart() : Promise.reject(error)
    return this.persist(() => this.run.retry().catch(forceIfRefused), ['FINISHED'])
  }

  /** A run can refuse a restart, for example if its round has only just begun. */
  restart(): Promise<void> {
    return this.persist(() => this.run.restart({ force: true }), ['INVALID_STATE', 'FINISHED'])
  }

  #errand(how: Errand['how']): Errand {
    const delayMs = Math.ceil(this.#random.between(0, PAUSE_MS_MAX))
    return { how, target: this.target, id: this.#id, value: this.#value(), delayMs }
  }

  #value(fields: Partial<Sent> = {}): Sent | undefined {
    return this.#hasInput ? newValue(this.#id, fields) : undefined
  }

  /** Calls `start` with the definition of some release, until that returns a run. */
  async #start(value: Sent | undefined, options: RunOptions = {}) {
    const { version, targets } = this.#someRelease()
    const allOptions = { ...options, id: this.#id, owner: VISITOR }
    const run = await this.#until(() =>
      this.#deps.app.start(targets[this.target], inputFor(version, value), allOptions),
    )
    return { run, version }
  }

  /** Repeats a call until it returns a value. A run is stuck for as long as the releases lack its code. */
  async #until<T>(call: () => Promise<T | undefined>, pauseMs = RETRY_MS): Promise<T> {
    for (;;) {
      let value: T | undefined
      await this.persist(async () => {
        value = await call()
      }, ['STUCK'])
      if (value !== undefined) return value
      await this.#deps.world.sleep(pauseMs)
    }
  }

  #expectResultOf(version: number, results: unknown): void {
    for (const result of [results].flat())
      this.#deps.oracle.expectResultOf(version, result as Result, `the sender of ${this.#id} to ${this.target}`)
  }

  /** Callers are deployed apart from hosts, so they often have the definitions of an earlier release. */
  #someRelease(): Exports {
    const { code, team } = this.#deps
    return code.exportsOf(this.#release ?? this.#random.pick(team.history.slice(-this.#random.pick([1, 2, 4]))))
  }
}
