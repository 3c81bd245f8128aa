import { z } from 'zod'
import { type App, entity, expose } from '../../../src/app/index.js'
import type { Checkpoint } from '../../../src/app/model/entity/live/types.js'
import { type EntityKey, keys, type RowKey, shardNumber } from '../../../src/app/model/entity/rows.js'
import { decode } from '../../../src/app/model/entity/values/values.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import type { Ledger } from '../entities/ledger.js'
import { APP, ON_PURPOSE } from '../entities/model.js'
import type { World } from '../entities/world.js'
import type { Page } from './page.js'
import type { Workload } from './workload.js'

const COINS = 100_000
const INTERVAL_MS = 200
const CHECKPOINT_MS = 600
/** The ticks of a checkpoint's period and of two seconds, and those by which a late entity catches up. */
const UNSTORED_TICKS_MAX = (CHECKPOINT_MS + 2_000) / INTERVAL_MS + 4

interface Field {
  ticks: number
  /** The coins that nobody has scored yet. */
  coins: number
  inputs: Map<string, string>
}

interface Seen {
  readonly ticks: number
  readonly coins: number
  readonly viewer: string | null
  readonly input: string | undefined
}

/**
 * A match whose ticks move coins from the live state to the durable score. No coin may be created or lost, in the store,
 * in a tick or on a page. A crash may lose only a bounded number of ticks, and ticks must come to see the last inputs.
 */
export class CoinWorkload implements Workload {
  readonly #world: World
  readonly #key: EntityKey
  readonly #lastInputs = new Map<Page, string>()
  readonly #seen = new Map<Page, Seen>()

  constructor(world: World) {
    this.#world = world
    this.#key = { shard: { app: APP, type: 'match', number: shardNumber('final', world.plan.shards) }, id: 'final' }
  }

  definitions(version: 1 | 2): readonly object[] {
    return [this.#match(this.#world.plan.raisesVersion ? version : 1)]
  }

  exposures() {
    return [expose(this.#match(1), { live: { views: ['mine'], input: true }, authorize: 'everybody' })]
  }

  async prepare(app: App): Promise<void> {
    await app.entity('match', 'final').open!()
  }

  play(page: Page): void {
    if (page.kind !== 'player') return
    const { live } = page.client.entity('match', 'final')
    const onError = () => this.#world.count('interrupted watches')
    live.watch('mine', (value, { isReset }) => this.#onValue(page, value as Seen, isReset), { onError })
    let changes = 0
    const setInput = () => {
      changes++
      this.#lastInputs.set(page, `${page.name} ${changes}`)
      live.setInput(this.#lastInputs.get(page), {
        onError: (error) => this.#world.report([`an input failed: ${error}`]),
      })
    }
    setInput()
    page.repeat(page.random.pick([1_000, 30_000]), setInput)
  }

  /** Among the tabs of one caller, the one that has changed its input or reconnected last wins. */
  *unsettled(): Iterable<string> {
    const open = [...this.#lastInputs].filter(([{ isOpen }]) => isOpen)
    const { ticks, inputs } = this.#stored()
    for (const [page] of open) {
      const seen = this.#seen.get(page)
      const isLast = open.some(([{ caller }, input]) => caller === page.caller && input === seen?.input)
      if (!isLast) yield `the ticks see the input ${seen?.input} of ${page.name}`
      if ((seen?.ticks ?? 0) < ticks - UNSTORED_TICKS_MAX) yield `${page.name} is stuck at tick ${seen?.ticks}`
    }
    for (const name of inputs.keys())
      if (!open.some(([{ caller }]) => caller === name)) yield `the ticks still see an input of ${name}`
  }

  /** Every version of the store must have all the coins, because a crash or a backup can bring it back. */
  async verify(ledger: Ledger): Promise<string[]> {
    const checkpoints = this.#recordsOf(keys.index(this.#key.shard, 'live', this.#key.id))
    const scores = ledger.commitsOf('match/final').filter(({ ticked }) => ticked)
    const scoredAt = scores.map(({ revision }) => this.#recordsOf(keys.commit(this.#key, revision))[0]!.version)
    this.#world.count('coins scored', scores.length)
    this.#world.count('checkpoints', checkpoints.length)
    return [...scoredAt, ...checkpoints.map(({ version }) => version)].flatMap((version) => {
      const { coins } = fieldOf(checkpoints.findLast((each) => each.version <= version)?.value)
      const total = coins + scoredAt.filter((each) => each <= version).length
      return total === COINS ? [] : [`the store has ${total} coins at version ${version}`]
    })
  }

  #onValue(page: Page, value: Seen, isReset: boolean): void {
    if (!page.isOpen) return
    const before = this.#seen.get(page) ?? { ticks: 0, coins: COINS }
    const report = (problem: string) => this.#world.report([`${page.name} ${problem}`])
    this.#seen.set(page, value)
    if (value.coins < this.#stored().coins) report('sees a coin taken before its score is durable')
    if (value.coins > before.coins) report('sees a coin come back')
    if (value.viewer !== page.caller) report(`sees the view of ${value.viewer}`)
    if (value.ticks >= before.ticks) return
    this.#world.count('rewinds seen')
    if (!isReset) report(`goes back from tick ${before.ticks} to ${value.ticks} without a reset`)
  }

  /** The newest checkpoint that any node has applied. */
  #stored(): Field {
    return fieldOf(this.#recordsOf(keys.index(this.#key.shard, 'live', this.#key.id)).at(-1)?.value)
  }

  #recordsOf(key: RowKey) {
    return this.#world.cluster.records.recordsOf(encodeKey(key))
  }

  #match(version: number) {
    const world = this.#world
    const random = world.cluster.random.fork(`coins ${version}`)
    const scoreChance = random.pick([0.02, 0.3])
    return entity(
      'match',
      {
        version,
        shards: world.plan.shards,
        initialState: () => ({ score: 0 }),
        events: { scored: (state) => void state.score++ },
      },
      {
        commands: { open() {} },
        live: {
          interval: INTERVAL_MS,
          checkpoint: CHECKPOINT_MS,
          input: z.string(),
          initialState: () => fieldOf(undefined),
          tick: (ctx, field) => {
            const unstored = field.ticks - this.#stored().ticks
            if (unstored > UNSTORED_TICKS_MAX) world.report([`a crash would lose ${unstored} ticks`])
            if (field.coins + ctx.state.score !== COINS) world.report([`tick ${field.ticks} misses or gains a coin`])
            field.ticks++
            field.inputs = new Map(ctx.inputs)
            if (world.isHealed || !random.chance(scoreChance)) return
            field.coins--
            ctx.emit('scored')
            if (random.chance(0.05)) throw new Error(ON_PURPOSE)
          },
          views: {
            mine: {
              perCaller: ({ state: { ticks, coins, inputs }, caller }): Seen => ({
                ticks,
                coins,
                viewer: caller,
                input: inputs.get(caller!),
              }),
            },
          },
        },
      },
    )
  }
}

function fieldOf(checkpoint: Uint8Array | null | undefined): Field {
  return checkpoint ? (decode<Checkpoint>(checkpoint).state as Field) : { ticks: 0, coins: COINS, inputs: new Map() }
}
