import { deepStrictEqual, ok } from 'node:assert'
import { BucketClient } from '../../../src/client/buckets/bucket.js'
import type { BucketSettings } from '../../../src/client/buckets/context.js'
import { BucketLayout, type Head } from '../../../src/client/buckets/layout.js'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import { type Bucket, type CallOptions, type Holdfast, HoldfastError } from '../../../src/client/index.js'
import type { Caller, Status, Workload, World } from '../transactions/world.js'

const KEYS = ['a', 'b', 'c']
const SETTINGS: BucketSettings = {
  inlineBytesMax: 8,
  partBytes: 16,
  partsPerRequest: 2,
  leaseMs: 600,
  sweepIntervalMs: 300,
}
const layout = new BucketLayout(['b'])

/** One attempt to store a value. Its times are logical. */
interface Put {
  readonly key: string
  readonly text: string
  readonly startedAt: number
  endedAt: number
  status: Status
}

/** Clients replace, renew, delete, read and sweep a few values. They stall in the middle of streams, and die. */
export class BucketUsers implements Workload {
  readonly #world: World
  readonly #puts = new Map<string, Put>()
  readonly #reads: { readonly key: string; readonly text: string; readonly startedAt: number }[] = []

  constructor(world: World) {
    this.#world = world
  }

  run(): Promise<unknown> {
    const world = this.#world
    return Promise.all([
      world.repeat(3, (caller) => (world.random.chance(0.75) ? this.#put(caller) : this.#change(caller))),
      world.repeat(2, (caller) => this.#read(caller)),
      world.repeat(2, (caller) => caller.call('sweep', (db, options) => bucketOf(db).sweep(options))),
    ])
  }

  async #put(caller: Caller): Promise<void> {
    const world = this.#world
    const { random } = world
    const startedAt = world.next()
    const text = `${startedAt},`.repeat(random.pick([1, 5, 12, 30]))
    const put: Put = { key: random.pick(KEYS), text, startedAt, endedAt: Number.POSITIVE_INFINITY, status: 'info' }
    this.#puts.set(text, put)
    const ttl = random.chance(0.2) ? { ttl: random.pick([50, 1_000]) } : {}
    put.status = await caller.call('put', async (db, options) => {
      try {
        await bucketOf(db).putStream(put.key, this.#chunksOf(text), { ...options, ...ttl })
      } catch (error) {
        if (error instanceof HoldfastError && error.message.includes('given up')) world.count('uploads given up')
        throw error
      }
    })
    put.endedAt = world.next()
  }

  async *#chunksOf(text: string): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < text.length; at += 25) {
      yield Buffer.from(text.slice(at, at + 25))
      await this.#maybeStall()
    }
  }

  async #change(caller: Caller): Promise<void> {
    const { random } = this.#world
    const key = random.pick(KEYS)
    const change = random.pick<(db: Holdfast, options: CallOptions) => Promise<unknown>>([
      (db, options) => bucketOf(db).delete(key, options),
      (db, options) => db.delete(layout.head(key), options),
      (db, options) => bucketOf(db).expire(key, 300, options),
      (db, options) => bucketOf(db).expire(key, null, options),
    ])
    await caller.call('change', change)
  }

  async #read(caller: Caller): Promise<void> {
    const key = this.#world.random.pick(KEYS)
    const startedAt = this.#world.next()
    await caller.call('read', async (db, options) => {
      const stream = await bucketOf(db).getStream(key, options)
      if (stream === undefined) return
      let text = ''
      for await (const chunk of stream) {
        text += Buffer.from(chunk).toString()
        await this.#maybeStall()
      }
      this.#reads.push({ key, text, startedAt })
      if (text.length > SETTINGS.inlineBytesMax) this.#world.count('large values read')
    })
  }

  async #maybeStall(): Promise<void> {
    const { random } = this.#world
    if (random.chance(0.1)) await this.#world.sleep(random.between(0, 3 * SETTINGS.leaseMs))
  }

  async check(db: Holdfast): Promise<void> {
    const bucket = bucketOf(db)
    await this.#world.sleep(5_000)
    for await (const { key, value } of bucket.scan<Uint8Array>())
      this.#reads.push({ key: key as string, text: Buffer.from(value).toString(), startedAt: this.#world.next() })
    this.#checkReads()
    await bucket.sweep()
    await checkNoGarbage(db)
  }

  /** Each read must return one whole value, whose put has not failed and was not replaced before the read began. */
  #checkReads(): void {
    const puts = [...this.#puts.values()]
    for (const { key, text, startedAt } of this.#reads) {
      const put = this.#puts.get(text)
      ok(put?.key === key && put.status !== 'fail', `a read of ${key} returned ${text}, which was never stored there`)
      if (put.status !== 'ok') continue
      const isBetween = (other: Put) => put.endedAt < other.startedAt && other.endedAt < startedAt
      const newer = puts.find((other) => other.key === key && other.status === 'ok' && isBetween(other))
      ok(newer === undefined, `a read of ${key} returned ${text} after it was replaced with ${newer?.text}`)
    }
  }
}

async function checkNoGarbage(db: Holdfast): Promise<void> {
  const expected: string[] = []
  for (const head of await db.getMany<Head>(KEYS.map((key) => layout.head(key)))) {
    if (head === undefined || !('id' in head)) continue
    expected.push(layout.upload(head.id).join())
    for (let index = 0; index < head.parts; index++) expected.push(layout.part(head.id, index).join())
  }
  const found: string[] = []
  for await (const { key } of db.scan({ prefix: ['b'], keysOnly: true })) found.push(String(key))
  const isPartOrUpload = (key: string) => !/^b,(heads|sweeper)/.test(key)
  deepStrictEqual(found.filter(isPartOrUpload).sort(), expected.sort(), 'rows are left over or missing after a sweep')
}

function bucketOf(db: Holdfast): Bucket {
  return new BucketClient({ db, core: HoldfastClient.coreOf(db)!, layout, settings: SETTINGS }, 'msgpack')
}
