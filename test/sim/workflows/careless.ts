import { isDeepStrictEqual } from 'node:util'
import { type App, entity } from '../../../src/app/index.js'
import type { HoldfastError } from '../../../src/common/base/errors.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from './graphs.js'

const IDS = ['a', 'b']
const ACTIONS = 16
const EMPTY = { latest: [] as number[] }

interface Notes {
  notes: Map<number, { token: number }>
  latest: number[]
  extra?: unknown
}

const mistakes = {
  none() {},
  throws: () => JSON.parse(''),
  aliases: (s: Notes) => Object.assign(s, { extra: [...s.notes.values()] }),
  cutsEmoji: (s: Notes) => Object.assign(s, { extra: '😀'.slice(0, 1) }),
  storesFunction: (s: Notes) => Object.assign(s, { extra() {} }),
  pollutes: () => Object.assign(Reflect.get({}, '__proto__'), { polluted: true }),
}
type Mistake = keyof typeof mistakes | 'bypassesReducer'
const MISTAKES = [...Object.keys(mistakes), 'bypassesReducer'] as Mistake[]

const Notebook = entity(
  'notebook',
  {
    shards: 1,
    initialState: (): Notes => ({ notes: new Map(), latest: [] }),
    events: {
      noted(s, { token, mistake }: { token: number; mistake: keyof typeof mistakes }) {
        Object.assign(s, EMPTY)
        s.latest.push(token)
        s.notes.set(token, { token })
        mistakes[mistake](s)
      },
    },
  },
  {
    commands: {
      note(ctx, token: number, mistake: Mistake) {
        if (mistake === 'bypassesReducer') (ctx.state as Notes).notes.clear()
        else ctx.emit('noted', { token, mistake })
        return ctx.state.latest
      },
    },
    views: { notes: (s) => s.notes },
  },
)

/** A workload of misbehaving reducers, commands and callers. Each mistake must fail its own call and nothing else. */
export class CarelessWorkload {
  static readonly expectedLine = /^error: the command "note" of notebook/
  static readonly entity = Notebook
  readonly #world: World
  readonly #random: SeededRandom
  /** The calls that may have taken effect, and those that must have, as `id token`. */
  readonly #possible = new Set<string>()
  readonly #acknowledged = new Set<string>()

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('careless')
  }

  async drive(app: App): Promise<void> {
    const random = this.#random
    const actions: Promise<void>[] = []
    for (let token = 1; token <= ACTIONS; token++) {
      await this.#world.sleep(random.between(0, (1.6 * this.#world.plan.store.healedMs) / ACTIONS))
      const id = random.pick(IDS)
      const mistake = random.chance(0.4) ? 'none' : random.pick(MISTAKES)
      const times = mistake === 'none' ? 1 : random.pick([1, 1, 6])
      for (let left = times; left > 0; left--)
        actions.push(this.#note(app, id, token, mistake).catch(ignoreExpectedError))
    }
    await Promise.all(actions)
  }

  async verify(app: App): Promise<void> {
    const stored: string[] = []
    for (const id of IDS) {
      for (const token of (await app.entity(Notebook, id).query('notes')).keys()) stored.push(`${id} ${token}`)
    }
    this.#world.report([
      ...stored.filter((note) => !this.#possible.has(note)).map((note) => `the failed note ${note} was stored`),
      ...[...this.#acknowledged].filter((note) => !stored.includes(note)).map((note) => `the note ${note} was lost`),
      ...('polluted' in {} || EMPTY.latest.length > 0 ? ['a reducer has changed a shared object'] : []),
    ])
  }

  async #note(app: App, id: string, token: number, mistake: Mistake): Promise<void> {
    const notebook = app.entity(Notebook, id).withOptions({ idempotencyKey: app.idempotencyKey() })
    if (mistake !== 'none') return this.#expectFailure(notebook.note(token, mistake), 'COMMAND_FAILED', mistake)
    this.#possible.add(`${id} ${token}`)
    const latest = await notebook.note(token, mistake)
    this.#acknowledged.add(`${id} ${token}`)
    if (!isDeepStrictEqual(latest, [token])) this.#world.report([`the note ${token} got the reply ${latest}`])
    await this.#world.sleep(this.#random.between(0, 1_000))
    await this.#expectFailure(notebook.note(-token, mistake), 'INVALID_ARGUMENT', 'reusesKey')
  }

  async #expectFailure(call: Promise<unknown>, code: string, mistake: string): Promise<void> {
    try {
      await call
    } catch (error) {
      if ((error as HoldfastError).code !== code) throw error
      return this.#world.count('mistakes refused')
    }
    this.#world.report([`a call with the mistake ${mistake} was acknowledged`])
  }
}
