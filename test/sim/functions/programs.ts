/** Random programs for workflow functions, and random changes to them. `interpreter.ts` executes them. */
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'

const KiB = 1024
/** A result that gets a journal row of its own, and one that goes into the bucket. */
const PADDINGS = [70 * KiB, 260 * KiB]
const COMBINATORS = ['sequence', 'sequence', 'all', 'all', 'race', 'any', 'allSettled', 'early'] as const
const WORK_TYPES = ['step', 'step', 'step', 'task', 'task', 'command', 'transaction', 'transaction'] as const
const CONSTRUCTS = [
  'try',
  'if',
  'loop',
  'ctx.race',
  'ctx.race',
  'ctx.race',
  'cleanup',
  'cleanup',
  'handle',
  'handle',
] as const
const PART_COUNTS: Partial<Record<Compound['type'], number>> = { loop: 1, cleanup: 2, try: 3, if: 3 }
export const SIGNALS = ['north', 'south', 'east'] as const
export const UPDATE = 'ask'
export const MESSAGES = [...SIGNALS, UPDATE] as const

/** A step that does work. All except children and `check`, which is an inline step, take an item from the bank. */
export interface Work {
  readonly type: (typeof WORK_TYPES)[number] | 'child' | 'check'
  readonly id: number
  /** Whether it fails permanently: never, until an operator retries it, or always. */
  readonly declines: 'never' | 'once' | 'always'
  /** The number of microtasks that the function waits after the result. */
  readonly hops: number
  readonly padding?: number
  readonly isLimited?: true
  /** A transaction that has a short timeout and one attempt, and so often fails while it may be committing. */
  readonly isImpatient?: true
  /** What a change has made of the step: another name, another argument, or a step before it under `ctx.patched`. */
  suffix?: string
  argument?: number
  patch?: Work
}

/** All waits have a timeout, so that each program ends. A `condition` waits for a token from a message or a step. */
export interface Wait {
  readonly type: 'sleep' | 'signal' | 'condition'
  readonly id: number
  readonly ms: number
}

/**
 * - `early` starts all its parts, and then awaits them one by one.
 * - `loop` runs its only part for each of `items`.
 * - `cleanup` runs its first part, and then its second in `finally` and `ctx.nonCancellable`.
 * - `handle` runs its first part, and meanwhile its second for each `message` that comes.
 */
export interface Compound {
  readonly type: (typeof COMBINATORS | typeof CONSTRUCTS)[number]
  readonly parts: Statement[]
  readonly items: number[]
  readonly message: string
}

export type Statement = Work | Wait | Compound

export interface Program {
  readonly body: Statement
  /** The handlers that the function sets before its body, and never removes. */
  readonly handlers: readonly (readonly [message: string, body: Statement])[]
  readonly rounds: number
  /** Whether the function catches a failure of its body. */
  readonly catches: boolean
  /** Whether the function starts with an inline step that ends only after a later one has run. */
  readonly hasRendezvous: boolean
}

/** What the programs of one seed may contain. */
export interface Features {
  /** How steps that fail do so. */
  readonly declines: Work['declines']
  readonly hasChildren: boolean
  readonly hasLimits: boolean
  readonly hasLargeResults: boolean
  /** The share of steps that take no item. A restart is rejected if it would repeat one that does. */
  readonly checkRatio: number
}

export function randomProgram(random: SeededRandom, features: Features): Program {
  const rounds = random.pick([1, 1, 1, 2, 3])
  const generator = new Generator(random, features)
  const body = generator.compound(rounds === 1 ? 3 : 2)
  const handled = MESSAGES.filter((name) => random.chance(name === UPDATE ? 0.6 : 0.2))
  const handlers = handled.map((name) => [name, generator.handlerBody()] as const)
  return { body, handlers, rounds, catches: random.chance(0.4), hasRendezvous: random.chance(0.3) }
}

/** A child fails only in its first step, which has no effect, so that its parent can retry it. */
export function randomChildProgram(random: SeededRandom, features: Features, declines: Work['declines']): Program {
  const rest = new Generator(random, { ...features, declines: 'never', hasChildren: false }).compound(1)
  const body = sequence({ type: 'check', id: -1, declines, hops: 0 }, rest)
  return { body, handlers: [], rounds: 1, catches: false, hasRendezvous: false }
}

class Generator {
  readonly #random: SeededRandom
  readonly #features: Features
  #nextId = 0

  constructor(random: SeededRandom, features: Features) {
    this.#random = random
    this.#features = features
  }

  compound(depth: number): Compound {
    const random = this.#random
    const type = random.pick([...COMBINATORS, ...CONSTRUCTS])
    const length = PART_COUNTS[type] ?? 2 + random.below(2)
    const part = () => (depth === 1 || random.chance(0.35) ? this.#leaf() : this.compound(depth - 1))
    const parts = type === 'handle' ? [part(), this.handlerBody()] : Array.from({ length }, part)
    return { type, parts, items: [0, 1], message: random.pick(MESSAGES) }
  }

  handlerBody(): Statement {
    if (this.#random.chance(0.3)) return sequence()
    return this.#random.chance(0.7) ? this.#leaf() : this.compound(1)
  }

  #leaf(): Work | Wait {
    const random = this.#random
    const { declines, hasChildren, hasLimits, hasLargeResults, checkRatio } = this.#features
    const id = this.#nextId++
    if (random.chance(0.42))
      return {
        type: random.pick(['sleep', 'signal', 'signal', 'condition', 'condition'] as const),
        id,
        ms: random.pick([1, 200, 900]),
      }
    const plainType = random.chance(checkRatio) ? 'check' : random.pick(WORK_TYPES)
    const type = hasChildren && random.chance(0.08) ? 'child' : plainType
    const hasHandler = type === 'step' || type === 'task'
    // Only the result of a check can move to a row of the journal, because the other steps have compensations.
    const mayBeLarge = hasLargeResults && (hasHandler || type === 'check')
    return {
      type,
      id,
      declines: random.chance(0.18) ? declines : 'never',
      hops: random.pick([0, 0, 0, 1, 3, 25]),
      ...(mayBeLarge && random.chance(0.15) && { padding: random.pick(PADDINGS) }),
      ...(hasHandler && hasLimits && random.chance(0.3) && { isLimited: true }),
      ...(type === 'transaction' && declines !== 'never' && random.chance(0.4) && { isImpatient: true }),
    }
  }
}

function sequence(...parts: Statement[]): Compound {
  return { type: 'sequence', parts, items: [], message: '' }
}

function statementsOf(statement: Statement): Statement[] {
  return [statement, ...('parts' in statement ? statement.parts.flatMap(statementsOf) : [])]
}

/** Each change edits a statement of a new copy of the program, if it applies to that statement. */
const CHANGES = {
  'add a step under patched'(statement: Statement, added: Work) {
    if ('declines' in statement) statement.patch = added
  },
  'add a step'(statement: Statement, added: Work) {
    if (statement.type === 'sequence' || statement.type === 'all') statement.parts.unshift(added)
  },
  'remove a step'(statement: Statement) {
    if (statement.type === 'sequence' || statement.type === 'all') statement.parts.shift()
  },
  'rename a step'(statement: Statement) {
    if (statement.type === 'step') statement.suffix = ' renamed'
  },
  'change an argument'(statement: Statement) {
    if (statement.type === 'task' || statement.type === 'command') statement.argument = 1
  },
  'reverse an order'(statement: Statement) {
    if (statement.type === 'loop') statement.items.reverse()
    else if ('parts' in statement) statement.parts.reverse()
  },
}

export type Change = keyof typeof CHANGES
export const CHANGE_NAMES = Object.keys(CHANGES) as Change[]
/** The new code must be able to complete every run after this change. */
export const SAFE_CHANGE: Change = 'add a step under patched'

/** Applies the change in about half of the places where it fits. */
export function changeProgram(program: Program, change: Change, random: SeededRandom): Program {
  const changed = structuredClone(program)
  for (const [at, statement] of statementsOf(changed.body).entries())
    if (random.chance(0.5)) CHANGES[change](statement, { type: 'step', id: 1_000 + at, declines: 'never', hops: 0 })
  return changed
}
