/**
 * Runs the same scenarios on two clusters, one calm and one disturbed, and compares what a user can see. The calm run
 * is the oracle, so nothing here needs to know the right answer.
 *
 * The comparison covers the status, result, error, published values, each call of a step's body, compensations,
 * warnings, replies, unread signals and an operator's retries. On both clusters, a concurrency limit and a rate are
 * also checked whenever the body of a step begins.
 *
 * The programs are the random functions and graphs of the other simulations, and the guides' recipes. A random function
 * is first rewritten so that its steps do not race each other. The script ties signals, updates and cancels to what the
 * run has reached: its start, a wait, a step's body, a queued task, or a time after a deadline. So a delay alone
 * cannot change the right answer.
 */
import { healthyLink } from '../../../src/testing/simulator/world/network.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { ON_PURPOSE } from '../entities/model.js'
import { type EntityPlan, LARGE_CACHES } from '../entities/plan.js'
import { type EntityJob, type EntityOutcome, joinOutcomes, simulateApp } from '../entities/simulation.js'
import { totals } from '../runner/report.js'
import { Code } from './code.js'
import { checkReference, compare } from './differences.js'
import { type Disturbances, Hosts, randomDisturbances, TINY_BUDGETS } from './disturbances.js'
import { randomGraphScenario } from './graphs.js'
import { randomProgramScenario } from './programs.js'
import { randomRecipeScenario } from './recipes.js'
import type { Scenario } from './scenario.js'
import { type Outcome, Trial } from './trial.js'

const GENERATORS = [randomProgramScenario, randomRecipeScenario, randomProgramScenario, randomGraphScenario]
const SCENARIOS = 20
/** The runs start within this time, so that the first disturbance meets them at different points. */
const STARTS_MS = 5_000
/** After the last disturbance, every run must end within this time. */
const SETTLE_MS = 150_000
const EXPECTED_LINES = [
  new RegExp(ON_PURPOSE),
  // The comparison covers the warnings of runs.
  /^warn: (the run )?\S+\/\S+/,
  /^(warn|info): the app .* (is paused|has been resumed)/,
]

/** How one of the two clusters is set up, and what happens to it. */
interface Conditions extends Disturbances {
  readonly isSplit: boolean
  readonly shards: number
  readonly slots: number
  readonly budgets: EntityPlan['limits']
  readonly jitterMs: number
}

interface Start {
  readonly atMs: number
  readonly scenario: Scenario
}

export async function simulateDelays(job: EntityJob): Promise<EntityOutcome> {
  const random = new SeededRandom(job.seed).fork('delays')
  const starts = Array.from({ length: SCENARIOS }, (_, at): Start => {
    const own = random.fork(`scenario ${at}`)
    return { atMs: own.between(0, STARTS_MS), scenario: GENERATORS[at % GENERATORS.length]!(own) }
  })
  const conditions = randomConditions(random.fork('conditions'))
  const calmConditions = { ...conditions, slots: 100, budgets: {}, jitterMs: 0.2, hasDeadBacklog: false, holds: [] }
  const calm = await runCluster(job, calmConditions, starts)
  if (calm.run.violation !== null) return calm.run
  const disturbed = await runCluster(job, conditions, starts)
  const run = joinOutcomes(calm.run, disturbed.run)
  if (run.violation !== null) return { ...run, violation: `${run.violation}\nunder ${JSON.stringify(conditions)}` }

  const events: string[] = []
  const problems: string[] = []
  for (const [at, { scenario }] of starts.entries()) {
    const outcomes = { calm: calm.outcomes[at]!, disturbed: disturbed.outcomes[at]! }
    const { fields, allowed } = compare({ scenario, ...outcomes })
    events.push('comparisons', `scenario: ${scenario.kind}`, `ended as ${outcomes.calm.status}`)
    events.push(...allowed.map((name) => `allowed: ${name}`))
    if (outcomes.calm.repairs > 0) events.push('runs repaired')
    const isOpen = ['running', 'stuck'].includes(outcomes.calm.status)
    if (isOpen) problems.push(describe(`${idOf(at)} has not ended in the calm run`, scenario, outcomes))
    else if (fields.length > 0)
      problems.push(describe(`${idOf(at)} differs in ${fields.join(', ')}`, scenario, outcomes))
  }
  if (problems.length > 0) problems.push(`under ${JSON.stringify(conditions)}`)
  problems.push(...checkReference())
  const counts = Object.fromEntries(totals([run.counts, ...events.map((event) => ({ [event]: 1 }))]))
  return { ...run, counts, violation: problems.length === 0 ? null : problems.join('\n') }
}

/** A pause makes the hosts release their shards and claim them again, like a takeover. */
function randomConditions(random: SeededRandom): Conditions {
  const isSplit = random.chance(0.5)
  const disturbances = randomDisturbances(random, { isSplit })
  const chosen = Object.entries(TINY_BUDGETS).filter(() => random.chance(0.35))
  const budgets: EntityPlan['limits'] = Object.fromEntries(chosen.map(([name, values]) => [name, random.pick(values)]))
  // A small backlog stands for a large one if the host cannot keep it in memory.
  if (disturbances.hasDeadBacklog) Object.assign(budgets, { pendingTasksMax: 1, activationsMax: 2 })
  // A run without an alarm is found by a scan, which would otherwise take a minute for each sleep.
  if (budgets.alarmsMax !== undefined) budgets.timerIndexPeriodMs = 2_000
  const [shards, slots, jitterMs] = [random.pick([1, 2]), random.pick([1, 2, 3]), random.pick([0.2, 15])]
  return { ...disturbances, isSplit, shards, slots, budgets, jitterMs }
}

async function runCluster(job: EntityJob, conditions: Conditions, starts: readonly Start[]) {
  let outcomes: Outcome[] = []
  const run = await simulateApp(job, planOf(conditions), (world) => ({
    definitions: () => [],
    randomEntity: () => ({ type: 'graph', id: '0' }),
    async run(fleet) {
      const code = new Code(world, conditions)
      const hosts = new Hosts(world, code, conditions)
      const app = await hosts.start(fleet.start())
      let overdueAtMs = Number.POSITIVE_INFINITY
      const deps = { world, code, app, isOverdue: () => world.cluster.nowMs > overdueAtMs }
      const trials = starts.map(async ({ atMs, scenario }, at) => {
        await world.sleep(atMs)
        return new Trial(deps, idOf(at), scenario).run()
      })
      const disturbed = hosts.disturb(conditions).then(() => {
        overdueAtMs = world.cluster.nowMs + SETTLE_MS
      })
      ;[outcomes] = await Promise.all([Promise.all(trials), disturbed])
      await fleet.finish(world.cluster.client(), EXPECTED_LINES)
    },
  }))
  return { run, outcomes }
}

/** The store is one healthy node, and no host crashes, because a crash may do more than delay. */
function planOf({ shards, budgets, jitterMs }: Conditions): EntityPlan {
  const store = { nodes: 1, ranges: 1, clients: 0, thinkMsMax: 0, faults: [], healedMs: 0, clockOffsetsMs: [0] }
  return {
    store: { ...store, syncMsMax: 2, quality: { ...healthyLink, jitterMs }, limits: LARGE_CACHES },
    hosts: 0,
    hostFaults: [],
    faultGapMs: 0,
    isLong: false,
    deploys: false,
    raisesVersion: false,
    checksForLeaks: false,
    shards,
    retentionMs: 0,
    thinkMs: 0,
    limits: budgets,
  }
}

function idOf(at: number): string {
  return `s${at}`
}

function describe(
  problem: string,
  scenario: Scenario,
  { calm, disturbed }: Record<'calm' | 'disturbed', Outcome>,
): string {
  return [
    `${problem} (${scenario.kind})`,
    `  scenario:  ${JSON.stringify(scenario)}`,
    `  calm:      ${JSON.stringify(calm)}`,
    `  disturbed: ${JSON.stringify(disturbed)}`,
  ].join('\n')
}
