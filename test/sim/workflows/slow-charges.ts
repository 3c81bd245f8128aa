import { type App, graph, type TaskContext, task } from '../../../src/app/index.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { APP, ON_PURPOSE } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from './graphs.js'

const RUNS = 5
const TIMEOUT_MS = 300
const PAUSED_RUN = 'paused'

/** What a bank without idempotency keys has seen of one run. */
interface Account {
  /** The number of handlers of the charge that have started and not ended. */
  charging: number
  hasOverlap: boolean
}

/**
 * A workload whose charges outlast their timeout, and are cancelled at random. A retry or a refund may overlap a charge
 * only if the run has lost track of that charge. And once the run learns that such a charge has succeeded after its
 * refund began, it must ask an operator.
 */
export class SlowChargeWorkload {
  readonly definitions
  readonly #task
  readonly #world: World
  readonly #random: SeededRandom
  readonly #accounts = new Map<string, Account>()
  #worker!: SimHost

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('slow charges')
    const options = { timeout: TIMEOUT_MS, maxAttempts: 2, backoff: { initial: 20 } }
    this.#task = task('slow-charge', options, (ctx) => this.#charge(ctx))
    const refund = task('slow-refund', ({ runId }) => {
      const account = this.#accountOf(runId)
      account.hasOverlap ||= account.charging > 0
    })
    const payment = graph('payment', { shards: 1, onFailure: 'fail' }, (w) => {
      w.compensate(w.run(this.#task)).run(refund)
    })
    this.definitions = [payment, refund]
  }

  async drive(app: App): Promise<void> {
    const random = this.#random
    this.#worker = await this.#world.hosts.add('host', { name: APP, tasks: [this.#task], taskLivenessTimeout: '2s' })
    const driveRun = async (id: string) => {
      await this.#world.sleep(random.between(0, random.pick([0.1, 0.8]) * this.#world.plan.store.healedMs))
      const run = await app.start('payment', undefined, { id })
      await this.#world.sleep(random.between(0, 2 * TIMEOUT_MS))
      if (random.chance(0.6)) await run.cancel()
    }
    await Promise.all(Array.from({ length: RUNS }, (_, at) => driveRun(`p${at}`).catch(ignoreExpectedError)))
  }

  /** Pauses the worker during a charge, until the run has given that charge up and refunded it. */
  async pauseDuringCharge(app: App): Promise<void> {
    if (this.#random.chance(0.5)) return
    const pauseWorker = async () => {
      while (this.#accountOf(PAUSED_RUN).charging === 0) await this.#world.sleep(TIMEOUT_MS / 10)
      this.#worker.pause()
    }
    // The reply to the start can take longer than the whole charge, so the pause must not wait for it.
    const [run] = await Promise.all([app.start('payment', undefined, { id: PAUSED_RUN }), pauseWorker()])
    await run.cancel()
    await run.result({ timeout: '40s' }).catch(() => {})
    this.#worker.resume()
    await this.#world.sleep(2_000)
  }

  async unfinishedWork(app: App): Promise<string[]> {
    const open: string[] = []
    for await (const { id, status } of app.listRuns({ workflow: 'payment' })) {
      if (status !== 'running' && status !== 'stuck') continue
      const run = app.getRun('payment', id)
      const [, refund] = (await run.describe()).steps
      if (refund!.status === 'stuck') await run.retry(refund!.name).catch(ignoreExpectedError)
      open.push(`payment/${id} is ${status}`)
    }
    return open
  }

  async verify(app: App): Promise<void> {
    for await (const { id, status } of app.listRuns({ workflow: 'payment' })) {
      const history = await app.getRun('payment', id).history()
      const ofCharge = history.filter(({ step }) => step === 'slow-charge')
      // An owner ends a lost attempt of a stopping run itself, so that event names no host.
      const wasLost = ofCharge.some(
        ({ type, host }) => type === 'reassigned' || type === 'interrupted' || (type === 'aborted' && !host),
      )
      if (this.#accountOf(id).hasOverlap && !wasLost)
        this.#world.report([`in payment/${id}, a retry or refund began while the charge was known to be running`])
      const lastLate = history.findLastIndex(({ type, step }) => type === 'discarded' && step === 'slow-charge')
      const refundStarts = [...history.keys()].filter((at) => history[at]!.changes['slow-refund'] === 'running')
      const isOvertaken = refundStarts.length > 0 && refundStarts.at(-1)! < lastLate
      if (isOvertaken) this.#world.count('charges after their refund')
      const wasAsked = history.slice(lastLate).some(({ changes }) => changes['slow-refund'] === 'stuck')
      if (isOvertaken && !wasAsked && status !== 'stuck')
        this.#world.report([`payment/${id} is ${status}, although its charge succeeded after its refund began`])
    }
  }

  async #charge(ctx: TaskContext): Promise<void> {
    const random = this.#random
    const account = this.#accountOf(ctx.runId)
    account.hasOverlap ||= account.charging > 0
    account.charging++
    if (ctx.runId === PAUSED_RUN) return this.#world.sleep(TIMEOUT_MS / 2)
    const durationMs = this.#world.isHealed ? 0 : random.between(0, random.pick([2, 5, 20]) * TIMEOUT_MS)
    await this.#world.sleep(durationMs)
    account.charging--
    if (durationMs > TIMEOUT_MS) this.#world.count('charges after their timeout')
    if (random.chance(0.3)) throw new Error(ON_PURPOSE)
    // A cancelled handler that has looked at its signal may have returned early, so its outcome is unknown.
    if (random.chance(0.3) && ctx.signal.aborted) this.#world.count('charges that saw their signal')
  }

  #accountOf(id: string): Account {
    const account = this.#accounts.get(id) ?? { charging: 0, hasOverlap: false }
    this.#accounts.set(id, account)
    return account
  }
}
