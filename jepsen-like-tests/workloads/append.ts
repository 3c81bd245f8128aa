import type { Holdfast } from '../../src/client/index.js'
import { pick } from '../runner/random.js'
import { ClientLoops } from './client-loops.js'
import { RecordingClient } from './recording-client.js'
import type { RunningWorkload, Violation, Workload, WorkloadContext } from './types.js'

const NAME = 'append'
const CLIENTS = 4
const LISTS = 4
/** Longer lists are replaced by a new one. */
const LENGTH_MAX = 60
/** Proportion of reads; the other calls append. */
const READ_RATIO = 0.3

interface ObservedList {
  readonly elements: readonly string[]
  readonly index: number
}

class RunningAppend implements RunningWorkload {
  readonly #context: WorkloadContext
  readonly #loops: ClientLoops
  readonly #generations = new Array<number>(LISTS).fill(0)
  /** The longest list that any client has seen, by key. */
  readonly #longest = new Map<string, ObservedList>()
  readonly #acknowledged: { readonly key: string; readonly element: string; readonly index: number }[] = []
  readonly #violations: Violation[] = []
  #elements = 0

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#loops = new ClientLoops(context)
    this.#loops.start(CLIENTS, (client) => this.#step(client))
  }

  stop(): Promise<void> {
    return this.#loops.stop()
  }

  async check(db: Holdfast): Promise<Violation[]> {
    const reader = RecordingClient.withLongTimeout({ ...this.#context, db })
    const keys = this.#generations.flatMap((last, list) =>
      Array.from({ length: last + 1 }, (_, generation) => keyOf(list, generation)),
    )
    for (const key of keys) {
      if ((await this.#read(reader, key)) === undefined)
        this.#violations.push({ description: `${key} can't be read`, operations: [] })
    }
    for (const { key, element, index } of this.#acknowledged) {
      const list = this.#longest.get(key)
      const count = list?.elements.filter((other) => other === element).length ?? 0
      if (count === 1) continue
      const operations = list === undefined ? [index] : [index, list.index]
      this.#violations.push({ description: `${key} contains the acknowledged ${element} ${count} times`, operations })
    }
    return this.#violations
  }

  async #step(client: RecordingClient): Promise<void> {
    const { random } = this.#context
    const list = Math.floor(random() * LISTS)
    const key = keyOf(list, this.#generations[list]!)
    const seen = await this.#read(client, key)
    if (seen === undefined || random() < READ_RATIO) return
    const element = `e${++this.#elements}`
    const value = seen === null ? element : `${seen},${element}`
    const { applied, indexes } = await client.cas(key, { expect: seen, value })
    if (applied === true) this.#acknowledged.push({ key, element, index: indexes[0]! })
    if (elementsOf(value).length >= LENGTH_MAX && key === keyOf(list, this.#generations[list]!))
      this.#generations[list]!++
  }

  /** Reads a list and checks it against the longest one seen: one must be a prefix of the other. */
  async #read(client: RecordingClient, key: string): Promise<string | null | undefined> {
    const { value, index } = await client.get(key)
    if (value === undefined) return undefined
    const elements = value === null ? [] : elementsOf(value)
    const longest = this.#longest.get(key) ?? { elements: [], index }
    const common = Math.min(elements.length, longest.elements.length)
    if (elements.slice(0, common).join() !== longest.elements.slice(0, common).join()) {
      this.#violations.push({
        description: `${key}: of two reads, neither is a prefix of the other`,
        operations: [longest.index, index],
      })
    }
    if (elements.length > longest.elements.length) this.#longest.set(key, { elements, index })
    return value
  }
}

function elementsOf(value: string): string[] {
  return value.split(',')
}

function keyOf(list: number, generation: number): string {
  return `${NAME}/${list}/${String(generation).padStart(4, '0')}`
}

/** Appends unique elements to lists by compare-and-set, one key at a time. */
export const append: Workload = {
  name: NAME,
  about: 'lists that grow by conditional put: no append is lost or repeated, and all reads show the same order',
  splitAt: [`${NAME}/2`],
  splitKey: (random) => `${NAME}/${pick(random, [0, 1, 2, 3])}/${String(Math.floor(random() * 50)).padStart(4, '0')}`,
  start: async (context) => new RunningAppend(context),
}
