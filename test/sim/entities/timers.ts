/** Runs random programs of timers with and without delays, and compares what fires with a plain loop. */

import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { type EntityContext, entity } from '../../../src/app/index.js'
import { type SimulatedHost, simulate } from '../../../src/testing/index.js'

/** When the timer `after` fires, it sets `name` for `inMs` after its own due time, or cancels it if that is null. */
export type Rule = readonly [after: string, name: string, inMs: number | null]
export type Firing = [name: string, dueMs: number]

const END_MS = 20_000
const FIRINGS_MAX = 600

/** Times count from the start. Timers with the same due time fire in the order in which they were first set. */
export function plainFirings(rules: readonly Rule[]): Firing[] {
  const pending = new Map([['start', 0]])
  const fired: Firing[] = []
  while (pending.size > 0 && fired.length < FIRINGS_MAX) {
    const [firing, dueMs] = [...pending].toSorted((a, b) => a[1] - b[1])[0]!
    pending.delete(firing)
    fired.push([firing, dueMs])
    for (const [, name, inMs] of rules.filter(([after]) => after === firing)) {
      if (inMs === null || dueMs + inMs > END_MS) pending.delete(name)
      else pending.set(name, dueMs + inMs)
    }
  }
  return fired
}

const initialState = () => ({
  startMs: 0,
  rules: [] as Rule[],
  due: {} as Record<string, number>,
  fired: [] as Firing[],
})
type State = ReturnType<typeof initialState>
const events = {
  began: (state: State, data: Pick<State, 'startMs' | 'rules'>) => void Object.assign(state, data),
  planned: (state: State, [name, dueMs]: Firing) => void Object.assign(state.due, { [name]: dueMs }),
  fired: (state: State, firing: Firing) => void state.fired.push(firing),
}

function fire(ctx: EntityContext<State, typeof events>, firing: string): void {
  const { startMs, rules, due, fired } = ctx.state
  if (fired.length === FIRINGS_MAX) return
  const dueMs = due[firing] ?? 0
  ctx.emit('fired', [firing, dueMs])
  for (const [, name, inMs] of rules.filter(([after]) => after === firing)) {
    if (inMs === null || dueMs + inMs > END_MS) {
      ctx.cancelTimer(`at:${name}`)
      continue
    }
    const atMs = startMs + dueMs + inMs
    ctx.emit('planned', [name, dueMs + inMs])
    // A program may give a time in either form.
    ctx.setTimer(`at:${name}`, fired.length % 2 === 0 ? new Date(atMs) : atMs - ctx.nowMs)
  }
}

const Plan = entity(
  'plan',
  { shards: 1, initialState, events },
  {
    commands: {
      begin(ctx, rules: Rule[]) {
        ctx.emit('began', { startMs: ctx.nowMs, rules })
        fire(ctx, 'start')
      },
    },
    timers: { at: fire },
    views: { fired: (state) => state.fired },
  },
)

/** What happens to the only host before and after a delay. */
const DELAYS = {
  'no delay': { begin() {}, end() {} },
  'a crash': { begin: (host) => host.crash(), end: (host) => host.restart() },
  'a shutdown': { begin: (host) => host.close(), end: (host) => host.restart() },
  'a frozen host': { begin: (host) => host.pause(), end: (host) => host.resume() },
} satisfies Record<string, Record<'begin' | 'end', (host: SimulatedHost) => unknown>>
type Delay = keyof typeof DELAYS

export async function hostedFirings(programs: readonly Rule[][], delay: Delay, delayMs: number): Promise<unknown[]> {
  const cluster = simulate({ seed: 1, nodes: 1 })
  const run = async () => {
    const host = await cluster.host({ name: 'test', modules: [Plan] })
    const app = await cluster.app({ name: 'test' })
    const plans = programs.map((_, at) => app.entity(Plan, `${at}`))
    await Promise.all(plans.map((plan, at) => plan.begin(programs[at]!)))
    await DELAYS[delay].begin(host)
    await cluster.clock.sleep(delayMs)
    await DELAYS[delay].end(host)
    await cluster.clock.sleep(2 * END_MS)
    return Promise.all(plans.map((plan) => plan.query('fired')))
  }
  const firings = await cluster.run(run, { timeout: 600_000 })
  await cluster.verify()
  return firings
}

export const delays = Object.keys(DELAYS) as Delay[]

const timerName = fc.constantFrom('a', 'b', 'c', 'd')
const inMs = fc.integer({ min: 2, max: 12 }).map((steps) => 500 * steps)
const program = fc
  .tuple(
    fc.array(fc.tuple(fc.constant('start'), timerName, inMs), { minLength: 2, maxLength: 4 }),
    fc.array(fc.tuple(timerName, timerName, fc.option(inMs, { freq: 4 })), { minLength: 3, maxLength: 8 }),
  )
  .map((parts): Rule[] => parts.flat())

/** Runs a seed's programs with one of the delays. Describes the first that differs from the plain loop, or returns null. */
export async function compareTimers(seed: number, delay = delays[seed % delays.length]!): Promise<string | null> {
  const programs = await fc.sample(program, { seed, numRuns: 12 })
  const hosted = await hostedFirings(programs, delay, 3_000 + 4_000 * (seed % 7))
  const at = programs.findIndex((rules, at) => !isDeepStrictEqual(hosted[at], plainFirings(rules)))
  if (at === -1) return null
  const [rules, fired, expected] = [programs[at], hosted[at], plainFirings(programs[at]!)].map((each) =>
    JSON.stringify(each),
  )
  return `after ${delay}, the timers of ${rules} fired as ${fired}, instead of ${expected}`
}
