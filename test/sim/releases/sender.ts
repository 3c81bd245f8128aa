/** A caller who sends one value, by one path. It repeats each call until that is acknowledged. */
import type { IdReuse, RejectedError, Run, RunOptions, RunStatus } from '../../../src/app/index.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { World } from '../entities/world.js'
import type { Code, Errand, Exports, Target } from './code.js'
import { Gateway, VISITOR } from './gateway.js'
import type { Oracle } from './oracle.js'
import type { Team } from './team.js'
import { newValue, type Sent } from './values.js'

const TRANSIENT_CODES = ['OUTCOME_UNKNOWN', 'UNAVAILABLE', 'DEADLINE_EXCEEDED', 'OVERLOADED']
const RETRY_MS = 1_000
/** A pause is often long enough for a release to come in between. */
const PAUSE_MS_MAX = 4_000

export interface SenderDeps {
  readonly world: World
  readonly app: SimHost
  readonly oracle: Oracle
  readonly code: Code
  readonly team: Team
}

export class Sender {
  readonly target: Target
  readonly run: Run
  readonly #deps: SenderDeps
  readonly #random: SeededRandom
  /** The ticket of the value, which is also the id of the run that gets it. */
  readonly #id: string

  constructor(deps: SenderDeps, { id, target }: { id: string; target: Target }) {
    this.#deps = deps
    this.#random = deps.world.cluster.random.fork(id)
    this.#id = id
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

  start(fields: Partial<Sent> = {}, options: RunOptions = {}): Promise<void> {
    const { version, targets } = this.#someRelease()
    const input = newValue(this.#id, { madeFor: version, ...fields })
    return this.persist(() =>
      this.#deps.app.start(targets[this.target], input, { ...options, id: this.#id, owner: VISITOR }),
    )
  }

  /** Starts a run that is only there to get the sender's value later, or to be replaced. */
  async startReceiver(awaits: Sent['awaits']): Promise<void> {
    await this.start({ ticket: `receiver of ${this.#id}`, months: 2, ...(awaits && { awaits }) })
    await this.pause()
  }

  startByName(): Promise<void> {
    return this.persist(() => this.#deps.app.start(this.target, newValue(this.#id), { id: this.#id }))
  }

  startWithSignal(reuseId: IdReuse): Promise<void> {
    const withSignal = { name: 'note', data: newValue(this.#id), idempotencyKey: this.#id }
    return this.start({ ticket: `start with ${this.#id}`, awaits: 'note' }, { withSignal, reuseId })
  }

  startOverHttp(): Promise<void> {
    const release = this.#someRelease()
    const gateway = new Gateway(this.#deps.world, this.#deps.app, release)
    const input = newValue(this.#id, { madeFor: release.version })
    return this.persist(() => gateway.send('PUT', `${this.target}/${this.#id}`, input))
  }

  /** Sends a signal or an update over HTTP. */
  post(route: string): Promise<void> {
    const gateway = new Gateway(this.#deps.world, this.#deps.app, this.#someRelease())
    return this.persist(() => gateway.send('POST', `${this.target}/${this.#id}/${route}`, newValue(this.#id)))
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

  askWorkflow(name: 'relay' | 'fanout', how: Errand['how']): Promise<void> {
    const workflow = this.#someRelease()[name]
    const errand = this.#errand(how)
    return this.persist(() => this.#deps.app.start(workflow, errand, { id: this.#id }))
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
      })
    }
    await this.pause()
  }

  /** A run whose steps have had an effect starts over only with `force`. */
  repairAndRetry(): Promise<void> {
    this.#deps.oracle.repaired.add(this.#id)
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
    return { how, target: this.target, id: this.#id, value: newValue(this.#id), delayMs }
  }

  /** Callers are deployed apart from hosts, so they often have the definitions of an earlier release. */
  #someRelease(): Exports {
    const { code, team } = this.#deps
    return code.exportsOf(this.#random.pick(team.history.slice(-this.#random.pick([1, 2, 4]))))
  }
}
