/** Gives scripts to the workflow functions of the guides. Their code runs as it is, but each duration is `DEADLINE_MS`. */
import { cart, refunds, rental } from '../../../docs/snippets/workflows/messages.js'
import * as recipes from '../../../docs/snippets/workflows/recipes.js'
import { review, tally } from '../../../docs/snippets/workflows/tickets.js'
import type { TaskContext, WorkflowContext } from '../../../src/app/index.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { Setting } from './code.js'
import type { FunctionScenario } from './scenario.js'
import { type Action, type Cue, DEADLINE_MS, lateCue, type Message, type Point } from './script.js'

interface Recipe extends Partial<Pick<FunctionScenario, 'input' | 'racesTimer'>> {
  readonly definition: object
  readonly scripts: readonly (readonly Cue[])[]
}

const START: Point = { type: 'start' }
const CANCEL: Action = { type: 'cancel' }
const PAY: Message = { type: 'update', name: 'pay' }
const begun = (step: string): Point => ({ type: 'step begun', step })
const signal = (name: string, data?: Message['data']): Message => ({
  type: 'signal',
  name,
  ...(data !== undefined && { data }),
})
const answer = (name: string, data: string | boolean): Message => ({ ...signal(name, data), isAnswer: true })
const cue = (at: Point, ...actions: Action[]): Cue => ({ at, actions })

const RECIPES: Readonly<Record<string, Recipe>> = {
  claim: {
    definition: recipes.claim,
    input: () => 'c-1',
    scripts: [[cue(begun('approve'), signal('approve'))], [lateCue(begun('deadline'), signal('approve'))]],
  },
  subscription: {
    definition: recipes.subscription,
    input: (nowMs) => ({ customer: 'ann', due: new Date(nowMs + DEADLINE_MS) }),
    scripts: [[cue(START, signal('unsubscribe'))], [lateCue(START, signal('unsubscribe'))]],
  },
  signature: {
    definition: recipes.signature,
    scripts: [[cue(begun('signed'), answer('signed', 'ann'))], [lateCue(begun('signed'), answer('signed', 'ann'))]],
  },
  payment: { definition: recipes.payment, scripts: [[cue(START, { type: 'update', name: 'authorization' })]] },
  digest: {
    definition: recipes.digest,
    input: () => 'ann',
    scripts: [
      [cue(START, signal('event', 'a'), signal('event', 'b'))],
      [lateCue(begun('event'), signal('event', 'a'))],
      [lateCue(begun('event'), { ...signal('event', 'a'), startsRun: true })],
    ],
  },
  reindex: {
    definition: recipes.reindex,
    scripts: [
      [cue(begun('condition'), signal('changed', 'a'))],
      [lateCue(begun('condition'), signal('changed', 'a'))],
      [lateCue(begun('condition'), { ...signal('changed', 'a'), startsRun: true })],
    ],
  },
  packing: { definition: recipes.packing, racesTimer: true, scripts: [[]] },
  quotes: { definition: recipes.quotes, input: () => ['dhl', 'ups'], racesTimer: true, scripts: [[]] },
  cart: {
    definition: cart,
    scripts: [
      [cue(begun('condition'), PAY, signal('add', 'lamp'), PAY)],
      [cue(START, signal('add', 'lamp')), lateCue(begun('condition'), PAY)],
    ],
  },
  rental: {
    definition: rental,
    scripts: [
      [cue(begun('return'), CANCEL)],
      [{ ...cue(begun('return'), CANCEL), afterMs: 3_000 }],
      [lateCue(begun('limit'), signal('return'))],
    ],
  },
  refunds: {
    definition: refunds,
    input: () => ['o-1', 'o-2'],
    scripts: [[cue(begun('verdict'), answer('verdict', true)), cue(begun('verdict#2'), answer('verdict', false))]],
  },
  review: {
    definition: review,
    input: () => 'the draft',
    scripts: [
      [cue(begun('verdict#2'), signal('verdict', true))],
      [lateCue(begun('verdict#3'), signal('verdict', true))],
    ],
  },
  tally: { definition: tally, input: () => 0, scripts: [[cue(START, signal('amount', 3), signal('amount', 0))]] },
}

export const RECIPE_KINDS = Object.keys(RECIPES).map((name) => `recipe ${name}`)

export function randomRecipeScenario(random: SeededRandom): FunctionScenario {
  const name = random.pick(Object.keys(RECIPES))
  const { definition, scripts, input = () => undefined, racesTimer = false } = RECIPES[name]!
  const { handler } = definition as { handler(ctx: object, input: unknown): Promise<unknown> }
  return {
    kind: `recipe ${name}`,
    workflow: 'repairable',
    script: random.pick(scripts),
    racesTimer,
    input,
    body: (ctx, given, setting) => handler(contextForRecipe(ctx, setting), given),
  }
}

/** Shortens the waits of a recipe, records its steps, and gives them a limit, so that they can wait in a queue. */
function contextForRecipe(ctx: WorkflowContext<unknown>, { code, outside }: Setting): object {
  const shorten = (options: { timeout?: unknown } = {}) => {
    outside.onProgress()
    return (typeof options.timeout === 'string' ? { ...options, timeout: DEADLINE_MS } : options) as object
  }
  const overrides: Record<PropertyKey, unknown> = {
    sleep: (name: string) => ctx.sleep(name, DEADLINE_MS),
    waitForSignal: (name: string, options?: object) => ctx.waitForSignal(name, shorten(options)),
    condition: (predicate: () => boolean, options?: object) => ctx.condition(predicate, shorten(options)),
    step(name: string, ...rest: unknown[]) {
      const body = rest.at(-1) as (step: TaskContext) => unknown
      const options = { ...(rest.length > 1 && (rest[0] as object)), limit: code.limits.pool }
      return ctx.step(name, options, async (step) => {
        const returned = await body(step)
        // Most steps return what they have sent. The length of a log that all seeds share would make one seed depend on another.
        const result = typeof returned === 'string' ? returned : undefined
        // The request of `ask` has a random id.
        const site = name === 'ask' ? name : (result ?? name)
        await outside.work(step, { site, durationMs: 50, limits: ['pool'] })
        return result
      })
    },
  }
  return new Proxy(ctx, {
    get(target, key) {
      const value = overrides[key] ?? Reflect.get(target, key)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}
