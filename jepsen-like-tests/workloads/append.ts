import type { Holdfast } from '../../src/client/index.js'
import { pick } from '../runner/random.js'
import { Caller } from './caller.js'
import { ClientLoops } from './client-loops.js'
import type { Finding, RunningWorkload, Workload, WorkloadContext } from './types.js'

const NAME = 'append'
const CALLERS = 4
const LISTS = 4
/** Longer lists are replaced by a new one. */
const LENGTH_MAX = 60
/** Proportion of reads; the other calls append. */
const READS = 0.3

interface Seen {
  readonly elements: readonly string[]
  readonly at: number
}

class RunningAppend implements RunningWorkload {
  readonly #context: WorkloadContext
  readonly #loops: ClientLoops
  readonly #generations = new Array<number>(LISTS).fill(0)
  /** The longest list that any client has seen, by key. */
  readonly #longest = new Map<string, Seen>()
  readonly #acknowledged: { readonly key: string; readonly element: string; readonly at: number }[] = []
  readonly #findings: Finding[] = []
  #elements = 0

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#loops = new ClientLoops(context)
    this.#loops.start(CALLERS, (caller) => this.#step(caller))
  }

  stop(): Promise<void> {
    return this.#loops.stop()
  }

  async check(db: Holdfast): Promise<Finding[]> {
    const reader = Caller.calm({ ...this.#context, db })
    const keys = this.#generations.flatMap((last, list) =>
      Array.from({ length: last + 1 }, (_, generation) => keyOf(list, generation)),
    )
    for (const key of keys) {
      if ((await this.#read(reader, key)) === undefined)
        this.#findings.push({ what: `${key} can't be read`, operations: [] })
    }
    for (const { key, element, at } of this.#acknowledged) {
      const list = this.#longest.get(key)
      const count = list?.elements.filter((other) => other === element).length ?? 0
      if (count === 1) continue
      const operations = list === undefined ? [at] : [at, list.at]
      this.#findings.push({ what: `${key} contains the acknowledged ${element} ${count} times`, operations })
    }
    return this.#findings
  }

  async #step(caller: Caller): Promise<void> {
    const { random } = this.#context
    const list = Math.floor(random() * LISTS)
    const key = keyOf(list, this.#generations[list]!)
    const seen = await this.#read(caller, key)
    if (seen === undefined || random() < READS) return
    const element = `e${++this.#elements}`
    const value = seen === null ? element : `${seen},${element}`
    const { done, at } = await caller.cas(key, { expect: seen, value })
    if (done === true) this.#acknowledged.push({ key, element, at: at[0]! })
    if (elementsOf(value).length >= LENGTH_MAX && key === keyOf(list, this.#generations[list]!))
      this.#generations[list]!++
  }

  /** Of two lists seen for a key, one must be a prefix of the other. */
  async #read(caller: Caller, key: string): Promise<string | null | undefined> {
    const { value, at } = await caller.get(key)
    if (value === undefined) return undefined
    const elements = value === null ? [] : elementsOf(value)
    const longest = this.#longest.get(key) ?? { elements: [], at }
    const common = Math.min(elements.length, longest.elements.length)
    if (elements.slice(0, common).join() !== longest.elements.slice(0, common).join()) {
      this.#findings.push({
        what: `${key}: of two reads, neither is a prefix of the other`,
        operations: [longest.at, at],
      })
    }
    if (elements.length > longest.elements.length) this.#longest.set(key, { elements, at })
    return value
  }
}

function elementsOf(value: string): string[] {
  return value.split(',')
}

function keyOf(list: number, generation: number): string {
  return `${NAME}/${list}/${String(generation).padStart(4, '0')}`
}

/** Appends to lists on condition that nobody else has written. */
export const append: Workload = {
  name: NAME,
  about: 'lists that grow by conditional put: no append is lost or repeated, and all reads show the same order',
  splitAt: [`${NAME}/2`],
  splitKey: (random) => `${NAME}/${pick(random, [0, 1, 2, 3])}/${String(Math.floor(random() * 50)).padStart(4, '0')}`,
  start: async (context) => new RunningAppend(context),
}
