/** The random programs that handlers run. One interpreter runs them on `ctx.rows` and on the oracle's maps. */
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'

/** `lines` is numbered, and the rows of `leases` expire. */
export const COLLECTIONS = ['lines', 'items', 'leases'] as const
export type CollectionName = (typeof COLLECTIONS)[number]

export const IDS = ['hot', 'warm', 'quiet'] as const
/** Keys go from 1 to this. There are few, so that handlers meet each other's rows. */
export const KEYS = 6

export interface Row {
  readonly key?: number
  readonly seq?: number
  readonly text: string
  readonly $expiresAt?: number
}

type Step =
  | { readonly kind: 'get' | 'edit' | 'delete'; readonly of: CollectionName; readonly key: number }
  | { readonly kind: 'put'; readonly of: 'items' | 'leases'; readonly key: number }
  /** Gets an item whose key comes from the state. */
  | { readonly kind: 'follow' }
  | { readonly kind: 'append' | 'emit' }
  | { readonly kind: 'timer'; readonly token: number; readonly delayMs: number }
  | { readonly kind: 'message'; readonly token: number; readonly to: string }

export interface Program {
  /** Identifies the program in calls, timers and commits. */
  readonly token: number
  readonly steps: readonly Step[]
  readonly ending: 'reply' | 'reject' | 'throw' | 'delete'
}

/** What a program can do to its entity. */
export interface Effects {
  /** The number of events that the entity has had before this handler. */
  readonly events: number
  get(of: CollectionName, key: number): Row | undefined
  put(of: CollectionName, row: Row): void
  delete(of: CollectionName, key: number): void
  append(row: Row): number
  emit(): void
  setTimer(token: number, delayMs: number): void
  send(token: number, to: string): void
}

/** The results of a program's gets and appends, in order. */
export type Seen = (Row | number | null)[]

const followedKey = (events: number) => 1 + (events % KEYS)

export function execute({ token, steps }: Program, effects: Effects): Seen {
  const seen: Seen = []
  const text = `<${token}>`
  for (const step of steps) {
    if (step.kind === 'get') seen.push(effects.get(step.of, step.key) ?? null)
    else if (step.kind === 'follow') seen.push(effects.get('items', followedKey(effects.events)) ?? null)
    else if (step.kind === 'append') seen.push(effects.append({ text }))
    else if (step.kind === 'put') effects.put(step.of, { key: step.key, text })
    else if (step.kind === 'delete') effects.delete(step.of, step.key)
    else if (step.kind === 'timer') effects.setTimer(step.token, step.delayMs)
    else if (step.kind === 'message') effects.send(step.token, step.to)
    else if (step.kind === 'emit') effects.emit()
    else if (step.kind === 'edit') {
      const row = effects.get(step.of, step.key)
      if (row !== undefined) effects.put(step.of, { ...row, text: row.text.slice(-20) + text })
    }
  }
  return seen
}

/** Lists the rows that a program gets. It asks for the state only if a key depends on it. */
export function readsOf({ steps }: Program, events: () => number): [CollectionName, number][] {
  return steps.flatMap((step): [CollectionName, number][] => {
    if (step.kind === 'follow') return [['items', followedKey(events())]]
    return step.kind === 'get' || step.kind === 'edit' ? [[step.of, step.key]] : []
  })
}

export function randomId(random: SeededRandom): string {
  return random.pick(['hot', 'hot', 'hot', 'hot', 'warm', 'warm', 'quiet'])
}

/** All programs of one simulation. */
export class Programs {
  readonly #all: Program[] = []
  readonly #random: SeededRandom

  constructor(random: SeededRandom) {
    this.#random = random
  }

  get(token: number): Program {
    return this.#all[token]!
  }

  add(steps: readonly Step[], ending: Program['ending'] = 'reply'): Program {
    const program = { token: this.#all.length, steps, ending }
    this.#all.push(program)
    return program
  }

  randomCall(): Program {
    const random = this.#random
    const steps = this.#randomSteps()
    // Timers and messages never fail, because they would be retried or dead-lettered.
    const later = () => this.add(this.#randomSteps(), random.chance(0.03) ? 'delete' : 'reply').token
    if (random.chance(0.15)) steps.push({ kind: 'timer', token: later(), delayMs: random.pick([0, 50, 1_000]) })
    if (random.chance(0.1)) steps.push({ kind: 'message', token: later(), to: randomId(random) })
    return this.add(
      steps,
      random.chance(0.8) ? 'reply' : random.pick(['reject', 'reject', 'reject', 'throw', 'delete']),
    )
  }

  /** Returns a program that gets every row that programs can name, and appends one. */
  probe(): Program {
    const keys = Array.from({ length: KEYS }, (_, at) => 1 + at)
    const gets = COLLECTIONS.flatMap((of) => keys.map((key): Step => ({ kind: 'get', of, key })))
    return this.add([...gets, { kind: 'append' }])
  }

  #randomSteps(): Step[] {
    const random = this.#random
    return Array.from({ length: 1 + random.below(6) }, (): Step => {
      const kind = random.pick([
        'get',
        'get',
        'get',
        'put',
        'put',
        'append',
        'edit',
        'delete',
        'emit',
        'follow',
      ] as const)
      const key = 1 + random.below(KEYS)
      if (kind === 'put') return { kind, of: random.pick(['items', 'leases'] as const), key }
      if (kind === 'get' || kind === 'edit' || kind === 'delete') return { kind, of: random.pick(COLLECTIONS), key }
      return kind === 'follow' ? { kind } : { kind }
    })
  }
}
