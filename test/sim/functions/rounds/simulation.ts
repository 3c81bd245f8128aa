/**
 * Runs random programs as a plain loop and as rounds, under the same events. The loop is the oracle.
 *
 * The rounds call `continueAsNew` after each iteration. Both forms must have the same effects, compensations, status,
 * result, published state, answers and unread signals. Effects are counted by idempotency key, so a cleanup that runs
 * twice shows, and a repeated attempt does not.
 *
 * The programs have inline steps, tasks and children that obey or ignore their signal, sleeps, waits, handlers, races,
 * unawaited work, compensations, and `catch` and `finally` blocks that clean up or swallow the error. Some iterations
 * are empty, or wholly non-cancellable.
 *
 * Events are tied to points: steps whose bodies block at a gate, and waits without a timeout. At a point, the run gets
 * signals, updates, `run.restart`, a cancel, its parent's cancel or its `runTimeout`, and the hosts of the rounds may
 * crash. There are no other faults, so timing cannot change the right answer. At the last step of an iteration, the
 * loop gets its events during that step. The rounds may instead get them after it, while the run is held in one of four
 * ways:
 *
 * - The round that has ended still waits for an unawaited task.
 * - Another run has the worker's only slot.
 * - The worker has shut down.
 * - The worker has taken the first turn of the next round, but is partitioned from the run's owner.
 *
 * `--ci` fails unless each event has met each of those four situations. The comparison allows for these intended
 * differences:
 *
 * - Compensations end with their round, unless the run is stopping. So the loop's compensations of earlier iterations
 *   are ignored.
 * - A function that swallows its `CancelledError` gets one further round, and none after a cleanup. The loop ends there
 *   too, and exactly then the rounds must have a warning.
 * - A restart reaches only the current round. So a run is restarted only from the step at the gate.
 * - A round takes queued updates only after its first turn. So only `catch` blocks and the result show what the
 *   handlers have received, and a program that returns without a step in its last iteration gets no updates.
 */
import { isDeepStrictEqual as isEqual } from 'node:util'
import { healthyLink } from '../../../../src/testing/simulator/world/network.js'
import { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import { ownerOf, workerOf } from '../../../app/runtime/workflows/fixtures.js'
import type { Fleet } from '../../entities/fleet.js'
import { APP, ON_PURPOSE } from '../../entities/model.js'
import { type EntityPlan, LARGE_CACHES } from '../../entities/plan.js'
import { type EntityJob, type EntityOutcome, simulateApp } from '../../entities/simulation.js'
import type { World } from '../../entities/world.js'
import { Code } from './code.js'
import { HOLDS, type Hold, iterationOf, randomScenario, type Scenario, STOPS } from './scenarios.js'
import { type Outcome, Trial, type TrialDeps } from './trial.js'

const SCENARIOS = 5
/** The other holds need a worker that does not own the run. */
const SINGLE_HOST_HOLDS: readonly Hold[] = ['an unawaited task', 'no slot']
const EXPECTED_LINES = [
  new RegExp(ON_PURPOSE),
  /^warn: .*: the step .* did not run, because the run was stopping/,
  /^warn: .* the run has ended with \d+ unread signals/,
  /^warn: .* has caught its CancelledError and continued as new/,
  /^warn: the run .* is stuck at function: no host has the function/,
]

export const ROUNDS_EVENTS = [
  ...['within a round', ...HOLDS.map((hold) => `with ${hold}`)].flatMap((when) =>
    [...STOPS, 'note', 'ask', 'go', 'host restart'].map((event) => `rounds: ${event} ${when}`),
  ),
  ...['host restart while stopping', 'run.restart', 'given up', 'compensated'].map((event) => `rounds: ${event}`),
  ...['completed', 'failed', 'cancelled'].map((status) => `rounds: ${status}`),
]

export function simulateRounds(job: EntityJob): Promise<EntityOutcome> {
  return simulateApp(job, planOf(job.seed), (world) => ({
    definitions: () => [],
    randomEntity: () => ({ type: 'plain', id: '0' }),
    run: (fleet) => compareForms(world, fleet),
  }))
}

/** The store is one healthy node, and the hosts have no random faults, because each event is tied to a point. */
function planOf(seed: number): EntityPlan {
  const random = new SeededRandom(seed).fork('rounds plan')
  const quality = { ...healthyLink, jitterMs: random.pick([0.2, 15]) }
  const store = { nodes: 1, ranges: 1, clients: 0, thinkMsMax: 0, faults: [], healedMs: 0, clockOffsetsMs: [0] }
  return {
    store: { ...store, syncMsMax: 2, quality, limits: LARGE_CACHES },
    hosts: 0,
    hostFaults: [],
    faultGapMs: 0,
    isLong: false,
    deploys: false,
    raisesVersion: false,
    checksForLeaks: false,
    checkReplay: random.chance(0.3),
    shards: 1,
    retentionMs: 0,
    thinkMs: 0,
    limits: {},
  }
}

async function compareForms(world: World, fleet: Fleet): Promise<void> {
  const random = world.cluster.random.fork('rounds')
  const deps = await startHosts(world, fleet, { isSingleHost: random.chance(0.25) })
  for (let number = 0; number < SCENARIOS; number++) {
    const scenario = randomScenario(random, deps.owner === deps.worker ? SINGLE_HOST_HOLDS : HOLDS)
    const problems = await compare(deps, `s${number}`, scenario).catch((error: Error) => [String(error.stack)])
    if (problems.length > 0) return world.report([[...problems, `in ${JSON.stringify(scenario)}`].join('\n')])
  }
  await fleet.finish(world.cluster.client(), EXPECTED_LINES)
}

async function startHosts(world: World, fleet: Fleet, { isSingleHost }: { isSingleHost: boolean }): Promise<TrialDeps> {
  const code = new Code()
  const flows = [code.plain, code.timed]
  const others = [code.parent, code.child, code.work, code.undo]
  const add = (modules: object[]) =>
    world.hosts.add('host', { name: APP, modules, checkReplay: world.plan.checkReplay })
  const owner = await add([...others, ...(isSingleHost ? flows : flows.map(ownerOf))])
  const worker = isSingleHost ? owner : await add(flows.map(workerOf))
  return { world, code, owner, worker, app: await fleet.start() }
}

async function compare(deps: TrialDeps, name: string, scenario: Scenario): Promise<string[]> {
  const { world } = deps
  const loop = await new Trial(deps, { name, form: 'loop', scenario }).run()
  const trial = new Trial(deps, { name, form: 'rounds', scenario })
  const rounds = await trial.run()
  world.count('comparisons')
  world.count(`rounds: ${rounds.status}`)
  world.count('rounds: given up', Number(rounds.hasGivenUp))
  world.count('rounds: compensated', rounds.undone.length)

  // This is an intended difference: compensations end with their round, unless the run is already stopping.
  const firstKept = trial.stoppedIn ?? loop.state.iteration
  const expected = { ...loop, undone: loop.undone.filter((site) => iterationOf(site) >= firstKept) }
  return (Object.keys(expected) as (keyof Outcome)[])
    .filter((key) => !isEqual(expected[key], rounds[key]))
    .map(
      (key) =>
        `${name} as a loop has the ${key} ${JSON.stringify(expected[key])}, but as rounds ${JSON.stringify(rounds[key])}`,
    )
}
