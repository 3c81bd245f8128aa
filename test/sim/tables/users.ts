import { deepStrictEqual } from 'node:assert'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import { type CallOptions, type Holdfast, HoldfastError, type Transaction } from '../../../src/client/index.js'
import { type MigrateOptions, table, UniqueViolationError } from '../../../src/client/tables/index.js'
import type { SimProcess } from '../../../src/testing/simulator/world/process.js'
import type { Workload, World } from '../transactions/world.js'
import { checkIndexes } from './check-indexes.js'

interface User {
  readonly id: number
  readonly email: number | null
  readonly phone: number
  readonly city: number
}

const ROWS = 12
const FEW_PHONES = 15
const STALL_UNTIL_MS = 22_000
const byEmail = { on: ['email'], unique: true } as const
/** The writers run this old release, which knows nothing of the other indexes. */
const users = table<User>()('users', { key: ['id'], indexes: { byEmail } })
const newUsers = table<User>()('users', {
  key: ['id'],
  indexes: { byEmail, byCity: { on: ['city', 'email'] }, byPhone: { on: ['phone'], unique: true } },
})

/** Writes to a table while two migrations, which are often interrupted, build and drop its indexes. */
export class Users implements Workload {
  readonly #world: World
  /** With two phone numbers, building their unique index usually fails. With a few, writers collide during the build. */
  readonly #phones: number

  constructor(world: World) {
    this.#world = world
    this.#phones = world.random.pick([2, FEW_PHONES, 10_000])
  }

  async run(): Promise<unknown> {
    const world = this.#world
    await this.#migrate(users)
    const migrator = async (): Promise<void> => {
      await this.#migrate(newUsers)
      await world.sleep(world.random.between(1_000, 4_000))
      await this.#migrate(users, { drop: ['byCity'] })
    }
    const writers = world.repeat(3, (caller) =>
      world.random.chance(0.15)
        ? caller.call('audit', audit)
        : caller.call('write', (db, options) => this.#write(db, options).catch((error) => this.#countViolation(error))),
    )
    return Promise.all([writers, migrator(), migrator()])
  }

  /** Repeats a migration until it has succeeded or found duplicates. Closing its client stands for a crash. */
  async #migrate(release: Pick<typeof users, 'migrate'>, options: MigrateOptions = {}): Promise<void> {
    const world = this.#world
    while (!world.isStopped) {
      const { core, process } = world.cluster.clientCore()
      const db = new HoldfastClient(core, 'msgpack')
      const onProgress: MigrateOptions['onProgress'] = ({ phase }) => {
        world.count(`index ${phase}`)
        if (world.isStopped || world.random.chance(0.1)) void world.jitter().then(() => db.close())
        else if (phase === 'waiting' && this.#phones === FEW_PHONES) void this.#stall(process)
      }
      try {
        return await release.migrate(db, { ...options, onProgress })
      } catch (error) {
        if (error instanceof UniqueViolationError) return world.count('builds that found duplicates')
        if (
          !(error instanceof HoldfastError) ||
          ['INVALID_ARGUMENT', 'FAILED_PRECONDITION', 'INTERNAL'].includes(error.code)
        )
          throw error
        world.count('interrupted migrations')
        await world.sleep(200)
      } finally {
        await db.close()
      }
    }
  }

  /**
   * Pauses a migration beyond its announced version, so that writers work on indexes that are in force but incomplete.
   * It also loses its lock, and later runs beside its successor.
   */
  async #stall(process: SimProcess): Promise<void> {
    const world = this.#world
    await world.jitter()
    if (world.cluster.nowMs >= STALL_UNTIL_MS || process.isPaused) return
    world.count('stalled migrations')
    process.pause()
    await world.sleep(STALL_UNTIL_MS - world.cluster.nowMs)
    process.resume()
  }

  #write(db: Holdfast, options: CallOptions): Promise<void> {
    const world = this.#world
    const { random } = world
    return db.transaction(async (tx) => {
      const t = users.in(tx)
      const email = random.chance(0.2) ? null : random.below(2 * ROWS)
      const writeOne = async (): Promise<void> => {
        const row = { id: random.below(ROWS), email, phone: random.below(this.#phones), city: random.below(3) }
        const write = random.pick<() => Promise<unknown>>([
          () => t.insert(row),
          () => t.put(row),
          () => t.update([row.id], (old) => ({ ...old, city: row.city })),
          () => t.delete([row.id]),
        ])
        await write().catch((error) => this.#countViolation(error))
      }
      if (random.chance(0.3)) await this.#swap(tx)
      else await Promise.all(Array.from({ length: 1 + random.below(2) }, writeOne))
      await world.jitter()
    }, options)
  }

  /** Exchanges the unique values of two rows, which are duplicates in between. */
  async #swap(tx: Transaction): Promise<void> {
    const t = users.in(tx)
    const [a, b] = await Promise.all([0, 1].map(() => t.get([this.#world.random.below(ROWS)])))
    if (a === undefined || b === undefined) return
    await t.put({ ...a, email: b.email, phone: b.phone })
    await t.put({ ...b, email: a.email, phone: a.phone })
    this.#world.count('swaps')
  }

  #countViolation(error: unknown): void {
    if (!(error instanceof UniqueViolationError)) throw error
    this.#world.count('unique violations')
  }

  async check(): Promise<void> {
    checkIndexes(this.#world.cluster.records)
  }
}

/** Every attempt must find the same rows through the index as through the primary key. */
function audit(db: Holdfast, options: CallOptions): Promise<void> {
  return db.transaction(async (tx) => {
    const indexed = await users.in(tx).index.byEmail.scanPage()
    const { rows } = await users.in(tx).scanPage()
    deepStrictEqual(
      indexed.rows,
      rows.filter(({ email }) => email !== null).sort((a, b) => a.email! - b.email!),
    )
  }, options)
}
